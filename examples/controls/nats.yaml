# By default, JetStream syncs a stream only every two minutes, so acknowledged messages are lost if all replicas lose power.
# Environments: process.
name: nats-control
baseline: false  # the last group takes its place
clusters: 2
defaults:
  system: nats
  env: process
  nodes: 3
  workload: g-set
  nemesis: [power-loss:all:1s]
  time_limit: 10
  recovery_s: 10
  rate: 30
runs:
  - name: safe
    defaults: {options: {config: {sync_interval: always}}}
  - name: unsafe
    defaults: {options: &unsafe {config: {sync_interval: 2m}}}
    expect: invalid
    signs: [set-full:lost]
  - name: unsafe-without-faults  # shows that the fault causes the loss
    defaults: {options: *unsafe, nemesis: [], time_limit: 3}
