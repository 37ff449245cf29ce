# Raft, gossip and BFT in Docker under partitions, clock skew, crashes and equivocation. The limits are expected
# failures: one equivocating node breaks Raft and gossip, and two of four fork BFT. Add `--env process` or `--env sim`
# to run without Docker.
name: protocols
# A low rate and a long client timeout leave room for a busy machine.
defaults: {env: docker, nodes: 3, time_limit: 33, interval: 3, rate: 20, op_timeout: 3, quiet: 3}
baseline: false
keep: all
table:
  Partitions: partition
  Clock skew: clock
  Crashes: kill
runs:
  # These variants wait for no event, such as an election, so every seed injects them. The last outlasts the time that
  # each system gets to recover, so it checks that the other nodes keep serving.
  - name: raft
    defaults:
      system: raft
      nemesis: &faults ["partition:majority", "partition:one-way", "clock:jump", "clock:drift", "kill:leader", "kill:one:12s"]
  - name: gossip
    defaults: {system: gossip, workload: lww-register, nemesis: *faults}
  - name: bft
    defaults: {system: bft, nodes: 4, nemesis: *faults}

  # Equivocation is the only fault of each run below, so it is the cause of any failure. Replicas must diverge: a
  # false response to a client is not enough.
  - name: raft-equivocation
    table: &one {One node equivocates: "byzantine:equivocate"}
    expect: invalid
    signs: ["linearizability:nonlinearizable", "state-divergence:state-divergence"]
    defaults:
      system: raft
      time_limit: 8
      faults: [{start_ms: 2000, stop_ms: 8000, family: byzantine, shape: equivocate, target: leader}]
  - name: gossip-equivocation
    table: *one
    expect: invalid
    signs: ["convergence:divergence"]
    defaults:
      system: gossip
      workload: lww-register
      time_limit: 8
      # With many keys, some false values are never overwritten.
      rate: 60
      options: {workload: {keys: 100, read_percent: 10}}
      faults: [&equivocation {start_ms: 1000, stop_ms: 8000, family: byzantine, shape: equivocate, target: one}]
  - name: bft-equivocation
    table: *one
    defaults: {system: bft, nodes: 4, time_limit: 8, faults: [*equivocation]}
  - name: bft-beyond-f
    table: {Two nodes equivocate: "byzantine:equivocate"}
    expect: invalid
    signs: ["bft-agreement:fork"]
    defaults: {system: bft, nodes: 4, time_limit: 8, faults: [{<<: *equivocation, target: [n1, n2]}]}
criteria: {invalid: 0, unknown: 0, identify_byzantine: true}
