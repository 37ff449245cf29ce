# Transactions of writes and reads: each modified history shows its anomaly and no other, under strict-serializable.
- anomaly: garbage-read
  ops:
    - [0, invoke, txn, null, [[w, x, 1]]]
    - [1, invoke, txn, null, [[r, x, null]]]
    - [0, ok, txn, null, [[w, x, 1]]]
    - [1, ok, txn, null, [[r, x, 1]]]
  change: {3: [1, ok, txn, null, [[r, x, 7]]]}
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
- anomaly: G1a
  ops:
    - [0, invoke, txn, null, [[w, x, 1]]]
    - [0, info, txn, null, [[w, x, 1]]]
    - [1, invoke, txn, null, [[r, x, null]]]
    - [1, ok, txn, null, [[r, x, 1]]]
  change: {1: [0, fail, txn, null, [[w, x, 1]]]}
- anomaly: G1b
  ops:
    - [0, invoke, txn, null, [[w, x, 1], [w, x, 2]]]
    - [1, invoke, txn, null, [[r, x, null]]]
    - [0, ok, txn, null, [[w, x, 1], [w, x, 2]]]
    - [1, ok, txn, null, [[r, x, 2]]]
  change: {3: [1, ok, txn, null, [[r, x, 1]]]}
- anomaly: lost-update
  ops:
    - [0, invoke, txn, null, [[r, x, null], [w, x, 1]]]
    - [1, invoke, txn, null, [[r, x, null], [w, x, 2]]]
    - [0, ok, txn, null, [[r, x, null], [w, x, 1]]]
    - [1, ok, txn, null, [[r, x, 1], [w, x, 2]]]
  change: {3: [1, ok, txn, null, [[r, x, null], [w, x, 2]]]}
- anomaly: cyclic-versions
  options: {model: serializable, linearizable_keys: true}
  ops:
    - [0, invoke, txn, null, [[w, x, 1]]]
    - [0, ok, txn, null, [[w, x, 1]]]
    - [0, invoke, txn, null, [[w, x, 2]]]
    - [0, ok, txn, null, [[w, x, 2]]]
    - [1, invoke, txn, null, [[r, x, null]]]
    - [1, ok, txn, null, [[r, x, 2]]]
    - [1, invoke, txn, null, [[r, x, null]]]
    - [1, ok, txn, null, [[r, x, 2]]]
  change: {7: [1, ok, txn, null, [[r, x, 1]]]}
- anomaly: G0
  ops:
    - [0, invoke, txn, null, [[r, y, null], [w, y, 2], [w, x, 1]]]
    - [1, invoke, txn, null, [[r, x, null], [w, x, 2], [w, y, 1]]]
    - [0, ok, txn, null, [[r, y, null], [w, y, 2], [w, x, 1]]]
    - [1, ok, txn, null, [[r, x, 1], [w, x, 2], [w, y, 1]]]
  change: {2: [0, ok, txn, null, [[r, y, 1], [w, y, 2], [w, x, 1]]]}
- anomaly: G1c
  ops:
    - [0, invoke, txn, null, [[w, x, 1], [r, y, null]]]
    - [1, invoke, txn, null, [[w, y, 1], [r, x, null]]]
    - [0, ok, txn, null, [[w, x, 1], [r, y, 1]]]
    - [1, ok, txn, null, [[w, y, 1], [r, x, null]]]
  change: {3: [1, ok, txn, null, [[w, y, 1], [r, x, 1]]]}
- anomaly: G-single
  ops:
    - [0, invoke, txn, null, [[w, x, 1], [w, y, 1]]]
    - [1, invoke, txn, null, [[r, x, null], [r, y, null]]]
    - [0, ok, txn, null, [[w, x, 1], [w, y, 1]]]
    - [1, ok, txn, null, [[r, x, 1], [r, y, 1]]]
  change: {3: [1, ok, txn, null, [[r, x, 1], [r, y, null]]]}
