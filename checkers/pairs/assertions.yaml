- anomaly: NAME-failed
  ops:
    - [0, invoke, order, null, 0]
    - [0, ok, order, null, 0]
    - [nemesis, info, check, null, {kind: eventually, name: NAME, outcome: passed, passes: 5}]
  change: {2: [nemesis, info, check, null, {kind: eventually, name: NAME, outcome: failed, failure: {message: charged twice}}]}
- anomaly: NAME-violated
  ops:
    - [nemesis, info, check, null, {kind: eventually, name: NAME, outcome: passed, passes: 5}]
  change: {0: [nemesis, info, check, null, {kind: eventually, name: NAME, outcome: failed, failure: {is_final: true}}]}
- anomaly: partial-outage
  ops:
    - [0, invoke, order, null, 0]
    - [0, ok, order, null, 0]
    - [nemesis, info, check, null, {kind: driver, name: order, outcome: passed, waited_s: 1}]
  change: {2: [nemesis, info, check, null, {kind: driver, name: order, outcome: partial, why: did not recover}]}
- verdict: unknown
  why: never completed
  ops:
    - [nemesis, info, check, null, {kind: always, name: balanced, outcome: passed, passes: 1}]
  change: {0: [nemesis, info, check, null, {kind: always, name: balanced, outcome: unknown, why: never completed}]}
