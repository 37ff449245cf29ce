# Transactions of appends and reads: each modified history shows its anomaly and no other, under strict-serializable.
- anomaly: duplicate-elements
  ops:
    - [0, invoke, txn, null, [[append, x, 1]]]
    - [1, invoke, txn, null, [[r, x, null]]]
    - [0, ok, txn, null, [[append, x, 1]]]
    - [1, ok, txn, null, [[r, x, [1]]]]
  change: {3: [1, ok, txn, null, [[r, x, [1, 1]]]]}
- anomaly: garbage-read
  ops:
    - [0, invoke, txn, null, [[append, x, 1]]]
    - [1, invoke, txn, null, [[r, x, null]]]
    - [0, ok, txn, null, [[append, x, 1]]]
    - [1, ok, txn, null, [[r, x, [1]]]]
  change: {3: [1, ok, txn, null, [[r, x, [1, 7]]]]}
- anomaly: incompatible-order
  ops:
    - [0, invoke, txn, null, [[append, x, 1]]]
    - [1, invoke, txn, null, [[append, x, 2]]]
    - [2, invoke, txn, null, [[r, x, null]]]
    - [3, invoke, txn, null, [[r, x, null]]]
    - [0, ok, txn, null, [[append, x, 1]]]
    - [1, ok, txn, null, [[append, x, 2]]]
    - [2, ok, txn, null, [[r, x, [1, 2]]]]
    - [3, ok, txn, null, [[r, x, [1]]]]
  change: {7: [3, ok, txn, null, [[r, x, [2]]]]}
- anomaly: internal
  ops:
    - [0, invoke, txn, null, [[append, x, 1], [r, x, null]]]
    - [1, invoke, txn, null, [[r, x, null]]]
    - [0, ok, txn, null, [[append, x, 1], [r, x, [1]]]]
    - [1, ok, txn, null, [[r, x, [1]]]]
  change: {2: [0, ok, txn, null, [[append, x, 1], [r, x, []]]]}
- anomaly: future-read
  ops:
    - [0, invoke, txn, null, [[r, x, null], [append, x, 1]]]
    - [1, invoke, txn, null, [[r, x, null]]]
    - [0, ok, txn, null, [[r, x, []], [append, x, 1]]]
    - [1, ok, txn, null, [[r, x, [1]]]]
  change: {2: [0, ok, txn, null, [[r, x, [1]], [append, x, 1]]]}
- anomaly: G1a
  ops:
    - [0, invoke, txn, null, [[append, x, 1]]]
    - [0, info, txn, null, [[append, x, 1]]]
    - [1, invoke, txn, null, [[r, x, null]]]
    - [1, ok, txn, null, [[r, x, [1]]]]
  change: {1: [0, fail, txn, null, [[append, x, 1]]]}
- anomaly: G1b
  ops:
    - [0, invoke, txn, null, [[append, x, 1], [append, x, 2]]]
    - [1, invoke, txn, null, [[r, x, null]]]
    - [0, ok, txn, null, [[append, x, 1], [append, x, 2]]]
    - [1, ok, txn, null, [[r, x, [1, 2]]]]
  change: {3: [1, ok, txn, null, [[r, x, [1]]]]}
- anomaly: dirty-update
  ops:
    - [0, invoke, txn, null, [[append, x, 1]]]
    - [0, info, txn, null, [[append, x, 1]]]
    - [1, invoke, txn, null, [[append, x, 2]]]
    - [1, ok, txn, null, [[append, x, 2]]]
    - [2, invoke, txn, null, [[r, x, null]]]
    - [2, ok, txn, null, [[r, x, [1, 2]]]]
  change: {1: [0, fail, txn, null, [[append, x, 1]]]}
- anomaly: lost-update
  ops:
    - [0, invoke, txn, null, [[r, x, null], [append, x, 1]]]
    - [1, invoke, txn, null, [[r, x, null], [append, x, 2]]]
    - [2, invoke, txn, null, [[r, x, null]]]
    - [0, ok, txn, null, [[r, x, []], [append, x, 1]]]
    - [1, ok, txn, null, [[r, x, [1]], [append, x, 2]]]
    - [2, ok, txn, null, [[r, x, [1, 2]]]]
  change: {4: [1, ok, txn, null, [[r, x, []], [append, x, 2]]]}
- anomaly: G0
  ops:
    - [0, invoke, txn, null, [[append, x, 1], [append, y, 1]]]
    - [1, invoke, txn, null, [[append, x, 2], [append, y, 2]]]
    - [2, invoke, txn, null, [[r, x, null]]]
    - [3, invoke, txn, null, [[r, y, null]]]
    - [0, ok, txn, null, [[append, x, 1], [append, y, 1]]]
    - [1, ok, txn, null, [[append, x, 2], [append, y, 2]]]
    - [2, ok, txn, null, [[r, x, [1, 2]]]]
    - [3, ok, txn, null, [[r, y, [1, 2]]]]
  change: {7: [3, ok, txn, null, [[r, y, [2, 1]]]]}