- anomaly: G-nonadjacent
  ops:
    - [0, invoke, txn, null, [[r, x, null], [r, y, null]]]
    - [1, invoke, txn, null, [[w, x, 1]]]
    - [2, invoke, txn, null, [[r, x, null], [r, y, null]]]
    - [3, invoke, txn, null, [[w, y, 1]]]
    - [0, ok, txn, null, [[r, x, null], [r, y, 1]]]
    - [1, ok, txn, null, [[w, x, 1]]]
    - [2, ok, txn, null, [[r, x, 1], [r, y, 1]]]
    - [3, ok, txn, null, [[w, y, 1]]]
  change: {6: [2, ok, txn, null, [[r, x, 1], [r, y, null]]]}
- anomaly: G2-item
  ops:
    - [0, invoke, txn, null, [[r, x, null], [w, y, 1]]]
    - [1, invoke, txn, null, [[r, y, null], [w, x, 1]]]
    - [0, ok, txn, null, [[r, x, 1], [w, y, 1]]]
    - [1, ok, txn, null, [[r, y, null], [w, x, 1]]]
  change: {2: [0, ok, txn, null, [[r, x, null], [w, y, 1]]]}
- anomaly: G0-process
  ops:
    - [0, invoke, txn, null, [[r, x, null], [w, x, 2]]]
    - [0, ok, txn, null, [[r, x, null], [w, x, 2]]]
    - [0, invoke, txn, null, [[w, x, 1]]]
    - [0, ok, txn, null, [[w, x, 1]]]
  change: {1: [0, ok, txn, null, [[r, x, 1], [w, x, 2]]]}
- anomaly: G1c-process
  ops:
    - [0, invoke, txn, null, [[r, x, null]]]
    - [0, ok, txn, null, [[r, x, null]]]
    - [0, invoke, txn, null, [[w, x, 1]]]
    - [0, ok, txn, null, [[w, x, 1]]]
  change: {1: [0, ok, txn, null, [[r, x, 1]]]}
- anomaly: G-single-process
  ops:
    - [0, invoke, txn, null, [[w, x, 1]]]
    - [0, ok, txn, null, [[w, x, 1]]]
    - [0, invoke, txn, null, [[r, x, null]]]
    - [0, ok, txn, null, [[r, x, 1]]]
  change: {3: [0, ok, txn, null, [[r, x, null]]]}
- anomaly: G-nonadjacent-process
  ops:
    - [0, invoke, txn, null, [[r, x, null], [r, y, null]]]
    - [2, invoke, txn, null, [[w, y, 1]]]
    - [1, invoke, txn, null, [[w, x, 1]]]
    - [1, ok, txn, null, [[w, x, 1]]]
    - [1, invoke, txn, null, [[r, y, null]]]
    - [1, ok, txn, null, [[r, y, 1]]]
    - [2, ok, txn, null, [[w, y, 1]]]
    - [0, ok, txn, null, [[r, x, null], [r, y, 1]]]
  change: {5: [1, ok, txn, null, [[r, y, null]]]}
- anomaly: G2-item-process
  ops:
    - [0, invoke, txn, null, [[w, x, 1], [r, y, null]]]
    - [1, invoke, txn, null, [[w, y, 1]]]
    - [1, ok, txn, null, [[w, y, 1]]]
    - [1, invoke, txn, null, [[r, x, null]]]
    - [1, ok, txn, null, [[r, x, 1]]]
    - [0, ok, txn, null, [[w, x, 1], [r, y, null]]]
  change: {4: [1, ok, txn, null, [[r, x, null]]]}
- anomaly: G0-realtime
  ops:
    - [0, invoke, txn, null, [[r, x, null], [w, x, 2]]]
    - [0, ok, txn, null, [[r, x, null], [w, x, 2]]]
    - [1, invoke, txn, null, [[w, x, 1]]]
    - [1, ok, txn, null, [[w, x, 1]]]
  change: {1: [0, ok, txn, null, [[r, x, 1], [w, x, 2]]]}
- anomaly: G1c-realtime
  ops:
    - [0, invoke, txn, null, [[r, x, null]]]
    - [0, ok, txn, null, [[r, x, null]]]
    - [1, invoke, txn, null, [[w, x, 1]]]
    - [1, ok, txn, null, [[w, x, 1]]]
  change: {1: [0, ok, txn, null, [[r, x, 1]]]}
