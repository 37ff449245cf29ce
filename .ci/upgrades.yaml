# The protocols of the previous release are upgraded to the present ones and rolled back, as real processes under faults.
# Each node runs the whole tree of its version. The nightly step `upgrades` runs a sample of the groups, and
# hunts in simulation for each release and group.
name: upgrades
baseline: false
defaults:
  env: process
  transport: tcp
  nodes: 4
  time_limit: 20
  interval: 4
  rate: 30
matrix:
  # The protocols of 0.9.0 (5ff703be), at the first commit where they import only what the loader still has.
  upgrade_from: ["85a04cf8"]
  nemesis: [["upgrade:rolling", partition], ["upgrade:rollback", kill], ["upgrade:all", power-loss]]
runs:
  - name: raft
    defaults: {system: raft, nodes: 3, options: &raft {config: {log_entries_max: 20, snapshot_piece_bytes: 500}}}
  - {name: fleet, defaults: {system: fleet, workload: tasks, nodes: 3, options: *raft}}
  - {name: bft, defaults: {system: bft, options: &bft {config: {snapshot_heights: 4}}}}
  - {name: fleet-bft, defaults: {system: fleet-bft, workload: tasks, options: *bft}}
  - {name: gossip, defaults: {system: gossip, workload: g-set}}
  - {name: notes, defaults: {system: notes, workload: g-set}}
  - {name: hybrid, defaults: {system: hybrid, workload: notes-tasks-locks}}
seeds: {start: 1, count: 2}
criteria: {invalid: 0, unknown: 0, min_effective: {upgrade: 1.0}}
