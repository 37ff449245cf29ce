# Twenty agents work on more than 300 dependent tasks while the leader of three nodes is killed, partitioned and loses
# power. Agents die, pause and report late. Every task must be completed exactly once.
name: fleet-tasks
baseline: false
defaults:
  system: fleet
  workload: tasks
  nodes: 3
  concurrency: 20
  rate: 400
  options:
    workload: {backlog: 300, after: 1, lease_ms: 200, renewals: 1, fail_percent: 2, release_percent: 2, list_percent: 1, die_percent: 5, freeze_percent: 5, change_percent: 0}
runs:
  - name: simulated
    defaults:
      time_limit: 4.9
      faults:
        - {start_ms: 1000, stop_ms: 1600, family: kill, shape: leader, target: leader}
        - {start_ms: 2400, stop_ms: 3000, family: partition, shape: isolated-leader, target: leader}
        - {start_ms: 3800, stop_ms: 4400, family: power-loss, shape: leader, target: leader}
    seeds: {start: 1, count: 1000}
  - name: processes
    defaults: &real
      env: process
      time_limit: 24
      rate: 200
      faults:
        - {start_ms: 3000, stop_ms: 5000, family: kill, shape: leader, target: leader}
        - {start_ms: 10000, stop_ms: 12000, family: partition, shape: isolated-leader, target: leader}
        - {start_ms: 16000, stop_ms: 18000, family: power-loss, shape: leader, target: leader}
    seeds: {start: 1, count: 16}
  - name: containers
    defaults: {<<: *real, env: docker}
    seeds: {start: 1, count: 4}
criteria: {invalid: 0, unknown: 0}
