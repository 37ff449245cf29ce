# An etcd node answers serializable reads from its own data, so it returns old values while it is cut off. It answers no
# linearizable read then.
# Environments: process (as root), docker and vm.
name: etcd-control
baseline: false  # the last group takes its place
clusters: 2
defaults:
  system: etcd
  env: process
  nodes: 3
  workload: register
  recovery_s: 3
  time_limit: 9
  faults:
    - {start_ms: 2000, stop_ms: 9000, family: partition, shape: explicit, target: [n0]}
  # A serializable read can be stale for a moment without any fault, so each read comes well after the last write.
  operations:
    - {at_us: 0, client: 0, node: n1, f: write, key: 0, value: 1}
    - {at_us: 1000000, client: 1, node: n0, f: read, key: 0}
    - {at_us: 6000000, client: 0, node: n1, f: write, key: 0, value: 2}
    - {at_us: 7500000, client: 1, node: n0, f: read, key: 0}
    - {at_us: 0, client: 1, node: n0, f: read, key: 0, final: true}
runs:
  - name: safe
    defaults: {options: {config: {serializable: false}}}
  - name: unsafe
    defaults: {options: &unsafe {config: {serializable: true}}}
    expect: invalid
    signs: [linearizability:nonlinearizable]
  - name: unsafe-without-faults  # shows that the fault causes the stale read
    defaults: {options: *unsafe, faults: []}
