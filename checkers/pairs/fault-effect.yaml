- anomaly: did-not-bite
  verdict: unknown
  ops:
    - [nemesis, info, partition, null, {fault: 0, phase: start, targets: [n0]}]
    - [nemesis, info, partition, null, {fault: 0, phase: stop, targets: [n0], evidence: {refused: {"n0>n1": 3}}}]
  change:
    1: [nemesis, info, partition, null, {fault: 0, phase: stop, targets: [n0], evidence: {refused: {"n0>n1": 0}}}]
