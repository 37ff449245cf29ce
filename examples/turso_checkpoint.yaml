# Kills Turso as a checkpoint is about to empty the write-ahead log (docs/bugs-found.md).
format: 1
faults:
- {start_ms: 300, stop_ms: 4000, family: maintenance, shape: frequent, target: [n0],
   parameters: {operation: PRAGMA wal_checkpoint(TRUNCATE), pause_ms: 100, workers: 1}}
- {start_ms: 500, stop_ms: 4000, family: step, shape: crash-at, target: [n0],
   parameters: {point: 'truncate data.db-wal', during: service, nth: 1, hold_ms: 0, how: kill, down_ms: 0}}
