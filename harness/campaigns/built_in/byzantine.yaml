# The same Byzantine faults against Raft and gossip, which trust their nodes, and Tendermint, which tolerates one
# Byzantine node in four. With two in four, Tendermint forks too; no protocol can tolerate that.
name: byzantine
defaults: {nodes: 4, workload: register, time_limit: 5, rate: 60, nemesis: ["byzantine:equivocate"]}
seeds: {start: 1, count: 5}
runs:
  - name: raft
    expect: invalid
    matrix: {system: [raft]}
  - name: gossip
    expect: invalid
    defaults: {workload: or-set}
    matrix: {system: [gossip]}
  - name: tendermint
    matrix: {system: [bft]}
  - name: tendermint-with-two-liars
    expect: invalid
    defaults: {liars: 2}
    matrix: {system: [bft]}
  - name: tendermint-under-all-lies
    matrix:
      system: [bft]
      nemesis:
        - [byzantine, partition]
        - [byzantine, link]
        - ["byzantine:twin", "byzantine:amnesia", kill]
        - ["byzantine:forge", clock]
criteria: {invalid: 0, unknown: 0, min_ok_fraction: 0.3, min_effective: 0.5}
