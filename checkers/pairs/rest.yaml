- anomaly: still-sending       # half a minute after the last request n0 still sends 100 KB a second
  nodes: [n0, n1]
  ops:
    - [0, invoke, write, x, 1, {time_ms: 0}]
    - [0, ok, write, x, 1, {time_ms: 10}]
    - [0, invoke, read, x, null, {time_ms: 40000}]
  trace:
    - [n0, started, {}]
    - [n0, usage, {data_bytes: 900, log_bytes: 70, sent_bytes: 500000}, {time_ms: 30000}]
    - [n0, usage, {data_bytes: 900, log_bytes: 70, sent_bytes: 501000}, {time_ms: 31000}]
  trace_change: {2: [n0, usage, {data_bytes: 900, log_bytes: 70, sent_bytes: 600000}, {time_ms: 31000}]}
- anomaly: still-growing
  nodes: [n0, n1]
  ops:
    - [0, invoke, write, x, 1, {time_ms: 0}]
    - [0, ok, write, x, 1, {time_ms: 10}]
    - [0, invoke, read, x, null, {time_ms: 40000}]
  trace:
    - [n0, started, {}]
    - [n0, usage, {data_bytes: 900, log_bytes: 70000, sent_bytes: 5000}, {time_ms: 10000}]
    - [n0, usage, {data_bytes: 900, log_bytes: 70000, sent_bytes: 9000}, {time_ms: 30000}]
  trace_change: {2: [n0, usage, {data_bytes: 900, log_bytes: 99000, sent_bytes: 9000}, {time_ms: 30000}]}
