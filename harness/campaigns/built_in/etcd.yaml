# etcd under partitions, kills and pauses. Expected: valid, but invalid with serializable reads, which etcd documents as
# possibly stale. Needs root (each node gets its own network namespace) and etcd on the PATH.
name: etcd
defaults:
  system: etcd
  env: process
  nodes: 3
  time_limit: 30
  interval: 6
  quiet: 4
  rate: 80
  concurrency: 3n
  # three fault types overlap, and two of the three nodes must be up, so the cluster may be unavailable most of the time
  options: {checker: {min_ok_fraction: 0.05}}
runs:
  - name: linearizable
    matrix:
      workload: [register, txn-list-append]
      nemesis: [[partition], [kill], [pause], [partition, kill, pause]]
    seeds: {start: 1, count: 5}
  - name: serializable
    expect: invalid
    defaults:
      options: {config: {serializable: true}, checker: {min_ok_fraction: 0.05}}
      nemesis: ["partition:isolated-node", "partition:isolated-leader"]
    matrix:
      workload: [register, txn-list-append]
    seeds: {start: 1, count: 5}
  - name: smoke
    defaults: {time_limit: 16, nemesis: [partition, kill, pause], interval: 8}
    matrix:
      workload: [register, txn-list-append]
    seeds: {start: 1, count: 1}
criteria: {invalid: 0, unknown: 0, min_ok_fraction: 0.1, min_effective: 0.5}
