# Tendermint with as many Byzantine nodes as it tolerates, under network, clock, process and disk faults. The nodes
# collude and use every kind of Byzantine behaviour. 2,000 runs, about 30 CPU minutes.
name: byzantine-nightly
defaults: {system: bft, workload: register, time_limit: 2, interval: 0.5, quiet: 1.5, rate: 30}
matrix:
  nodes: [4, 5, 6, 7]
  nemesis:
    - [byzantine, "byzantine:forge", "byzantine:amnesia", "byzantine:twin", partition]
    - [byzantine, "byzantine:forge", "byzantine:amnesia", "byzantine:twin", "link:loss"]
    - [byzantine, "byzantine:forge", "byzantine:amnesia", "byzantine:twin", clock]
    - [byzantine, "byzantine:forge", "byzantine:amnesia", "byzantine:twin", kill]
    - [byzantine, "byzantine:forge", "byzantine:amnesia", "byzantine:twin", power-loss]
seeds: {start: 1, count: 100}
baseline: false
# a run is unknown if no compare-and-set succeeded, or if every Byzantine fault hit a node that was down
criteria: {invalid: 0, unknown: 40, min_ok_fraction: 0.3, min_effective: 0.5}
