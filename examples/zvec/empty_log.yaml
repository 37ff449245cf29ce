# Kills zvec between creating a write-ahead log and writing its header (docs/bugs-found.md).
format: 1
faults:
- {start_ms: 500, stop_ms: 2000, family: step, shape: crash-at, target: [n0],
   parameters: {point: 'truncate data/#/#.wal', during: service, nth: 1, hold_ms: 0, how: kill, down_ms: 0}}
