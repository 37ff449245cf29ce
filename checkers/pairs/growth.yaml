- anomaly: unbounded-log       # a snapshot is due every 10 entries, and there is none after 100
  options: {snapshot_entries: 10}
  ops: []
  trace:
    - [n0, started, {}]
    - [n0, usage, {data_bytes: 900, log_bytes: 70, snapshots: 0}, {time_ms: 10}]
    - [n0, apply, {index: 100}, {time_ms: 900}]
    - [n0, usage, {data_bytes: 9000, log_bytes: 9000, snapshots: 0}, {time_ms: 1000}]
    - [n0, usage, {data_bytes: 9000, log_bytes: 9000, snapshots: 1}, {time_ms: 2000}]
  trace_change: {4: [n0, usage, {data_bytes: 9000, log_bytes: 9000, snapshots: 0}, {time_ms: 2000}]}
- anomaly: unbounded-memory    # the snapshots stay small, and memory does not
  options: {cache_bytes: 64000}
  ops: []
  trace:
    - [n0, started, {}]
    - [n0, usage, {data_bytes: 100000, log_bytes: 900, snapshots: 1}, {time_ms: 1000}]
    - [n0, usage, {data_bytes: 200000, log_bytes: 900, snapshots: 2}, {time_ms: 2000}]
    - [n0, usage, {data_bytes: 300000, log_bytes: 900, snapshots: 3}, {time_ms: 3000}]
    - [n0, usage, {data_bytes: 400000, log_bytes: 900, snapshots: 4}, {time_ms: 4000}]
    - [n0, usage, {data_bytes: 500000, log_bytes: 900, snapshots: 5}, {time_ms: 5000}]
    - [n0, usage, {data_bytes: 600000, log_bytes: 900, snapshots: 6}, {time_ms: 6000}]
    - [n0, usage, {data_bytes: 700000, log_bytes: 90000, snapshots: 7}, {time_ms: 7000}]
  trace_change: {7: [n0, usage, {data_bytes: 700000, log_bytes: 900, snapshots: 7}, {time_ms: 7000}]}
