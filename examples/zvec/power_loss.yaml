# Cuts the power of zvec once (docs/bugs-found.md).
format: 1
faults:
- {start_ms: 2000, stop_ms: 2300, family: power-loss, shape: all, target: all}
