- anomaly: invariant-violated
  ops: []
  trace:
    - [n0, started, {}]
    - [n0, role, {role: leader, term: 1}]
    - [n0, invariants, {steps: 2}]
  trace_change: {1: [n0, invariant, {name: one_leader, why: n0 and n1 both lead}]}
