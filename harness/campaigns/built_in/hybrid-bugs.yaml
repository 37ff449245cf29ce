# The planted bugs of the hybrid. The expected checker must catch each within 100 seeds, and the correct build must be
# valid under the same faults.
name: hybrid-bugs
defaults:
  system: hybrid
  workload: lock
  nodes: 4
  time_limit: 4
  rate: 40
  options:
    config: {replace_after_ms: 500, healthy_after_ms: 200, probe_interval_ms: 100, probe_timeout_ms: 50,
             gossip_interval_ms: 50, reconnect_interval_ms: 300}
seeds: {start: 1, count: 100}
runs:
  - name: partitions
    expect: invalid
    defaults: &partitions {nemesis: [partition], interval: 2}
    matrix: {bug: [grants-while-cut-off]}
  - name: rumours   # a node that was cut off returns with suspicions of healthy voters
    expect: invalid
    defaults: &rumours
      nodes: 5
      faults: [{start_ms: 1000, stop_ms: 2500, family: partition, shape: explicit, target: [n4]}]
    matrix: {bug: [replaces-suspects]}
  - name: deaths
    expect: invalid
    defaults: &deaths
      faults: [{start_ms: 500, stop_ms: 4000, family: kill, shape: leader, target: leader, permanent: true}]
    matrix: {bug: [promotes-anybody]}
  - name: hung-disks   # one voter is down while another responds to heartbeats but stores nothing
    expect: invalid
    defaults: &hung-disks
      time_limit: 6
      faults:
        - {start_ms: 500, stop_ms: 4000, family: disk, shape: slow, target: [n1], parameters: {delay_us: 3000000}}
        - {start_ms: 1500, stop_ms: 3500, family: kill, shape: explicit, target: [n0]}
    matrix: {bug: [ignores-lag]}

  - {name: sound-partitions, defaults: *partitions, matrix: {}, seeds: &few {start: 1, count: 10}}
  - {name: sound-rumours, defaults: *rumours, matrix: {}, seeds: *few}
  - {name: sound-deaths, defaults: *deaths, matrix: {}, seeds: *few}
  - {name: sound-hung-disks, defaults: *hung-disks, matrix: {}, seeds: *few}
criteria: {invalid: 0, unknown: 0, min_effective: 0.5}