- anomaly: G1c
  ops:
    - [0, invoke, txn, null, [[append, x, 1], [r, y, null]]]
    - [1, invoke, txn, null, [[append, y, 1], [r, x, null]]]
    - [0, ok, txn, null, [[append, x, 1], [r, y, [1]]]]
    - [1, ok, txn, null, [[append, y, 1], [r, x, []]]]
  change: {3: [1, ok, txn, null, [[append, y, 1], [r, x, [1]]]]}
- anomaly: G-single
  ops:
    - [0, invoke, txn, null, [[append, x, 1], [append, y, 1]]]
    - [1, invoke, txn, null, [[r, x, null], [r, y, null]]]
    - [0, ok, txn, null, [[append, x, 1], [append, y, 1]]]
    - [1, ok, txn, null, [[r, x, [1]], [r, y, [1]]]]
  change: {3: [1, ok, txn, null, [[r, x, [1]], [r, y, []]]]}
- anomaly: G-nonadjacent
  ops:
    - [0, invoke, txn, null, [[r, x, null], [r, y, null]]]
    - [1, invoke, txn, null, [[append, x, 1]]]
    - [2, invoke, txn, null, [[r, x, null], [r, y, null]]]
    - [3, invoke, txn, null, [[append, y, 1]]]
    - [0, ok, txn, null, [[r, x, []], [r, y, [1]]]]
    - [1, ok, txn, null, [[append, x, 1]]]
    - [2, ok, txn, null, [[r, x, [1]], [r, y, [1]]]]
    - [3, ok, txn, null, [[append, y, 1]]]
  change: {6: [2, ok, txn, null, [[r, x, [1]], [r, y, []]]]}
- anomaly: G2-item
  ops:
    - [0, invoke, txn, null, [[r, x, null], [append, y, 1]]]
    - [1, invoke, txn, null, [[r, y, null], [append, x, 1]]]
    - [0, ok, txn, null, [[r, x, [1]], [append, y, 1]]]
    - [1, ok, txn, null, [[r, y, []], [append, x, 1]]]
  change: {2: [0, ok, txn, null, [[r, x, []], [append, y, 1]]]}
- anomaly: G0-process
  ops:
    - [0, invoke, txn, null, [[append, x, 1]]]
    - [0, ok, txn, null, [[append, x, 1]]]
    - [0, invoke, txn, null, [[append, x, 2]]]
    - [0, ok, txn, null, [[append, x, 2]]]
    - [1, invoke, txn, null, [[r, x, null]]]
    - [1, ok, txn, null, [[r, x, [1, 2]]]]
  change: {5: [1, ok, txn, null, [[r, x, [2, 1]]]]}
- anomaly: G1c-process
  ops:
    - [0, invoke, txn, null, [[r, x, null]]]
    - [0, ok, txn, null, [[r, x, []]]]
    - [0, invoke, txn, null, [[append, x, 1]]]
    - [0, ok, txn, null, [[append, x, 1]]]
  change: {1: [0, ok, txn, null, [[r, x, [1]]]]}
- anomaly: G-single-process
  ops:
    - [0, invoke, txn, null, [[append, x, 1]]]
    - [0, ok, txn, null, [[append, x, 1]]]
    - [0, invoke, txn, null, [[r, x, null]]]
    - [0, ok, txn, null, [[r, x, [1]]]]
  change: {3: [0, ok, txn, null, [[r, x, []]]]}
- anomaly: G-nonadjacent-process
  ops:
    - [0, invoke, txn, null, [[r, x, null], [r, y, null]]]
    - [2, invoke, txn, null, [[append, y, 1]]]
    - [1, invoke, txn, null, [[append, x, 1]]]
    - [1, ok, txn, null, [[append, x, 1]]]
    - [1, invoke, txn, null, [[r, y, null]]]
    - [1, ok, txn, null, [[r, y, [1]]]]
    - [2, ok, txn, null, [[append, y, 1]]]
    - [0, ok, txn, null, [[r, x, []], [r, y, [1]]]]
  change: {5: [1, ok, txn, null, [[r, y, []]]]}
- anomaly: G2-item-process
  ops:
    - [0, invoke, txn, null, [[append, x, 1], [r, y, null]]]
    - [1, invoke, txn, null, [[append, y, 1]]]
    - [1, ok, txn, null, [[append, y, 1]]]
    - [1, invoke, txn, null, [[r, x, null]]]
    - [1, ok, txn, null, [[r, x, [1]]]]
    - [0, ok, txn, null, [[append, x, 1], [r, y, []]]]
  change: {4: [1, ok, txn, null, [[r, x, []]]]}
