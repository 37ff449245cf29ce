# Redis with Sentinel under partitions. Replication is asynchronous, every append is fsynced, and clients use only
# masters. It is valid without faults; partitions alone lose acknowledged writes, and the report lists those writes and
# the masters involved.
name: redis
defaults:
  system: redis
  env: process
  nodes: 3
  time_limit: 30
  quiet: 14  # a partitioned master is demoted to replica about eight seconds after it rejoins
  rate: 80
runs:
  - name: no-faults
    # do not declare a server dead when a busy machine stalls it for a second
    defaults: {nemesis: [], quiet: 1, time_limit: 15, options: {config: {down_after_ms: 10000}}}
    matrix:
      workload: [g-set, register, txn-list-append]
    seeds: {start: 1, count: 2}
  - name: partition
    expect: invalid
    defaults: {nemesis: ["partition:isolated-leader"], interval: 8}
    matrix:
      workload: [g-set, register, txn-list-append]
    seeds: {start: 1, count: 5}
  - name: smoke
    expect: invalid
    defaults: {nemesis: ["partition:isolated-leader"], interval: 8, time_limit: 20, workload: g-set}
    matrix: {}
    seeds: {start: 2, count: 3}
criteria: {invalid: 0, unknown: 0, min_ok_fraction: 0.2}
