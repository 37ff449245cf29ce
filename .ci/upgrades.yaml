# The protocols of release 0.6.0 are upgraded to the present ones and rolled back, as real processes under faults.
# Each node runs the whole tree of its version. The nightly step `upgrades` runs this.
name: upgrades
baseline: false
defaults:
  upgrade_from: "c998dac2"
  env: process
  transport: tcp
  nodes: 4
  time_limit: 20
  interval: 4
  rate: 30
runs:
  - name: raft
    defaults: {system: raft, nodes: 3, options: &raft {config: {log_entries_max: 20, snapshot_piece_bytes: 500}}}
    matrix: &faults
      nemesis: [["upgrade:rolling", partition], ["upgrade:rollback", kill], ["upgrade:all", power-loss]]
  - {name: fleet, defaults: {system: fleet, workload: tasks, nodes: 3, options: *raft}, matrix: *faults}
  - {name: bft, defaults: {system: bft, options: &bft {config: {snapshot_heights: 4}}}, matrix: *faults}
  - {name: fleet-bft, defaults: {system: fleet-bft, workload: tasks, options: *bft}, matrix: *faults}
  - {name: gossip, defaults: {system: gossip, workload: g-set}, matrix: *faults}
  - {name: notes, defaults: {system: notes, workload: g-set}, matrix: *faults}
  - {name: hybrid, defaults: {system: hybrid, workload: notes-tasks-locks}, matrix: *faults}
seeds: {start: 1, count: 2}
gate: {invalid: 0, unknown: 0, min_effective: {upgrade: 1.0}}
