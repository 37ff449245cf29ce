# Tests the harness against the planted bugs. The expected checker must catch each bug within 50 seeds, most bugs may not
# appear without faults, and the correct build must pass 1,000 seeds of the same campaign.
name: planted-bugs
defaults:
  system: raft
  nodes: 5
  workload: register
  # each seed picks one of these; a name listed three times is picked three times as often
  nemesis:
    - partition:successive-leaders
    - partition:successive-leaders
    - partition:successive-leaders
    - partition:majority
    - power-loss:all
  swarm: 1
  time_limit: 10
  interval: 1
  rate: 200
  concurrency: 4n
  options:
    # slow disks: a write that is acknowledged too early is often not yet durable
    disk: {min_us: 3000, max_us: 20000, slow_ppm: 0}
    # one entry per message: a lagging follower catches up in steps, and the leader can fail between them
    config: {append_entries_max: 1}
seeds: {start: 1, count: 50}
runs:
  - name: caught
    expect: invalid
    matrix:
      bug:
        - commits-earlier-terms
        - always-truncates
        - index-before-term
        - short-read-quorum
        - reads-before-own-commit
        - no-sessions
        - acknowledges-before-sync
  # two leaders in one term do harm only if clients reach both
  - name: caught-while-parted
    expect: invalid
    defaults: &parted {nemesis: ["power-loss:all", partition], swarm: 2}
    matrix:
      bug: [vote-not-persisted]
  - name: caught-on-bad-disks
    expect: invalid
    defaults: {nemesis: [disk:bit-flip]}
    matrix: &logs
      bug: [no-checksums, rot-as-torn-tail]
  # invariants detect short-read-quorum, acknowledges-before-sync and vote-not-persisted even without faults
  - name: without-faults
    defaults: {nemesis: []}
    matrix:
      bug: [commits-earlier-terms, always-truncates, index-before-term, reads-before-own-commit, no-sessions]
  - name: without-bad-disks
    defaults: {nemesis: []}
    matrix: *logs
  - name: sound
    matrix: {}
    seeds: {start: 1, count: 1000}
  - name: sound-while-parted
    defaults: *parted
    matrix: {}
    seeds: {start: 1, count: 200}
  - name: sound-on-bad-disks
    defaults: {nemesis: [disk, disk:bit-flip]}
    matrix: {}
    seeds: {start: 1, count: 200}
  # the leader dies while a member joins, so the next leader continues the change
  - name: caught-while-members-change
    expect: invalid
    defaults: &changes
      nodes: 3
      spares: 1
      time_limit: 5
      nemesis: []
      swarm: 0
      faults:
        - {start_ms: 1000, stop_ms: 4500, family: membership, shape: replace, target: one}
        - start_ms: 1000
          stop_ms: 2500
          family: kill
          shape: leader
          target: leader
          trigger: {kind: members, where: {learners: [n3]}, delay_ms: 110, hold_ms: 1000}
      options:
        disk: {min_us: 20000, max_us: 60000, slow_ppm: 0}
        config: {heartbeat_ms: 150, election_ms_min: 400, election_ms_max: 800, log_entries_max: 20}
    matrix: {bug: [early-change, members-on-commit, snapshot-without-members]}
  - name: sound-while-members-change
    defaults: *changes
    matrix: {}
    seeds: {start: 1, count: 100}
  # the followers pause just as a member joins, so only the leader and the new member have the clients' writes
  - name: caught-while-a-member-joins
    expect: invalid
    defaults: &joins
      nodes: 3
      spares: 1
      time_limit: 4
      nemesis: []
      swarm: 0
      faults:
        - {start_ms: 500, stop_ms: 2000, family: membership, shape: add, target: all}
        - start_ms: 500
          stop_ms: 1000
          family: pause
          shape: followers
          target: followers
          trigger: {kind: members, where: {learners: [n3]}, nth: 2, delay_ms: 10, hold_ms: 600}
      options:
        disk: {min_us: 1000, max_us: 3000, slow_ppm: 0}
        config: {heartbeat_ms: 200, election_ms_min: 400, election_ms_max: 800}
    matrix: {bug: [counts-learners]}
  - name: sound-while-a-member-joins
    defaults: *joins
    matrix: {}
    seeds: {start: 1, count: 100}
  # one of four nodes is Byzantine and messages are lost: heights take many rounds, and votes of one round affect the
  # next
  - name: caught-among-liars
    expect: invalid
    defaults: &liars
      system: bft
      nodes: 4
      time_limit: 5
      rate: 60
      nemesis: []
      swarm: 0
      faults:
        - {start_ms: 100, stop_ms: 4900, family: link, shape: loss, target: all, parameters: {loss_ppm: 200000}}
        - {start_ms: 100, stop_ms: 2000, family: byzantine, shape: equivocate, target: [n1]}
        - {start_ms: 2100, stop_ms: 2600, family: byzantine, shape: forge, target: [n1], parameters: {share_ppm: 500000}}
        - {start_ms: 2700, stop_ms: 3200, family: byzantine, shape: replay, target: [n1], parameters: {share_ppm: 500000}}
        - {start_ms: 3300, stop_ms: 4900, family: byzantine, shape: withhold, target: [n1], parameters: {share_ppm: 1000000}}
      options:
        config: {propose_ms: 8, vote_ms: 2, growth_ms: 1}
        latency: {dist: exponential, mean_us: 2000, min_us: 200}
    matrix:
      bug:
        - short-quorum
        - lock-ignored
        - stale-unlock
        - hidden-lock
        - votes-counted-twice
        - unchecked-signatures
        - unproved-valid-round
        - accuses-across-rounds
    seeds: {start: 1, count: 200}
  - name: sound-among-liars
    defaults: *liars
    matrix: {}
    seeds: {start: 1, count: 200}
  # honest nodes are down for longer than decisions are retained, and a Byzantine node then offers them its own state
  - name: caught-after-an-absence
    expect: invalid
    defaults: &absences
      system: bft
      nodes: 4
      time_limit: 5
      rate: 100
      nemesis: []
      swarm: 0
      faults:
        - {start_ms: 500, stop_ms: 1500, family: partition, shape: isolated-node, target: [n0]}
        - {start_ms: 1490, stop_ms: 1990, family: byzantine, shape: equivocate, target: [n1]}
        - {start_ms: 2000, stop_ms: 3000, family: partition, shape: isolated-node, target: [n2]}
        - {start_ms: 2990, stop_ms: 3490, family: byzantine, shape: equivocate, target: [n1]}
        - {start_ms: 3500, stop_ms: 4500, family: partition, shape: isolated-node, target: [n3]}
        - {start_ms: 4490, stop_ms: 4990, family: byzantine, shape: equivocate, target: [n1]}
      options:
        config: {snapshot_heights: 4}
    matrix: {bug: [unverified-state]}
  - name: sound-after-an-absence
    defaults: *absences
    matrix: {}
    seeds: {start: 1, count: 100}
criteria: {invalid: 0, unknown: 0, min_ok_fraction: 0.3, min_effective: 0.5}
