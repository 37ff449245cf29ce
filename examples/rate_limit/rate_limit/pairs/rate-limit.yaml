# For each anomaly: a valid history, and one change that makes it show only that anomaly.
- anomaly: over-limit        # the three takes span 1001 ms, or 999 ms after the change
  ops:
    - [0, invoke, take, null, null, {time_ms: 0}]
    - [0, ok, take, null, null, {time_ms: 10}]
    - [0, invoke, take, null, null, {time_ms: 500}]
    - [0, ok, take, null, null, {time_ms: 510}]
    - [0, invoke, take, null, null, {time_ms: 900}]
    - [0, ok, take, null, null, {time_ms: 1001}]
  change: {5: [0, ok, take, null, null, {time_ms: 999}]}
