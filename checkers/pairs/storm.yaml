- anomaly: storm
  ops: []
  trace:
    - [n0, started, {}]
    - [n0, role, {role: leader, term: 1}]
  trace_change: {1: [n0, storm, {limit: 30000, sample_ns: 12000000, seen: {n0 sent append_entries to n1: 9000}}]}
