- anomaly: too-late            # of the 1.4 s on its way half a second was under a fault, and then one without
  options: {max_convergence_s: 1, nodes: [n0, n1, n2]}
  ops:
    - [nemesis, info, partition, null, {fault: 0, phase: start, targets: [n1]}, {time_ms: 100}]
    - [nemesis, info, partition, null, {fault: 0, phase: stop, targets: [n1]}, {time_ms: 600}]
  trace:
    - [n0, update, {id: "n0:1", f: add, value: 5}, {time_ms: 200}]
    - [n2, learned, {id: "n0:1", from: n0}, {time_ms: 210}]
    - [n1, learned, {id: "n0:1", from: n0}, {time_ms: 1500}]
  trace_change: {2: [n1, learned, {id: "n0:1", from: n0}, {time_ms: 1700}]}
