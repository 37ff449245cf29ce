- anomaly: inconsistent-offsets
  ops: &consumers
    - [0, invoke, send, null, [[send, k, a]]]
    - [0, ok, send, null, [[send, k, [null, a]]]]
    - [1, invoke, send, null, [[send, k, b]]]
    - [1, ok, send, null, [[send, k, [null, b]]]]
    - [2, invoke, poll, null, [[poll]]]
    - [2, ok, poll, null, [[poll, {k: [[0, a]]}]]]
    - [3, invoke, poll, null, [[poll]]]
    - [3, ok, poll, null, [[poll, {k: [[1, b]]}]]]
  change: {7: [3, ok, poll, null, [[poll, {k: [[0, b]]}]]]}
- anomaly: duplicate
  ops:
    - [0, invoke, send, null, [[send, k, a]]]
    - [0, ok, send, null, [[send, k, [0, a]]]]
    - [3, invoke, poll, null, [[poll]]]
    - [3, ok, poll, null, [[poll, {k: [[0, a]]}]]]
  change: {3: [3, ok, poll, null, [[poll, {k: [[1, a]]}]]]}
- anomaly: lost-write
  ops:
    - [0, invoke, send, null, [[send, k, a]]]
    - [0, ok, send, null, [[send, k, [0, a]]]]
    - [0, invoke, send, null, [[send, k, b]]]
    - [0, ok, send, null, [[send, k, [1, b]]]]
    - [1, invoke, poll, null, [[poll]]]
    - [1, ok, poll, null, [[poll, {k: [[0, a]]}]]]
    - [2, invoke, poll, null, [[poll]]]
    - [2, ok, poll, null, [[poll, {k: [[1, b]]}]]]
  change: {5: [1, fail, poll, null, [[poll]]]}
- anomaly: poll-skip
  ops: &order
    - [0, invoke, send, null, [[send, k, a]]]
    - [0, ok, send, null, [[send, k, [0, a]]]]
    - [0, invoke, send, null, [[send, k, b]]]
    - [0, ok, send, null, [[send, k, [1, b]]]]
    - [0, invoke, send, null, [[send, k, c]]]
    - [0, ok, send, null, [[send, k, [2, c]]]]
    - [1, invoke, poll, null, [[poll]]]
    - [1, ok, poll, null, [[poll, {k: [[0, a], [1, b], [2, c]]}]]]
    - [2, invoke, poll, null, [[poll]]]
    - [2, ok, poll, null, [[poll, {k: [[0, a]]}]]]
    - [2, invoke, poll, null, [[poll]]]
    - [2, ok, poll, null, [[poll, {k: [[1, b], [2, c]]}]]]
  change: {11: [2, ok, poll, null, [[poll, {k: [[2, c]]}]]]}
- anomaly: nonmonotonic-poll
  ops: *order
  change: {11: [2, ok, poll, null, [[poll, {k: [[0, a], [1, b]]}]]]}
- anomaly: int-poll-skip
  ops: *order
  change: {7: [1, ok, poll, null, [[poll, {k: [[0, a], [2, c]]}]]]}
- anomaly: int-nonmonotonic-poll
  ops: *order
  change: {7: [1, ok, poll, null, [[poll, {k: [[0, a], [1, b], [1, b]]}]]]}
- anomaly: G1a
  ops: *order
  change: {5: [0, fail, send, null, [[send, k, c]]]}
- anomaly: unwritten-message
  ops: *order
  change: {11: [2, ok, poll, null, [[poll, {k: [[1, b], [2, c], [3, d]]}]]]}
- anomaly: precommitted-read
  ops:
    - [0, invoke, txn, null, [[send, k, a], [poll]]]
    - [0, ok, txn, null, [[send, k, [0, a]], [poll, {}]]]
    - [1, invoke, poll, null, [[poll]]]
    - [1, ok, poll, null, [[poll, {k: [[0, a]]}]]]
  change: {1: [0, ok, txn, null, [[send, k, [0, a]], [poll, {k: [[0, a]]}]]]}
- anomaly: nonmonotonic-send
  ops:
    - [0, invoke, send, null, [[send, k, a]]]
    - [0, ok, send, null, [[send, k, [1, a]]]]
    - [0, invoke, send, null, [[send, k, b]]]
    - [0, ok, send, null, [[send, k, [2, b]]]]
    - [2, invoke, send, null, [[send, q, c]]]
    - [2, ok, send, null, [[send, q, [0, c]]]]
    - [1, invoke, poll, null, [[poll]]]
    - [1, ok, poll, null, [[poll, {q: [[0, c]]}]]]
  change: {1: [0, ok, send, null, [[send, k, [3, a]]]]}
- anomaly: int-send-skip
  options: {allow: []}
  ops: &txns
    - [0, invoke, txn, null, [[send, k, a], [send, k, b]]]
    - [1, invoke, send, null, [[send, k, c]]]
    - [1, ok, send, null, [[send, k, [5, c]]]]
    - [0, ok, txn, null, [[send, k, [3, a]], [send, k, [4, b]]]]
    - [2, invoke, send, null, [[send, q, d]]]
    - [2, ok, send, null, [[send, q, [0, d]]]]
    - [2, invoke, poll, null, [[poll]]]
    - [2, ok, poll, null, [[poll, {q: [[0, d]]}]]]
  change: {3: [0, ok, txn, null, [[send, k, [3, a]], [send, k, [6, b]]]]}
