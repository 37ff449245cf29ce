- anomaly: lost
  ops: &set
    - [0, invoke, add, null, 1]
    - [0, ok, add, null, 1]
    - [0, invoke, add, null, 2]
    - [0, info, add, null, 2]
    - [1, invoke, read, null, null]
    - [1, ok, read, null, [1, 2]]
  change: {5: [1, ok, read, null, [2]]}
- anomaly: unexpected
  ops: *set
  change: {3: [0, fail, add, null, 2]}
