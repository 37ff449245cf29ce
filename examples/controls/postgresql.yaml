# With `synchronous_commit=off`, PostgreSQL acknowledges a commit before it has written it, so a crash of the server loses
# the latest commits.
# Environments: process.
name: postgresql-control
baseline: false  # the last group takes its place
clusters: 2
defaults:
  system: examples/postgresql.py
  env: process
  nodes: 1
  workload: g-set
  time_limit: 14
  recovery_s: 3
  rate: 120
  faults:  # several, at uneven intervals, because one may come just after a flush
    - {start_ms: 2000, stop_ms: 2500, family: kill, shape: explicit, target: [n0]}
    - {start_ms: 6300, stop_ms: 6800, family: kill, shape: explicit, target: [n0]}
    - {start_ms: 10900, stop_ms: 11400, family: kill, shape: explicit, target: [n0]}
runs:
  - name: safe
    defaults: {options: {config: {flags: -c synchronous_commit=on}}}
  - name: unsafe
    defaults: {options: &unsafe {config: {flags: -c synchronous_commit=off}}}
    expect: invalid
    signs: [set-full:lost]
  - name: unsafe-without-faults  # shows that the fault causes the loss
    defaults: {options: *unsafe, faults: [], time_limit: 3}
