# Every workload under every fault type, alone and combined. Takes about an hour.
name: nightly
defaults: {system: raft, nodes: 5, rate: 200}
runs:
  - name: simulated
    defaults: {env: sim, time_limit: 30}
    matrix:
      workload: [register, txn-list-append, g-set, broadcast]
      nemesis:
        - [partition]
        - [kill]
        - [power-loss]
        - [pause]
        - [link]
        - [clock]
        - [disk]
        - [disk, partition]
        - [resource]
        - [partition, kill, power-loss, pause, link, clock]
    seeds: {start: 1, count: 50}
  - name: seven-nodes
    defaults: {env: sim, nodes: 7, time_limit: 60, workload: register}
    matrix:
      nemesis: [[partition, kill], [power-loss, link]]
    seeds: {start: 1, count: 25}
  - name: processes
    defaults: {env: process, time_limit: 60, interval: 3}
    matrix:
      workload: [register, txn-list-append]
      nemesis: [[partition], [kill, pause], [link]]
    seeds: {start: 1, count: 3}
criteria: {invalid: 0, unknown: 0, min_ok_fraction: 0.3, min_effective: 0.5}
