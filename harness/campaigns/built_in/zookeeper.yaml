# ZooKeeper under partitions, kills and pauses. Expected: valid if each read follows a quorum write (harness/systems/README.md
# describes the exception), and invalid with local reads, which may be stale. Needs root (each node gets its own network
# namespace), Java and Debian's zookeeper package.
name: zookeeper
defaults:
  system: zookeeper
  env: process
  nodes: 3
  workload: register
  time_limit: 30
  interval: 6
  quiet: 10  # a node may first time out waiting for followers, and election timeouts last seconds
  rate: 60
  concurrency: 3n
  options: {checker: {min_ok_fraction: 0.05}}
runs:
  - name: ordered
    matrix:
      nemesis: [[partition], [kill], [pause], [partition, kill, pause]]
    seeds: {start: 1, count: 3}
  - name: local
    expect: invalid
    defaults:
      options: {config: {reads: local}, checker: {min_ok_fraction: 0.05}}
      nemesis: ["partition:isolated-node", "partition:isolated-leader"]
    matrix: {}
    seeds: {start: 1, count: 3}
  - name: smoke
    defaults: {time_limit: 14, nemesis: [partition, kill, pause], interval: 7}
    matrix: {}
    seeds: {start: 1, count: 1}
criteria: {invalid: 0, unknown: 0, min_ok_fraction: 0.1, min_effective: 0.5}
