# The planted bugs of the gossip protocol. The expected checker must catch each bug within 100 seeds, most bugs may not
# appear without faults, and the correct build must be valid under the same faults.
name: gossip-bugs
defaults: {system: gossip, nodes: 5, time_limit: 10, interval: 1, rate: 50}
seeds: {start: 1, count: 100}
runs:
  # nodes join and leave; timers run five times as fast as the default, so that failures are detected within the run
  - name: membership
    expect: invalid
    defaults: &membership
      workload: membership
      nemesis: [kill, partition]
      interval: 6
      time_limit: 40
      rate: 5
      options:
        config: &fast
          probe_interval_ms: 200
          probe_timeout_ms: 100
          gossip_interval_ms: 50
          reconnect_interval_ms: 600
          push_pull_interval_ms: 5000
    matrix: {bug: [death-without-incarnation, silent-accusers]}
  - name: pauses
    expect: invalid
    defaults: &pauses
      workload: membership
      nemesis: [pause]
      interval: 6
      time_limit: 40
      rate: 5
      options: {config: *fast}
    matrix: {bug: [refutes-in-vain]}
  # three of ten nodes get 1 % of a CPU; here 0.1 s is ten probe intervals
  - name: slow
    expect: invalid
    defaults: &slow
      workload: membership
      nodes: 10
      time_limit: 3
      rate: 5
      faults: &crawl
        - start_ms: 500
          stop_ms: 2500
          family: resource
          shape: slow-cpu
          target: [n0, n1, n2]
          parameters: {percent: 1}
      options:
        wake: timers-first
        checker: {false_positives_max: 0}
        config: &minute
          probe_interval_ms: 10
          probe_timeout_ms: 5
          gossip_interval_ms: 2
          reconnect_interval_ms: 30
          push_pull_interval_ms: 300
    matrix: {bug: [no-local-health]}
  - name: loss
    expect: invalid
    defaults: &loss
      workload: or-set
      nodes: 10
      rate: 200
      nemesis: [partition, link:loss]
      options: {config: {message_bytes_max: 512}}
    matrix: {bug: [answers-out-of-order]}
  - name: long-partitions
    expect: invalid
    defaults: &split {workload: or-set, nemesis: [partition], interval: 15, time_limit: 30, rate: 20}
    matrix: {bug: [early-collection]}
  - name: doubled
    expect: invalid
    defaults: &doubled {workload: pn-counter, nemesis: ["link:duplication"]}
    matrix: {bug: [counts-twice]}
  - name: skew
    expect: invalid
    defaults: &skew {workload: lww-register, nemesis: [clock]}
    matrix: {bug: [wall-clock]}

  # silent-accusers and refutes-in-vain show when a node leaves and rejoins, and early-collection breaks an invariant
  - name: membership-without-faults
    defaults: &calm
      workload: membership
      rate: 5
      options: {config: *fast}
    matrix: {bug: [death-without-incarnation]}
    seeds: &few {start: 1, count: 10}
  - name: slow-without-faults
    defaults:
      <<: *slow
      faults: []
    matrix: {bug: [no-local-health]}
    seeds: *few
  - name: sets-without-faults
    defaults: {workload: or-set, rate: 200}
    matrix: {bug: [answers-out-of-order]}
    seeds: *few
  - name: counters-without-faults
    defaults: {workload: pn-counter}
    matrix: {bug: [counts-twice]}
    seeds: *few
  - name: registers-without-faults
    defaults: {workload: lww-register}
    matrix: {bug: [wall-clock]}
    seeds: *few

  - {name: sound-membership, defaults: *membership, matrix: {}, seeds: *few}
  - {name: sound-pauses, defaults: *pauses, matrix: {}, seeds: *few}
  - {name: sound-slow, defaults: *slow, matrix: {}, seeds: *few}
  - {name: sound-loss, defaults: *loss, matrix: {}, seeds: *few}
  - {name: sound-long-partitions, defaults: *split, matrix: {}, seeds: *few}
  - {name: sound-doubled, defaults: *doubled, matrix: {}, seeds: *few}
  - {name: sound-skew, defaults: *skew, matrix: {}, seeds: *few}
  # nodes leave, rejoin and restart all at once: acknowledged writes must survive, and removed data must not reappear
  - name: sound-leaving
    defaults: {nemesis: ["kill:leave", power-loss], interval: 3, time_limit: 20}
    matrix: {workload: [g-set, or-set]}
    seeds: *few
  # disks are lost too: replicated data must survive, and removed data must not reappear
  - name: sound-lost-disks
    defaults: {nemesis: ["disk:lost", partition], interval: 3}
    matrix: {workload: [g-set, or-set, lww-register]}
    seeds: *few
criteria: {invalid: 0, unknown: 0, min_ok_fraction: 0.3, min_effective: 0.5}