- anomaly: int-nonmonotonic-send
  ops: *txns
  change: {3: [0, ok, txn, null, [[send, k, [3, a]], [send, k, [2, b]]]]}
- anomaly: lost-commit
  ops: &commits
    - [0, invoke, send, null, [[send, k, a]]]
    - [0, ok, send, null, [[send, k, [0, a]]]]
    - [1, invoke, poll, null, [[poll]]]
    - [1, ok, poll, null, [[poll, {k: [[0, a]]}]]]
    - [1, invoke, commit, null, {k: 1}]
    - [1, ok, commit, null, {k: 1}]
    - [2, invoke, committed, null, [k]]
    - [2, ok, committed, null, {k: 1}]
  change: {7: [2, ok, committed, null, {}]}
- anomaly: unexpected-commit
  ops: *commits
  change: {7: [2, ok, committed, null, {k: 3}]}
- anomaly: G0
  options: {ww_deps: true}
  ops: &twice
    - [0, invoke, txn, null, [[send, k, a], [send, q, a]]]
    - [1, invoke, txn, null, [[send, k, b], [send, q, b]]]
    - [0, ok, txn, null, [[send, k, [0, a]], [send, q, [0, a]]]]
    - [1, ok, txn, null, [[send, k, [1, b]], [send, q, [1, b]]]]
    - [2, invoke, poll, null, [[poll]]]
    - [2, ok, poll, null, [[poll, {k: [[0, a], [1, b]]}]]]
  change: {2: [0, ok, txn, null, [[send, k, [0, a]], [send, q, [2, a]]]]}
- anomaly: G1c
  ops:
    - [0, invoke, txn, null, [[send, k, a], [poll]]]
    - [1, invoke, txn, null, [[send, q, b], [poll]]]
    - [0, ok, txn, null, [[send, k, [0, a]], [poll, {}]]]
    - [1, ok, txn, null, [[send, q, [0, b]], [poll, {k: [[0, a]]}]]]
  change: {2: [0, ok, txn, null, [[send, k, [0, a]], [poll, {q: [[0, b]]}]]]}
- anomaly: G0-process
  options: {ww_deps: true}
  ops:
    - [0, invoke, txn, null, [[send, k, a]]]
    - [1, invoke, txn, null, [[send, k, b], [send, q, b]]]
    - [0, ok, txn, null, [[send, k, [1, a]]]]
    - [0, invoke, txn, null, [[send, q, c]]]
    - [1, ok, txn, null, [[send, k, [0, b]], [send, q, [1, b]]]]
    - [0, ok, txn, null, [[send, q, [2, c]]]]
    - [2, invoke, poll, null, [[poll]]]
    - [2, ok, poll, null, [[poll, {k: [[0, b], [1, a]]}]]]
  change: {5: [0, ok, txn, null, [[send, q, [0, c]]]]}
- anomaly: G0-realtime
  options: {ww_deps: true}
  ops:
    - [0, invoke, txn, null, [[send, k, a]]]
    - [1, invoke, txn, null, [[send, k, b], [send, q, b]]]
    - [0, ok, txn, null, [[send, k, [1, a]]]]
    - [3, invoke, txn, null, [[send, q, c]]]
    - [1, ok, txn, null, [[send, k, [0, b]], [send, q, [1, b]]]]
    - [3, ok, txn, null, [[send, q, [2, c]]]]
    - [2, invoke, poll, null, [[poll]]]
    - [2, ok, poll, null, [[poll, {k: [[0, b], [1, a]]}]]]
  change: {5: [3, ok, txn, null, [[send, q, [0, c]]]]}
- anomaly: G1c-process
  ops:
    - [0, invoke, txn, null, [[send, k, a], [poll]]]
    - [1, invoke, poll, null, [[poll]]]
    - [1, ok, poll, null, [[poll, {k: [[0, a]]}]]]
    - [1, invoke, send, null, [[send, q, b]]]
    - [1, ok, send, null, [[send, q, [0, b]]]]
    - [0, ok, txn, null, [[send, k, [0, a]], [poll, {}]]]
  change: {5: [0, ok, txn, null, [[send, k, [0, a]], [poll, {q: [[0, b]]}]]]}
- anomaly: G1c-realtime
  ops:
    - [0, invoke, txn, null, [[send, k, a], [poll]]]
    - [1, invoke, poll, null, [[poll]]]
    - [1, ok, poll, null, [[poll, {k: [[0, a]]}]]]
    - [2, invoke, send, null, [[send, q, b]]]
    - [2, ok, send, null, [[send, q, [0, b]]]]
    - [0, ok, txn, null, [[send, k, [0, a]], [poll, {}]]]
  change: {5: [0, ok, txn, null, [[send, k, [0, a]], [poll, {q: [[0, b]]}]]]}
- anomaly: unseen
  ops:
    - [0, invoke, send, null, [[send, k, a]]]
    - [0, ok, send, null, [[send, k, [0, a]]]]
    - [0, invoke, send, null, [[send, k, b]]]
    - [0, ok, send, null, [[send, k, [1, b]]]]
    - [nemesis, info, phase, null, {name: final}]
    - [1, invoke, poll, null, [[poll, [k]]]]
    - [1, ok, poll, null, [[poll, {k: [[0, a], [1, b]]}]]]
    - [1, invoke, poll, null, [[poll, [k]]]]
    - [1, ok, poll, null, [[poll, {}]]]
  change: {6: [1, ok, poll, null, [[poll, {k: [[0, a]]}]]]}
