# A ZooKeeper follower answers reads from its own data, so it returns old values while it is cut off, until it gives up on
# the leader after five ticks. A read that follows a quorum write (`ordered`) gets no answer then. The node n0 has the
# lowest id, so it starts as a follower.
# Environments: process (as root) and docker.
name: zookeeper-control
baseline: false  # the last group takes its place
clusters: 2
defaults:
  system: zookeeper
  env: process
  nodes: 3
  workload: register
  recovery_s: 3
  time_limit: 9
  faults:
    - {start_ms: 2000, stop_ms: 9000, family: partition, shape: explicit, target: [n0]}
  # A local read can be stale for a moment without any fault, so each read comes well after the last write.
  operations:
    - {at_us: 0, client: 0, node: n1, f: write, key: 0, value: 1}
    - {at_us: 1000000, client: 1, node: n0, f: read, key: 0}
    - {at_us: 6000000, client: 0, node: n1, f: write, key: 0, value: 2}
    - {at_us: 7500000, client: 1, node: n0, f: read, key: 0}
    - {at_us: 0, client: 1, node: n0, f: read, key: 0, final: true}
runs:
  - name: safe
    defaults: {options: {config: {reads: ordered, tick_ms: 2000}}}
  - name: unsafe
    defaults: {options: &unsafe {config: {reads: local, tick_ms: 2000}}}
    expect: invalid
    signs: [linearizability:nonlinearizable]
  - name: unsafe-without-faults  # shows that the fault causes the stale read
    defaults: {options: *unsafe, faults: []}
