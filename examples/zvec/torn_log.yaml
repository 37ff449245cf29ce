# Kills zvec within a record of its write-ahead log, and again later (docs/bugs-found.md).
format: 1
faults:
- {start_ms: 500, stop_ms: 1200, family: step, shape: crash-at, target: [n0],
   parameters: {point: 'write data/#/#.wal', during: service, nth: 3, hold_ms: 0, how: kill, down_ms: 0}}
- {start_ms: 2500, stop_ms: 2700, family: kill, shape: explicit, target: [n0]}
