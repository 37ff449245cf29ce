# The planted bugs of the task board for agents. The expected checker must catch each bug within 100 seeds, and the
# correct build must be valid under the same faults. The workload includes workers that die or report late.
name: fleet-bugs
defaults: {system: fleet, workload: tasks, nodes: 3, time_limit: 5, interval: 1, rate: 100}
seeds: {start: 1, count: 100}
runs:
  - name: late-workers
    expect: invalid
    matrix: {bug: [ignores-tokens, renews-after-expiry]}
  - name: partitions
    expect: invalid
    defaults: &partitions {nemesis: [partition]}
    matrix: {bug: [reads-from-followers, answers-claims-alone]}
  - name: clocks
    expect: invalid
    defaults: &clocks {nemesis: [clock]}
    matrix: {bug: [own-clock]}
  - name: doubled
    expect: invalid
    defaults: &doubled {nemesis: ["link:duplication", "link:loss"]}
    matrix: {bug: [forgets-claims]}
  - name: false-times
    expect: invalid
    defaults: &false-times {system: fleet-bft, nodes: 4, time_limit: 2, rate: 30, nemesis: ["byzantine:improvise"]}
    matrix: {bug: [unchecked-block-time]}
  - name: false-replies
    expect: invalid
    defaults: &false-replies {<<: *false-times, workload: register, nemesis: ["byzantine:replay"]}
    matrix: {bug: [trusts-one-reply]}

  - {name: sound, matrix: {}, seeds: &few {start: 1, count: 10}}
  - {name: sound-partitions, defaults: *partitions, matrix: {}, seeds: *few}
  - {name: sound-clocks, defaults: *clocks, matrix: {}, seeds: *few}
  - {name: sound-doubled, defaults: *doubled, matrix: {}, seeds: *few}
  - {name: sound-false-times, defaults: *false-times, matrix: {}, seeds: *few}
  - {name: sound-false-replies, defaults: *false-replies, matrix: {}, seeds: *few}
criteria: {invalid: 0, unknown: 0, min_ok_fraction: 0.3, min_effective: 0.5}
