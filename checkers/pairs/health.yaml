- anomaly: unhealthy
  ops: []
  trace:
    - [n0, started, {}]
    - [n0, health, {healthy: true}]
  trace_change: {1: [n0, health, {healthy: false, why: exited with status 1}]}
