# With `appendfsync everysec`, Redis syncs its log only once a second, so a power loss takes the latest writes with it.
# There is one node, because a failover can lose writes with any setting.
# Environments: process and vm.
name: redis-control
baseline: false  # the last group takes its place
clusters: 2
defaults:
  system: redis
  env: process
  nodes: 1
  workload: g-set
  time_limit: 9
  recovery_s: 2
  rate: 120
  faults:  # several, at uneven intervals, because one may come just after a sync
    - {start_ms: 1500, stop_ms: 2000, family: power-loss, shape: explicit, target: [n0]}
    - {start_ms: 4200, stop_ms: 4700, family: power-loss, shape: explicit, target: [n0]}
    - {start_ms: 6800, stop_ms: 7300, family: power-loss, shape: explicit, target: [n0]}
runs:
  - name: safe
    defaults: {options: {config: {appendfsync: always}}}
  - name: unsafe
    defaults: {options: &unsafe {config: {appendfsync: everysec}}}
    expect: invalid
    signs: [set-full:lost]
  - name: unsafe-without-faults  # shows that the fault causes the loss
    defaults: {options: *unsafe, faults: [], time_limit: 3}
