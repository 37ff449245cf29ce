# etcd and Redis under power loss, which discards data that was not fsynced. etcd, and Redis with appendfsync always,
# sync before they acknowledge and are valid. With everysec or no, Redis loses acknowledged writes when all nodes lose
# power. Needs FUSE (docs/systems.md, "Power losses").
name: power-loss
defaults:
  env: process
  nodes: 3
  time_limit: 30
  rate: 80
  # most variants take down a majority, and two of the three nodes must be up, so the cluster is often unavailable
  options: {checker: {min_ok_fraction: 0.05}}
runs:
  - name: etcd
    defaults: {system: etcd, nemesis: [power-loss], interval: 6, quiet: 6, concurrency: 3n}
    matrix:
      workload: [register, txn-list-append]
    seeds: {start: 1, count: 3}
  - name: redis-synced
    defaults:
      system: redis
      workload: g-set
      nemesis: ["power-loss:all"]
      interval: 8
      quiet: 14
      options: {config: {appendfsync: always}}
    matrix: {}
    seeds: {start: 1, count: 3}
  - name: redis-everysec
    expect: invalid
    defaults:
      system: redis
      workload: g-set
      nemesis: ["power-loss:all"]
      interval: 8
      quiet: 14
      options: {config: {appendfsync: everysec}}
    matrix: {}
    seeds: {start: 1, count: 3}
  - name: redis-never
    expect: invalid
    defaults:
      system: redis
      workload: g-set
      nemesis: ["power-loss:all"]
      interval: 8
      quiet: 14
      options: {config: {appendfsync: "no"}}
    matrix: {}
    seeds: {start: 1, count: 3}
criteria: {invalid: 0, unknown: 0, min_effective: 0.5}
