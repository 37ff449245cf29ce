- verdict: unknown            # the leader was killed, nothing else happened, and nobody but itself ever led again
  reason: no-takeover
  ops:
    - [nemesis, info, kill, null, {fault: 0, phase: start, targets: [n0], takes: [life]}, {time_ms: 500}]
    - [nemesis, info, kill, null, {fault: 0, phase: stop, targets: [n0], evidence: {bit: true}}, {time_ms: 900}]
  trace:
    - [n0, role, {role: leader, term: 1}]
    - [n1, role, {role: leader, term: 2}, {time_ms: 700}]
  trace_change: {1: [n0, role, {role: leader, term: 2}, {time_ms: 1000}]}
- anomaly: standstill         # one answer while the leader was cut off from the majority, or none for three seconds
  options: {patience_s: 2}
  ops:
    - &n0 [0, invoke, read, x, null, {node: n0}]
    - &none0 [0, fail, read, x, null, {error: no answer}]
    - &n1 [1, invoke, read, x, null, {node: n1}]
    - &none1 [1, fail, read, x, null, {error: no answer}]
    - &n2 [2, invoke, read, x, null, {node: n2}]
    - [2, ok, read, x, 1]
    - - nemesis
      - info
      - partition
      - null
      - {fault: 0, phase: start, targets: [n0], takes: [messages], detail: {groups: [[n0], [n1, n2]]}}
      - {time_ms: 1000}
    - *n0
    - *none0
    - *n1
    - *none1
    - *n2
    - [2, ok, read, x, 1, {time_ms: 2500}]
    - *n0
    - *none0
    - *n1
    - *none1
    - *n0
    - *none0
    - *n1
    - *none1
    - *n0
    - *none0
    - *n1
    - *none1
    - *n0
    - *none0
    - *n1
    - *none1
    - [nemesis, info, partition, null, {fault: 0, phase: stop, evidence: {bit: true}}, {time_ms: 4400}]
    - *n0
    - [0, ok, read, x, 1]
  change: {12: [2, fail, read, x, null, {time_ms: 2500, error: no answer}]}
  trace:
    - [n0, role, {role: leader, term: 1}]
    - [n1, role, {role: leader, term: 2}, {time_ms: 2400}]
