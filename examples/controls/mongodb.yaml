# With the write concern `w: 1`, a MongoDB primary that is cut off acknowledges writes, and rolls them back when it rejoins.
# With `w: majority`, it acknowledges none. The partition must outlast an election, which takes 10 s and at times 20.
# Environments: process (as root).
name: mongodb-control
baseline: false  # the last group takes its place
clusters: 2
defaults:
  system: examples/mongodb.py
  env: process
  nodes: 3
  workload: g-set
  time_limit: 30
  recovery_s: 20
  rate: 30
  op_timeout: 3
  faults:
    - {start_ms: 2000, stop_ms: 27000, family: partition, shape: isolated-leader, target: leader}
runs:
  - name: safe
    defaults: {options: {config: {safe: true}}}
  - name: unsafe
    defaults: {options: &unsafe {config: {safe: false}}}
    expect: invalid
    signs: [set-full:lost]
  - name: unsafe-without-faults  # shows that the fault causes the loss
    defaults: {options: *unsafe, faults: [], time_limit: 3}
