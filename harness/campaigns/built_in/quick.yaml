# A smoke test that takes a few minutes. 102 simulated runs over three fault mixes and two workloads, then four runs on
# real processes.
name: quick
defaults: {system: raft, nodes: 5, rate: 200}
runs:
  - name: simulated
    defaults: {env: sim, time_limit: 10}
    matrix:
      workload: [register, txn-list-append]
      nemesis: [[partition], [kill, pause, power-loss], [link, clock]]
    seeds: {start: 1, count: 17}
  - name: processes
    defaults: {env: process, time_limit: 20, workload: register, interval: 3}
    matrix:
      nemesis: [[partition], [kill, pause]]
    seeds: {start: 1, count: 2}
criteria: {invalid: 0, unknown: 0, min_ok_fraction: 0.3, min_effective: 0.5}
