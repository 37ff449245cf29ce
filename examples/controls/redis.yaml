# With `appendfsync everysec`, Redis syncs its log only once a second, so a power loss takes the latest writes with it.
# There is one node, because a failover can lose writes with any setting.
# Environments: process.
name: redis-control
baseline: false  # the last group takes its place
defaults:
  system: redis
  env: process
  nodes: 1
  workload: g-set
  nemesis: [power-loss:all:1s]
  time_limit: 8
  recovery_s: 2
  rate: 60
runs:
  - name: safe
    defaults: {options: {config: {appendfsync: always}}}
  - name: unsafe
    defaults: {options: &unsafe {config: {appendfsync: everysec}}}
    expect: invalid
    signs: [set-full:lost]
  - name: unsafe-without-faults  # shows that the fault causes the loss
    defaults: {options: *unsafe, nemesis: [], time_limit: 3}
