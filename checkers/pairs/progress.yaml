- anomaly: slow-recovery      # the first success came 700 ms after the heal; 500 are allowed
  options: {max_recovery_s: 0.5}
  ops:
    - [nemesis, info, kill, null, {fault: 0, phase: start, targets: [n0]}]
    - [nemesis, info, kill, null, {fault: 0, phase: stop, targets: [n0]}, {time_ms: 1000}]
    - [0, invoke, write, x, 1, {time_ms: 1100}]
    - [0, ok, write, x, 1, {time_ms: 1500}]
    - [0, invoke, write, x, 2, {time_ms: 1690}]
    - [0, ok, write, x, 2, {time_ms: 1700}]
  change: {3: [0, fail, write, x, 1, {time_ms: 1500}]}
- anomaly: no-progress-after-heal
  options: {allowance_s: 2}
  ops:
    - [nemesis, info, kill, null, {fault: 0, phase: start, targets: [n0]}]
    - [nemesis, info, kill, null, {fault: 0, phase: stop, targets: [n0]}, {time_ms: 1000}]
    - [0, invoke, write, x, 1, {time_ms: 3100}]
    - [0, ok, write, x, 1, {time_ms: 3200}]
  change: {3: [0, info, write, x, 1, {time_ms: 3200}]}
- anomaly: dead-node          # n1 is asked three times, later than 2 s after the heal, and always fails
  options: {allowance_s: 2}
  ops:
    - [nemesis, info, kill, null, {fault: 0, phase: start, targets: [n1]}]
    - [nemesis, info, kill, null, {fault: 0, phase: stop, targets: [n1]}, {time_ms: 1000}]
    - [0, invoke, read, x, null, {time_ms: 3100, node: n0}]
    - [0, ok, read, x, 1, {node: n0}]
    - [1, invoke, read, x, null, {node: n1}]
    - [1, fail, read, x, null, {node: n1, error: connection reset}]
    - [1, invoke, read, x, null, {node: n1}]
    - [1, fail, read, x, null, {node: n1, error: connection reset}]
    - [1, invoke, read, x, null, {node: n1}]
    - [1, ok, read, x, 1, {node: n1}]
  change: {9: [1, fail, read, x, null, {node: n1, error: connection reset}]}
- anomaly: dead-key
  options: {allowance_s: 2}
  ops:
    - [0, invoke, write, x, 1]
    - [0, ok, write, x, 1, {time_ms: 2100}]
    - [0, invoke, write, y, 1]
    - [0, fail, write, y, 1, {error: 11}]
    - [0, invoke, write, y, 1]
    - [0, fail, write, y, 1, {error: 11}]
    - [0, invoke, write, y, 1]
    - [0, ok, write, y, 1]
  change: {7: [0, fail, write, y, 1, {error: 11}]}
- anomaly: slow-after-heal    # two operations a second before the fault, and then one in five seconds, or fewer
  options: {allowance_s: 2}
  ops:
    - &ask [0, invoke, write, x, 1]
    - &answer [0, ok, write, x, 1]
    - *ask
    - *answer
    - *ask
    - *answer
    - *ask
    - *answer
    - *ask
    - *answer
    - *ask
    - *answer
    - *ask
    - *answer
    - *ask
    - *answer
    - *ask
    - *answer
    - *ask
    - *answer
    - *ask
    - *answer
    - *ask
    - *answer
    - *ask
    - *answer
    - *ask
    - *answer
    - *ask
    - *answer
    - *ask
    - *answer
    - *ask
    - *answer
    - *ask
    - *answer
    - *ask
    - *answer
    - *ask
    - *answer
    - [nemesis, info, kill, null, {fault: 0, phase: start, targets: [n0]}, {time_ms: 10000}]
    - [nemesis, info, kill, null, {fault: 0, phase: stop, targets: [n0]}, {time_ms: 11000}]
    - [0, invoke, write, x, 1, {time_ms: 13000}]
    - [0, ok, write, x, 1, {time_ms: 18000}]
    - [0, invoke, write, x, 1, {time_ms: 18000}]
    - [0, ok, write, x, 1, {time_ms: 23000}]
    - [0, invoke, write, x, 1, {time_ms: 23000}]
    - [0, ok, write, x, 1, {time_ms: 28000}]
    - [0, invoke, write, x, 1, {time_ms: 28000}]
    - [0, ok, write, x, 1, {time_ms: 33000}]
    - [0, invoke, write, x, 1, {time_ms: 33000}]
    - [0, ok, write, x, 1, {time_ms: 38000}]
  change: {51: [0, info, write, x, 1, {time_ms: 38000}]}
