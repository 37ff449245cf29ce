- anomaly: causal-reverse
  ops:
    - [0, invoke, write, null, 1]
    - [0, ok, write, null, 1]
    - [1, invoke, write, null, 2]
    - [2, invoke, read, null, null]
    - [2, ok, read, null, [1, 2]]
    - [1, ok, write, null, 2]
  change: {4: [2, ok, read, null, [2]]}
