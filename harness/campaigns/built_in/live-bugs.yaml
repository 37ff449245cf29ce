# Planted bugs 1 and 8 on real processes, with faults triggered at the critical moment. The correct build must be valid
# under the same faults. Most runs reproduce their bug.
name: live-bugs
defaults:
  system: raft
  env: process
  nodes: 3
  workload: register
  time_limit: 9
  quiet: 1
  rate: 160
  concurrency: 12n
  options:
    # few writes to a key overlap, so stale values are detectable
    workload: {keys: 8, ops_per_key: 0, cas_percent: 0}
    # leaves time to inject a fault between an election and the new leader's first action, even on a busy machine
    latency: {dist: constant, mean_us: 100_000}
    config: {election_ms_min: 600, election_ms_max: 1200, heartbeat_ms: 100}
seeds: {start: 1, count: 10}
runs:
  - name: forgotten-votes
    expect: invalid
    signs: ["raft-invariants:SingleVote"]
    defaults: &votes
      # A new leader is partitioned and its voters are killed. They elect another leader for the same term, which
      # commits a few entries before all nodes are killed. The two leaders' entries then look the same.
      faults:
        - start_ms: 100
          stop_ms: 2500
          family: partition
          shape: isolated-leader
          target: leader
          trigger: &elected {kind: role, where: {role: leader}, hold_ms: 3500}
        - start_ms: 101
          stop_ms: 2500
          family: kill
          shape: followers
          target: followers
          trigger: {<<: *elected, hold_ms: 200}
        - start_ms: 102
          stop_ms: 6500
          family: kill
          shape: all
          target: all
          trigger: {<<: *elected, nth: 2, delay_ms: 800, hold_ms: 100}
    matrix: {bug: [vote-not-persisted]}
  - name: early-reads
    expect: invalid
    defaults: &reads
      # A leader that can receive but not send commits and acknowledges entries that its successor has but does not know
      # to be committed. Slow disks after the election delay the successor's own first entry.
      faults:
        - &unheard
          start_ms: 1500
          stop_ms: 3000
          family: partition
          shape: one-way
          target: leader
          parameters: {direction: out}
        - &slow
          start_ms: 1600
          stop_ms: 4200
          family: disk
          shape: slow
          target: all
          parameters: {delay_us: 800_000}
          trigger: {<<: *elected, hold_ms: 1000}
        - {<<: *unheard, start_ms: 4700, stop_ms: 6200}
        - {<<: *slow, start_ms: 4800, stop_ms: 7400}
    matrix: {bug: [reads-before-own-commit]}
  - name: votes-kept
    defaults: *votes
    seeds: {count: 1}
    matrix: {}
  - name: reads-in-time
    defaults: *reads
    seeds: {count: 1}
    matrix: {}
criteria: {invalid: 0, unknown: 0, min_ok_fraction: 0.3}