- anomaly: quorum-unavailable # n2 stays down; n0 and n1 serve reads, and no write for longer than the 1 s allowed
  options: {nodes: [n0, n1, n2], may_fail: 1, allowance_s: 1, answers: false}
  ops:
    - [nemesis, info, phase, null, {name: main}]
    - [nemesis, info, kill, null, {fault: 0, phase: start, targets: [n2], permanent: true}]
    - [0, invoke, write, x, 1, {time_ms: 1100, node: n0}]
    - [0, info, write, x, 1, {time_ms: 1700, node: n0, error: no answer in time}]
    - [1, invoke, read, x, null, {node: n1}]
    - [1, ok, read, x, null, {node: n1}]
    - [1, invoke, write, x, 2, {node: n1}]
    - [1, info, write, x, 2, {time_ms: 2300, node: n1, error: no answer in time}]
    - [2, invoke, write, x, 3, {node: n0}]
    - [2, ok, write, x, 3, {time_ms: 2900, node: n0}]
  change: {9: [2, info, write, x, 3, {time_ms: 2900, node: n0, error: no answer in time}]}
- anomaly: quorum-unavailable # writes need no quorum, so they do not show that claims are served
  options: {nodes: [n0, n1, n2], may_fail: 1, allowance_s: 1, answers: false, local_operations: [write]}
  ops:
    - [nemesis, info, phase, null, {name: main}]
    - [nemesis, info, kill, null, {fault: 0, phase: start, targets: [n2], permanent: true}]
    - [0, invoke, claim, x, 1, {time_ms: 1100, node: n0}]
    - [0, info, claim, x, 1, {time_ms: 1700, node: n0, error: no answer in time}]
    - [1, invoke, write, x, 1, {node: n1}]
    - [1, ok, write, x, 1, {node: n1}]
    - [1, invoke, claim, x, 2, {node: n1}]
    - [1, info, claim, x, 2, {time_ms: 2300, node: n1, error: no answer in time}]
    - [2, invoke, claim, x, 3, {node: n0}]
    - [2, ok, claim, x, 3, {time_ms: 2900, node: n0}]
  change: {9: [2, info, claim, x, 3, {time_ms: 2900, node: n0, error: no answer in time}]}
- anomaly: node-unavailable   # n2 stays down; n0 serves writes, and n1 does not
  options: {nodes: [n0, n1, n2], may_fail: 1, allowance_s: 1}
  ops:
    - [nemesis, info, phase, null, {name: main}]
    - [nemesis, info, kill, null, {fault: 0, phase: start, targets: [n2], permanent: true}]
    - [0, invoke, write, x, 1, {time_ms: 1100, node: n1}]
    - [0, info, write, x, 1, {time_ms: 1700, node: n1, error: no answer in time}]
    - [1, invoke, write, x, 2, {node: n0}]
    - [1, ok, write, x, 2, {node: n0}]
    - [1, invoke, write, x, 3, {node: n1}]
    - [1, info, write, x, 3, {time_ms: 2300, node: n1, error: no answer in time}]
    - [2, invoke, write, x, 4, {node: n1}]
    - [2, ok, write, x, 4, {time_ms: 2900, node: n1}]
  change: {9: [2, info, write, x, 4, {time_ms: 2900, node: n1, error: no answer in time}]}