- anomaly: G-single-realtime
  ops:
    - [0, invoke, txn, null, [[w, x, 1]]]
    - [0, ok, txn, null, [[w, x, 1]]]
    - [1, invoke, txn, null, [[r, x, null]]]
    - [1, ok, txn, null, [[r, x, 1]]]
  change: {3: [1, ok, txn, null, [[r, x, null]]]}
- anomaly: G-nonadjacent-realtime
  ops:
    - [0, invoke, txn, null, [[r, x, null], [r, y, null]]]
    - [2, invoke, txn, null, [[w, y, 1]]]
    - [1, invoke, txn, null, [[w, x, 1]]]
    - [1, ok, txn, null, [[w, x, 1]]]
    - [3, invoke, txn, null, [[r, y, null]]]
    - [3, ok, txn, null, [[r, y, 1]]]
    - [2, ok, txn, null, [[w, y, 1]]]
    - [0, ok, txn, null, [[r, x, null], [r, y, 1]]]
  change: {5: [3, ok, txn, null, [[r, y, null]]]}
- anomaly: G2-item-realtime
  ops:
    - [0, invoke, txn, null, [[w, x, 1], [r, y, null]]]
    - [1, invoke, txn, null, [[w, y, 1]]]
    - [1, ok, txn, null, [[w, y, 1]]]
    - [2, invoke, txn, null, [[r, x, null]]]
    - [2, ok, txn, null, [[r, x, 1]]]
    - [0, ok, txn, null, [[w, x, 1], [r, y, null]]]
  change: {4: [2, ok, txn, null, [[r, x, null]]]}
# what is seen of others: models that forbid read skew call these G-single
- anomaly: OTV
  options: {model: monotonic-atomic-view}
  ops:
    - [0, invoke, txn, null, [[w, x, 1], [w, y, 1]]]
    - [1, invoke, txn, null, [[r, x, null], [r, y, null]]]
    - [0, ok, txn, null, [[w, x, 1], [w, y, 1]]]
    - [1, ok, txn, null, [[r, x, null], [r, y, 1]]]
  change: {3: [1, ok, txn, null, [[r, x, 1], [r, y, null]]]}
- anomaly: fractured-read
  options: {model: read-atomic}
  ops:
    - [0, invoke, txn, null, [[w, x, 1], [w, y, 1]]]
    - [1, invoke, txn, null, [[r, x, null], [r, y, null]]]
    - [0, ok, txn, null, [[w, x, 1], [w, y, 1]]]
    - [1, ok, txn, null, [[r, x, 1], [r, y, 1]]]
  change: {3: [1, ok, txn, null, [[r, x, null], [r, y, 1]]]}
- anomaly: causality-violation
  options: {model: causal-consistency}
  ops:
    - [0, invoke, txn, null, [[w, x, 1]]]
    - [0, ok, txn, null, [[w, x, 1]]]
    - [0, invoke, txn, null, [[w, y, 1]]]
    - [0, ok, txn, null, [[w, y, 1]]]
    - [1, invoke, txn, null, [[r, y, null], [r, x, null]]]
    - [1, ok, txn, null, [[r, y, 1], [r, x, 1]]]
  change: {5: [1, ok, txn, null, [[r, y, 1], [r, x, null]]]}
- anomaly: G-single  # only the search for a version order finds this one
  options: {model: snapshot-isolation}
  ops:
    - [0, invoke, txn, null, [[r, p, null], [w, q, 7]]]
    - [0, ok, txn, null, [[r, p, null], [w, q, 7]]]
    - [1, invoke, txn, null, [[r, p, null], [w, q, 8], [w, p, 5]]]
    - [2, invoke, txn, null, [[r, q, null], [w, p, 6]]]
    - [1, ok, txn, null, [[r, p, null], [w, q, 8], [w, p, 5]]]
    - [2, ok, txn, null, [[r, q, 8], [w, p, 6]]]
  change: {5: [2, ok, txn, null, [[r, q, 7], [w, p, 6]]]}