- anomaly: G0-realtime
  ops:
    - [0, invoke, txn, null, [[append, x, 1]]]
    - [0, ok, txn, null, [[append, x, 1]]]
    - [1, invoke, txn, null, [[append, x, 2]]]
    - [1, ok, txn, null, [[append, x, 2]]]
    - [2, invoke, txn, null, [[r, x, null]]]
    - [2, ok, txn, null, [[r, x, [1, 2]]]]
  change: {5: [2, ok, txn, null, [[r, x, [2, 1]]]]}
- anomaly: G1c-realtime
  ops:
    - [0, invoke, txn, null, [[r, x, null]]]
    - [0, ok, txn, null, [[r, x, []]]]
    - [1, invoke, txn, null, [[append, x, 1]]]
    - [1, ok, txn, null, [[append, x, 1]]]
  change: {1: [0, ok, txn, null, [[r, x, [1]]]]}
- anomaly: G-single-realtime
  ops:
    - [0, invoke, txn, null, [[append, x, 1]]]
    - [0, ok, txn, null, [[append, x, 1]]]
    - [1, invoke, txn, null, [[r, x, null]]]
    - [1, ok, txn, null, [[r, x, [1]]]]
  change: {3: [1, ok, txn, null, [[r, x, []]]]}
- anomaly: G-nonadjacent-realtime
  ops:
    - [0, invoke, txn, null, [[r, x, null], [r, y, null]]]
    - [2, invoke, txn, null, [[append, y, 1]]]
    - [1, invoke, txn, null, [[append, x, 1]]]
    - [1, ok, txn, null, [[append, x, 1]]]
    - [3, invoke, txn, null, [[r, y, null]]]
    - [3, ok, txn, null, [[r, y, [1]]]]
    - [2, ok, txn, null, [[append, y, 1]]]
    - [0, ok, txn, null, [[r, x, []], [r, y, [1]]]]
  change: {5: [3, ok, txn, null, [[r, y, []]]]}
- anomaly: G2-item-realtime
  ops:
    - [0, invoke, txn, null, [[append, x, 1], [r, y, null]]]
    - [1, invoke, txn, null, [[append, y, 1]]]
    - [1, ok, txn, null, [[append, y, 1]]]
    - [2, invoke, txn, null, [[r, x, null]]]
    - [2, ok, txn, null, [[r, x, [1]]]]
    - [0, ok, txn, null, [[append, x, 1], [r, y, []]]]
  change: {4: [2, ok, txn, null, [[r, x, []]]]}
- anomaly: G-cursor
  options: {model: cursor-stability}
  ops:
    - [0, invoke, txn, null, [[r, x, null], [append, x, 2]]]
    - [1, invoke, txn, null, [[append, x, 1]]]
    - [2, invoke, txn, null, [[r, x, null]]]
    - [0, ok, txn, null, [[r, x, [1]], [append, x, 2]]]
    - [1, ok, txn, null, [[append, x, 1]]]
    - [2, ok, txn, null, [[r, x, [1, 2]]]]
  change: {3: [0, ok, txn, null, [[r, x, []], [append, x, 2]]]}
# what is seen of others: models that forbid read skew call these G-single
- anomaly: OTV
  options: {model: monotonic-atomic-view}
  ops:
    - [0, invoke, txn, null, [[append, x, 1], [append, y, 1]]]
    - [1, invoke, txn, null, [[r, x, null], [r, y, null]]]
    - [0, ok, txn, null, [[append, x, 1], [append, y, 1]]]
    - [1, ok, txn, null, [[r, x, []], [r, y, [1]]]]
  change: {3: [1, ok, txn, null, [[r, x, [1]], [r, y, []]]]}
- anomaly: fractured-read
  options: {model: read-atomic}
  ops:
    - [0, invoke, txn, null, [[append, x, 1], [append, y, 1]]]
    - [1, invoke, txn, null, [[r, x, null], [r, y, null]]]
    - [0, ok, txn, null, [[append, x, 1], [append, y, 1]]]
    - [1, ok, txn, null, [[r, x, [1]], [r, y, [1]]]]
  change: {3: [1, ok, txn, null, [[r, x, []], [r, y, [1]]]]}
- anomaly: causality-violation
  options: {model: causal-consistency}
  ops:
    - [0, invoke, txn, null, [[append, x, 1]]]
    - [0, ok, txn, null, [[append, x, 1]]]
    - [0, invoke, txn, null, [[append, y, 1]]]
    - [0, ok, txn, null, [[append, y, 1]]]
    - [1, invoke, txn, null, [[r, y, null], [r, x, null]]]
    - [1, ok, txn, null, [[r, y, [1]], [r, x, [1]]]]
  change: {5: [1, ok, txn, null, [[r, y, [1]], [r, x, []]]]}
