# With `innodb_flush_log_at_trx_commit=2`, MariaDB syncs its log only once a second, so a power loss takes the latest
# commits with it.
# Environments: process.
name: mariadb-control
baseline: false  # the last group takes its place
clusters: 2
defaults:
  system: examples/mariadb.py
  env: process
  nodes: 1
  workload: g-set
  time_limit: 14
  recovery_s: 3
  rate: 120
  faults:  # several, at uneven intervals, because one may come just after a flush
    - {start_ms: 2000, stop_ms: 2500, family: power-loss, shape: explicit, target: [n0]}
    - {start_ms: 6300, stop_ms: 6800, family: power-loss, shape: explicit, target: [n0]}
    - {start_ms: 10900, stop_ms: 11400, family: power-loss, shape: explicit, target: [n0]}
runs:
  - name: safe
    defaults: {options: {config: {flags: --innodb-flush-log-at-trx-commit=1}}}
  - name: unsafe
    defaults: {options: &unsafe {config: {flags: --innodb-flush-log-at-trx-commit=2}}}
    expect: invalid
    signs: [set-full:lost]
  - name: unsafe-without-faults  # shows that the fault causes the loss
    defaults: {options: *unsafe, faults: [], time_limit: 3}
