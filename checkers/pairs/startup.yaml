- anomaly: never-started
  nodes: [n0, n1]
  ops:
    - [0, invoke, read, x, null, {time_ms: 11000}]
  trace:
    - [n0, started, {}]
    - [n0, role, {role: leader, term: 1}]
    - [n1, started, {}, {time_ms: 10900}]
  trace_change: {2: null}
- anomaly: stuck-startup
  ops:
    - [0, invoke, read, x, null, {time_ms: 11000}]
  trace:
    - [n0, started, {}]
    - [n0, role, {role: leader, term: 1}]
    - [n0, killed, {}, {time_ms: 500}]
    - [n0, started, {}, {time_ms: 600}]
    - [n0, role, {role: follower, term: 1}, {time_ms: 700}]
  trace_change: {4: [n0, paused, {}, {time_ms: 700}]}
- anomaly: panic
  ops: []
  trace:
    - [n0, started, {}]
    - [n0, role, {role: leader, term: 1}]
    - [n0, killed, {exit_status: -9}]
    - [n0, started, {}]
  trace_change: {2: [n0, panic, {why: the log is corrupt at byte 17, exit_status: 1}]}
- anomaly: crash
  ops: []
  trace:
    - [n0, started, {}]
    - [n0, role, {role: leader, term: 1}]
    - [n0, killed, {exit_status: 0}]
    - [n0, started, {}]
  trace_change: {2: [n0, killed, {exit_status: -11}]}
- anomaly: exception
  ops: []
  trace:
    - [n0, started, {}]
    - [n0, role, {role: leader, term: 1}]
    - [n0, killed, {}]
    - [n0, started, {}]
    - [n0, role, {role: follower, term: 1}]
  trace_change: {2: [n0, panic, {why: AssertionError, cause: exception}]}
