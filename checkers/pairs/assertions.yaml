- anomaly: NAME-failed
  ops:
    - [0, invoke, order, null, 0]
    - [0, ok, order, null, 0]
    - [nemesis, info, check, null, {kind: eventually, name: NAME, outcome: passed, passes: 5}]
  twin: {2: [nemesis, info, check, null, {kind: eventually, name: NAME, outcome: failed, failure: {message: charged twice}}]}
- verdict: unknown
  why: never completed
  ops:
    - [nemesis, info, check, null, {kind: always, name: balanced, outcome: passed, passes: 1}]
  twin: {0: [nemesis, info, check, null, {kind: always, name: balanced, outcome: unknown, why: never completed}]}
