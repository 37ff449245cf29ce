- verdict: unknown
  reason: never-ok
  ops:
    - [0, invoke, write, x, 1]
    - [0, ok, write, x, 1]
  change: {1: [0, info, write, x, 1]}
- verdict: unknown
  reason: too-few-responses
  options: {min_ok_fraction: 0.6}
  ops:
    - [0, invoke, write, x, 1]
    - [0, ok, write, x, 1]
    - [0, invoke, write, x, 2]
    - [0, ok, write, x, 2]
  change: {3: [0, info, write, x, 2]}
