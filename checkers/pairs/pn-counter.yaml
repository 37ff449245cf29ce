- anomaly: impossible-value
  options: {linearizable: true}
  ops:
    - [0, invoke, add, null, 2]
    - [0, ok, add, null, 2]
    - [1, invoke, add, null, -5]
    - [1, info, add, null, -5]
    - [2, invoke, read, null, null]
    - [2, ok, read, null, -3]
  change: {5: [2, ok, read, null, 0]}
- anomaly: impossible-value
  ops:
    - [0, invoke, add, null, 2]
    - [0, ok, add, null, 2]
    - [nemesis, info, phase, null, {name: final}]
    - [2, invoke, read, null, null, {node: n1}]
    - [2, ok, read, null, 2, {node: n1}]
  change: {4: [2, ok, read, null, 0, {node: n1}]}
