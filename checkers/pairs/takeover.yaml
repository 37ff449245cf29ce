- verdict: unknown            # the leader was killed, nothing else happened, and nobody but itself ever led again
  reason: no-takeover
  ops:
    - [nemesis, info, kill, null, {fault: 0, phase: start, targets: [n0], takes: [life]}, {time_ms: 500}]
    - [nemesis, info, kill, null, {fault: 0, phase: stop, targets: [n0], evidence: {bit: true}}, {time_ms: 900}]
  trace:
    - [n0, role, {role: leader, term: 1}]
    - [n1, role, {role: leader, term: 2}, {time_ms: 700}]
  trace_change: {1: [n0, role, {role: leader, term: 2}, {time_ms: 1000}]}
- anomaly: standstill         # while the leader is cut off, one request is served, or none for over two seconds
  options: {patience_s: 2, nodes: [n0, n1, n2]}
  ops:
    - - nemesis
      - info
      - partition
      - null
      - {fault: 0, phase: start, targets: [n0], takes: [messages], detail: {groups: [[n0], [n1, n2]]}}
      - {time_ms: 1000}
    - &n1 [1, invoke, read, x, null, {node: n1}]
    - &none1 [1, fail, read, x, null, {error: 11}]
    - &n2 [2, invoke, read, x, null, {node: n2}]
    - [2, ok, read, x, 1, {time_ms: 3100}]
    - *n1
    - *none1
    - *n2
    - [2, fail, read, x, null, {error: 11}]
    - *n1
    - [1, fail, read, x, null, {time_ms: 4200, error: 11}]
    - [nemesis, info, partition, null, {fault: 0, phase: stop, evidence: {bit: true}}, {time_ms: 4400}]
  change: {4: [2, fail, read, x, null, {time_ms: 3100, error: 11}]}
  trace:
    - [n0, role, {role: leader, term: 1}]
    - [n1, role, {role: leader, term: 2}, {time_ms: 2400}]
