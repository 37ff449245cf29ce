# Twenty gossip nodes under five fault types at once, in 1,001 runs. Faults last long enough for nodes to be declared
# dead. Each group has its own seeds. About 10 CPU minutes.
name: gossip-nightly
defaults:
  system: gossip
  nodes: 20
  nemesis: [partition, kill, pause, link, clock]
  interval: 12
  time_limit: 30
  rate: 5
runs:
  - {name: broadcast, defaults: {workload: broadcast}, seeds: {start: 1, count: 143}}
  - {name: g-set, defaults: {workload: g-set}, seeds: {start: 1001, count: 143}}
  - {name: g-counter, defaults: {workload: g-counter}, seeds: {start: 2001, count: 143}}
  - {name: pn-counter, defaults: {workload: pn-counter}, seeds: {start: 3001, count: 143}}
  - {name: or-set, defaults: {workload: or-set}, seeds: {start: 4001, count: 143}}
  - {name: lww-register, defaults: {workload: lww-register}, seeds: {start: 5001, count: 143}}
  - {name: membership, defaults: {workload: membership}, seeds: {start: 6001, count: 143}}
baseline: false
criteria: {invalid: 0, unknown: 0, min_ok_fraction: 0.3, min_effective: 0.5}
