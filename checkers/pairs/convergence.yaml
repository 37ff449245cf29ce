- anomaly: divergence
  ops:
    - [0, invoke, add, null, 1]
    - [0, ok, add, null, 1]
    - [nemesis, info, phase, null, {name: final}]
    - [0, invoke, read, null, null]
    - [0, ok, read, null, [1, 2], {node: n0}]
    - [1, invoke, read, null, null]
    - [1, ok, read, null, [2, 1], {node: n1}]
  change: {6: [1, ok, read, null, [1], {node: n1}]}
- anomaly: too-late           # n1 is asked more than a second after the acknowledgement, and shows 1 only later
  options: {max_convergence_s: 1}
  ops:
    - [0, invoke, add, null, 1]
    - [0, ok, add, null, 1]
    - [nemesis, info, phase, null, {name: final}, {time_ms: 1500}]
    - [0, invoke, read, null, null]
    - [0, ok, read, null, [1], {node: n0}]
    - [1, invoke, read, null, null]
    - [1, ok, read, null, [1], {node: n1}]
    - [1, invoke, read, null, null]
    - [1, ok, read, null, [1], {node: n1}]
  change: {6: [1, ok, read, null, [], {node: n1}]}
- anomaly: too-late           # the same of a register
  options: {max_convergence_s: 1}
  ops:
    - [nemesis, info, phase, null, {name: final}, {time_ms: 1500}]
    - [0, invoke, read, x, null]
    - [0, ok, read, x, 1, {node: n0}]
    - [1, invoke, read, x, null]
    - [1, ok, read, x, 1, {node: n1}]
    - [1, invoke, read, x, null]
    - [1, ok, read, x, 1, {node: n1}]
  change: {4: [1, ok, read, x, 0, {node: n1}]}
