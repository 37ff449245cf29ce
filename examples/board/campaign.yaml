# Faults on the board's nodes, its workers and an MCP agent. Run it as root, from the repository's directory.
name: board
baseline: false
defaults:
  system: examples/board/system.py
  checks: examples/board/system.py
  env: process
  time_limit: 16
  rate: 3
matrix:
  options: &strategies
    - {config: {strategy: raft}, eventually_s: 45, settling_s: 3}
    - {config: {strategy: hybrid}, eventually_s: 45, settling_s: 3}
seeds: [1]
runs:
  - name: cut-off  # for longer than a lease, while commands run
    defaults:
      faults:
        - {start_ms: 6000, stop_ms: 14000, family: partition, shape: explicit, target: [worker0, worker1]}
  - name: cut-off-idle  # the agent finishes the tasks that were granted to these workers meanwhile
    defaults:
      rate: 1
      faults:
        - {start_ms: 6000, stop_ms: 16000, family: partition, shape: explicit, target: [worker]}
  - name: dead  # their requests for tasks still wait at the leader
    defaults:
      rate: 2
      faults:
        - {start_ms: 8000, stop_ms: 14000, family: kill, shape: explicit, target: [worker]}
  - name: random
    defaults: {interval: 5}
    matrix:
      options: *strategies
      nemesis:
        - [partition:worker, kill:node]
        - [kill:worker]
        - [partition:agent, pause:node]  # too few messages reach a paused worker to prove the pause
        - [kill:all:node, pause:node]
    seeds: [1, 2]
  - name: delayed  # a partition can deliver a claim after its sender has died
    defaults: {interval: 5, nemesis: [kill:worker, partition:node]}
    matrix:
      options:
        - {config: {strategy: raft, delays: true}, eventually_s: 45, settling_s: 3}
        - {config: {strategy: hybrid, delays: true}, eventually_s: 45, settling_s: 3}
    seeds: [1, 2]
criteria: {invalid: 0, unknown: 0}
