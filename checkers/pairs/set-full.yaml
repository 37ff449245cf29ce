- anomaly: lost
  ops:
    - [0, invoke, add, null, 1]
    - [0, ok, add, null, 1]
    - [nemesis, info, phase, null, {name: final}]
    - [1, invoke, read, null, null, {node: n1}]
    - [1, ok, read, null, [1], {node: n1}]
  change: {4: [1, ok, read, null, [], {node: n1}]}
- anomaly: stale
  options: {linearizable: true}
  ops: &reads
    - [0, invoke, add, null, 1]
    - [0, ok, add, null, 1]
    - [1, invoke, read, null, null]
    - [1, ok, read, null, [1]]
    - [1, invoke, read, null, null]
    - [1, ok, read, null, [1]]
  change: {3: [1, ok, read, null, []]}
- anomaly: lost
  options: {linearizable: true}
  ops: *reads
  change: {5: [1, ok, read, null, []]}
- anomaly: unexpected
  ops: *reads
  change: {5: [1, ok, read, null, [1, 2]]}
- anomaly: duplicated
  ops: *reads
  change: {5: [1, ok, read, null, [1, 1]]}
- anomaly: resurrected
  options: {linearizable: true}
  ops:
    - [0, invoke, add, null, 1]
    - [0, ok, add, null, 1]
    - [1, invoke, read, null, null]
    - [1, ok, read, null, [1]]
    - [0, invoke, remove, null, 1]
    - [0, ok, remove, null, 1]
    - [1, invoke, read, null, null]
    - [1, ok, read, null, []]
  change: {7: [1, ok, read, null, [1]]}
- anomaly: unacknowledged-divergence
  ops:
    - [0, invoke, add, null, 1]
    - [0, info, add, null, 1]
    - [1, invoke, read, null, null, {node: n1}]
    - [1, ok, read, null, [1], {node: n1}]
    - [nemesis, info, phase, null, {name: final}]
    - [1, invoke, read, null, null, {node: n1}]
    - [1, ok, read, null, [1], {node: n1}]
    - [2, invoke, read, null, null, {node: n2}]
    - [2, ok, read, null, [1], {node: n2}]
  change: {8: [2, ok, read, null, [], {node: n2}]}
- anomaly: undurable-read
  ops:
    - [0, invoke, add, null, 1]
    - [0, info, add, null, 1]
    - [1, invoke, read, null, null, {node: n1}]
    - [1, ok, read, null, [1], {node: n1}]
    - [nemesis, info, phase, null, {name: final}]
    - [2, invoke, read, null, null, {node: n2}]
    - [2, ok, read, null, [1], {node: n2}]
  change: {6: [2, ok, read, null, [], {node: n2}]}
