- anomaly: unsettled          # n1 is elected a third time, with no fault in the run
  ops: []
  trace:
    - [n0, role, {role: leader, term: 1}]
    - [n1, role, {role: leader, term: 2}, {time_ms: 3000}]
    - [n0, role, {role: leader, term: 3}, {time_ms: 3500}]
    - [n1, role, {role: follower, term: 4}, {time_ms: 4000}]
  trace_change: {3: [n1, role, {role: leader, term: 4}, {time_ms: 4000}]}
- anomaly: leaderless-terms
  options: {terms_max: 2}
  ops: []
  trace:
    - [n0, role, {role: leader, term: 1}]
    - [n1, role, {role: candidate, term: 2}, {time_ms: 3000}]
    - [n1, role, {role: candidate, term: 3}, {time_ms: 3500}]
    - [n1, role, {role: leader, term: 4}, {time_ms: 4000}]
  trace_change: {3: [n1, role, {role: candidate, term: 4}, {time_ms: 4000}]}
- anomaly: no-leader          # the last leader was killed, and three seconds later there is none
  ops:
    - [0, invoke, read, x, null, {time_ms: 4000}]
  trace:
    - [n0, role, {role: leader, term: 1}]
    - [n0, killed, {}, {time_ms: 900}]
    - [n1, role, {role: leader, term: 2}, {time_ms: 1000}]
  trace_change: {2: [n1, role, {role: candidate, term: 2}, {time_ms: 1000}]}
