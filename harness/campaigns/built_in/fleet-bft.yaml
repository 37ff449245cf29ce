# The board on Tendermint under every Byzantine fault, in simulation, as processes and in containers. One Byzantine
# validator of four must do no harm, and two must.
name: fleet-bft
baseline: false
defaults: {system: fleet-bft, workload: tasks, nodes: 4, time_limit: 5, interval: 1, rate: 30}
runs:
  - name: simulated
    matrix:
      workload: [tasks, lock, register]
      nemesis: &lies
        - ["byzantine:equivocate", "byzantine:withhold", "byzantine:delay"]
        - ["byzantine:replay", "byzantine:corrupt", "byzantine:censor"]
        - ["byzantine:forge", "byzantine:amnesia", "byzantine:twin"]
        - ["byzantine:improvise", kill]
    seeds: {start: 1, count: 3}
  - name: two-liars
    expect: invalid
    defaults: {liars: 2, nemesis: ["byzantine:equivocate"]}
    matrix: {}
    seeds: {start: 1, count: 5}
  - name: real
    defaults: {time_limit: 15, interval: 2}
    matrix: {env: [process, docker], nemesis: *lies}
    seeds: {start: 1, count: 1}
criteria: {invalid: 0, unknown: 0, min_ok_fraction: 0.3, min_effective: 0.5}
