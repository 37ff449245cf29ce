- anomaly: state-divergence
  nodes: [n0, n1]
  ops: []
  trace:
    - [n0, append, {index: 1, entries: [[1, ""], [1, "c1:1"], [1, "c2:1"]]}]
    - [n1, append, {index: 1, entries: [[1, ""], [1, "c1:1"], [1, "c2:1"]]}]
    - [n0, apply, {index: 1, state: 0}]
    - [n0, apply, {index: 3, state: 77}]
    - [n1, apply, {index: 1, state: 0}]
    - [n1, apply, {index: 2, state: 5}]
    - [n1, apply, {index: 3, state: 77}]
  trace_change: {6: [n1, apply, {index: 3, state: 78}]}
