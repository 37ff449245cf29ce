# Membership changes, alone and with other faults, in 300 Raft runs and 100 gossip runs. Each seed chooses its own
# settings. About 15 CPU minutes.
name: membership
vary: true
runs:
  - name: raft
    defaults: {system: raft}
    matrix:
      workload: [register, txn-list-append]
      nemesis: [[membership], [membership, kill], [membership, partition], [membership, power-loss, pause], [membership, link, clock]]
    seeds: {start: 1, count: 30}
  - name: gossip
    defaults: {system: gossip}
    matrix:
      workload: [g-set, membership]
      nemesis: [[membership], [membership, kill], [membership, partition], [membership, power-loss, pause], [membership, link, clock]]
    seeds: {start: 1, count: 10}
baseline: false
criteria: {invalid: 0, unknown: 40, min_effective: 0.5}
