- anomaly: two-holders
  ops: &locks
    - [0, invoke, acquire, l, null]
    - [0, ok, acquire, l, 1]
    - [1, invoke, acquire, l, null]
    - [0, invoke, release, l, null]
    - [1, ok, acquire, l, 2]
    - [0, ok, release, l, null]
    - [1, invoke, release, l, null]
    - [1, ok, release, l, null]
  change: {5: [0, fail, release, l, null]}
- anomaly: release-without-acquire
  ops:
    - [0, invoke, acquire, l, null]
    - [0, ok, acquire, l, 1]
    - [1, invoke, release, l, null]
    - [1, fail, release, l, null]
  change: {3: [1, ok, release, l, null]}
- anomaly: duplicate-token
  ops: *locks
  change: {4: [1, ok, acquire, l, 1]}
- anomaly: token-not-monotonic
  ops: *locks
  change: {4: [1, ok, acquire, l, 0]}
- anomaly: stale-token-accepted
  options: {leases: true}
  ops:
    - [0, invoke, acquire, l, null]
    - [0, ok, acquire, l, 1]
    - [1, invoke, acquire, l, null]
    - [1, ok, acquire, l, 2]
    - [1, invoke, write, l, {token: 2, value: a}]
    - [1, ok, write, l, {token: 2, value: a}]
    - [0, invoke, write, l, {token: 1, value: b}]
    - [0, fail, write, l, {token: 1, value: b}]
  change: {7: [0, ok, write, l, {token: 1, value: b}]}
