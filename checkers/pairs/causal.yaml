- anomaly: garbage-read
  ops: &ops
    - [0, invoke, write, x, 1]
    - [0, ok, write, x, 1]
    - [0, invoke, write, x, 2]
    - [0, ok, write, x, 2]
    - [1, invoke, read, x, null]
    - [1, ok, read, x, 2]
    - [1, invoke, read, x, null]
    - [1, ok, read, x, 2]
  change: {5: [1, ok, read, x, 7]}
- anomaly: G1a
  ops: *ops
  change: {3: [0, fail, write, x, 2]}
- anomaly: causality-violation
  ops: *ops
  change: {7: [1, ok, read, x, null]}
- anomaly: causality-violation
  options: {level: cc}
  ops: *ops
  change: {7: [1, ok, read, x, 1]}
- anomaly: G1c-process
  ops:
    - [0, invoke, read, x, null]
    - [0, ok, read, x, null]
    - [0, invoke, write, y, 1]
    - [0, ok, write, y, 1]
    - [1, invoke, read, y, null]
    - [1, ok, read, y, 1]
    - [1, invoke, write, x, 1]
    - [1, ok, write, x, 1]
  change: {1: [0, ok, read, x, 1]}
# two readers in whose order of the writes each comes before the other
- anomaly: causality-violation
  ops:
    - [0, invoke, write, x, 1]
    - [0, ok, write, x, 1]
    - [1, invoke, write, x, 2]
    - [1, ok, write, x, 2]
    - [2, invoke, read, x, null]
    - [2, ok, read, x, 1]
    - [2, invoke, read, x, null]
    - [2, ok, read, x, 2]
    - [3, invoke, read, x, null]
    - [3, ok, read, x, 2]
    - [3, invoke, read, x, null]
    - [3, ok, read, x, 2]
  change: {11: [3, ok, read, x, 1]}
# transactions
- anomaly: internal
  ops:
    - [0, invoke, txn, null, [[w, x, 1], [r, x, null]]]
    - [0, ok, txn, null, [[w, x, 1], [r, x, 1]]]
  change: {1: [0, ok, txn, null, [[w, x, 1], [r, x, null]]]}
- anomaly: future-read
  ops:
    - [0, invoke, txn, null, [[r, x, null], [w, x, 1]]]
    - [0, ok, txn, null, [[r, x, null], [w, x, 1]]]
  change: {1: [0, ok, txn, null, [[r, x, 1], [w, x, 1]]]}
- anomaly: G1b
  ops:
    - [0, invoke, txn, null, [[w, x, 1], [w, x, 2]]]
    - [0, ok, txn, null, [[w, x, 1], [w, x, 2]]]
    - [1, invoke, read, x, null]
    - [1, ok, read, x, 2]
  change: {3: [1, ok, read, x, 1]}
- anomaly: fractured-read
  ops:
    - [0, invoke, txn, null, [[w, x, 1], [w, y, 1]]]
    - [0, ok, txn, null, [[w, x, 1], [w, y, 1]]]
    - [1, invoke, txn, null, [[r, x, null], [r, y, null]]]
    - [1, ok, txn, null, [[r, x, 1], [r, y, 1]]]
  change: {3: [1, ok, txn, null, [[r, x, null], [r, y, 1]]]}
- anomaly: G1c
  ops:
    - [0, invoke, txn, null, [[r, y, null], [w, x, 1]]]
    - [1, invoke, txn, null, [[r, x, null], [w, y, 1]]]
    - [0, ok, txn, null, [[r, y, null], [w, x, 1]]]
    - [1, ok, txn, null, [[r, x, 1], [w, y, 1]]]
  change: {2: [0, ok, txn, null, [[r, y, 1], [w, x, 1]]]}
# lists show all that is in the past
- anomaly: garbage-read
  ops: &lists
    - [0, invoke, append, x, 1]
    - [0, ok, append, x, 1]
    - [1, invoke, append, x, 2]
    - [1, ok, append, x, 2]
    - [2, invoke, read, x, null]
    - [2, ok, read, x, [2, 1]]
    - [2, invoke, read, x, null]
    - [2, ok, read, x, [2, 1]]
    - [3, invoke, read, x, null]
    - [3, ok, read, x, [2, 1]]
  change: {9: [3, ok, read, x, [2, 3]]}
- anomaly: duplicate-elements
  ops: *lists
  change: {9: [3, ok, read, x, [2, 2]]}
- anomaly: causality-violation
  ops: *lists
  change: {7: [2, ok, read, x, []]}
- anomaly: causality-violation
  options: {level: cc}
  ops: *lists
  change: {7: [2, ok, read, x, [1]]}
- anomaly: G0
  ops: *lists
  change: {9: [3, ok, read, x, [1, 2]]}
- anomaly: G0-process
  ops:
    - [0, invoke, append, x, 1]
    - [0, ok, append, x, 1]
    - [0, invoke, append, y, 1]
    - [0, ok, append, y, 1]
    - [1, invoke, append, y, 2]
    - [1, ok, append, y, 2]
    - [1, invoke, append, x, 2]
    - [1, ok, append, x, 2]
    - [2, invoke, read, x, null]
    - [2, ok, read, x, [2, 1]]
    - [3, invoke, read, y, null]
    - [3, ok, read, y, [2, 1]]
  change: {11: [3, ok, read, y, [1, 2]]}
