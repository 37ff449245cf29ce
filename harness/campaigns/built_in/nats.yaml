# A three-node NATS JetStream stream under power loss. By default it syncs acknowledged messages every two minutes, so
# when all nodes lose power, messages are lost and replicas may diverge permanently. With `sync_interval: always` it is
# valid under the same faults. Needs nats-server and FUSE (harness/systems/README.md).
name: nats
defaults:
  system: nats
  env: process
  nodes: 3
  workload: g-set
  time_limit: 30
  interval: 12
  quiet: 14
  rate: 60
  # electing a stream leader takes four to nine seconds, so the stream is unavailable much of the time
  options: {checker: {min_ok_fraction: 0.05}}
runs:
  - name: as-installed
    expect: invalid
    defaults: {nemesis: ["power-loss:all"]}
    matrix: {}
    seeds: {start: 1, count: 3}
  - name: synced
    defaults: {options: {config: {sync_interval: always}, checker: {min_ok_fraction: 0.05}}}
    matrix:
      nemesis: [["power-loss:all"], [partition], [kill, pause]]
    seeds: {start: 1, count: 3}
criteria: {invalid: 0, unknown: 0, min_effective: 0.5}
