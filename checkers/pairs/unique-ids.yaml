- anomaly: duplicate-id
  ops:
    - [0, invoke, generate, null, null]
    - [0, ok, generate, null, a]
    - [1, invoke, generate, null, null]
    - [1, ok, generate, null, b]
  change: {3: [1, ok, generate, null, a]}
