- anomaly: monotonic-writes
  ops:
    - [0, invoke, append, l, 1]
    - [0, ok, append, l, 1]
    - [0, invoke, append, l, 2]
    - [0, ok, append, l, 2]
    - [1, invoke, read, l, null]
    - [1, ok, read, l, [1, 2]]
  change: {5: [1, ok, read, l, [2, 1]]}
- anomaly: writes-follow-reads
  ops:
    - [2, invoke, cas, r, [6, 5]]
    - [1, invoke, read, r, null]
    - [1, ok, read, r, null]
    - [1, invoke, write, r, 6]
    - [1, ok, write, r, 6]
    - [2, ok, cas, r, [6, 5]]
  change: {2: [1, ok, read, r, 5]}
- anomaly: read-your-writes
  ops:
    - [0, invoke, write, x, 1]
    - [0, ok, write, x, 1]
    - [0, invoke, read, x, null]
    - [0, ok, read, x, 1]
  change: {3: [0, ok, read, x, null]}
- anomaly: monotonic-reads
  ops:
    - [0, invoke, write, x, 1]
    - [0, ok, write, x, 1]
    - [0, invoke, write, x, 2]
    - [0, ok, write, x, 2]
    - [1, invoke, read, x, null]
    - [1, ok, read, x, 2]
    - [1, invoke, read, x, null]
    - [1, ok, read, x, 2]
  change: {7: [1, ok, read, x, 1]}
