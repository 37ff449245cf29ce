- anomaly: left-behind        # n2 stands at 54 for 10 s, while n0 is at 906; a step within that time is enough
  ops:
    - [nemesis, info, partition, null, {fault: 0, phase: start, targets: [n2]}, {time_ms: 1000}]
    - [nemesis, info, partition, null, {fault: 0, phase: stop, targets: [n2]}, {time_ms: 5000}]
    - [0, invoke, read, x, null, {time_ms: 15000}]
  trace:
    - [n0, started, {}]
    - [n2, started, {}]
    - [n2, apply, {index: 54, state: a}, {time_ms: 900}]
    - [n0, apply, {index: 906, state: b}, {time_ms: 4000}]
    - [n2, apply, {index: 55, state: c}, {time_ms: 5001}]
  trace_change: {4: null}
- anomaly: never-ready        # n1 may be unready for three allowances
  options: {allowance_s: 1, settle_s: 1}
  ops:
    - [0, invoke, read, x, null, {time_ms: 4000}]
  trace:
    - [n1, started, {}]
    - [n1, ready, {ready: false}, {time_ms: 500}]
    - [n1, ready, {ready: true}, {time_ms: 3400}]
  trace_change: {2: [n1, ready, {ready: true}, {time_ms: 3600}]}
