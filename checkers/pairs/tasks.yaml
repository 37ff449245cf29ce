- anomaly: claimed-too-early
  ops:
    - [0, invoke, add, a, {}]
    - [0, ok, add, a, {}]
    - [0, invoke, add, b, {after: [a]}]
    - [0, ok, add, b, {after: [a]}]
    - [1, invoke, claim, null, {holder: w1, lease_ms: 500}]
    - [1, ok, claim, null, {name: a, token: 1}]
    - [1, invoke, done, a, {token: 1}]
    - [2, invoke, claim, null, {holder: w2, lease_ms: 500}]
    - [2, ok, claim, null, {name: b, token: 2}]
    - [1, info, done, a, {token: 1}]
  change: {9: [1, fail, done, a, {token: 1}]}
- anomaly: two-holders
  ops: &late
    - [0, invoke, add, a, {}]
    - [0, ok, add, a, {}]
    - [1, invoke, claim, null, {holder: w1, lease_ms: 500}]
    - [1, ok, claim, null, {name: a, token: 1}]
    - [2, invoke, claim, null, {holder: w2, lease_ms: 500}, {time_ms: 460}]
    - [2, ok, claim, null, {name: a, token: 2}, {time_ms: 560}]
    - [1, invoke, done, a, {token: 1}]
    - [1, fail, done, a, {token: 1}]
  change: {5: [2, ok, claim, null, {name: a, token: 2}, {time_ms: 440}]}
- anomaly: token-not-monotonic
  ops:
    - [0, invoke, add, a, {}]
    - [0, ok, add, a, {}]
    - [1, invoke, claim, null, {holder: w1, lease_ms: 500}]
    - [1, ok, claim, null, {name: a, token: 2}]
    - [1, invoke, release, a, {token: 2}]
    - [1, ok, release, a, {token: 2}]
    - [2, invoke, claim, null, {holder: w2, lease_ms: 500}]
    - [2, ok, claim, null, {name: a, token: 3}]
  change: {7: [2, ok, claim, null, {name: a, token: 1}]}
- anomaly: stale-token-accepted
  ops: *late
  change: {7: [1, ok, done, a, {token: 1}]}
- anomaly: stale-token-accepted
  ops:
    - [0, invoke, add, a, {}]
    - [0, ok, add, a, {}]
    - [1, invoke, claim, null, {holder: w1, lease_ms: 500}]
    - [1, ok, claim, null, {name: a, token: 1}]
    - [2, invoke, tasks, null, {state: claimed}, {time_ms: 600}]
    - [2, ok, tasks, null, []]
    - [1, invoke, renew, a, {token: 1, lease_ms: 500}]
    - [1, fail, renew, a, {token: 1, lease_ms: 500}]
  change: {7: [1, ok, renew, a, {token: 1, lease_ms: 500}]}
- anomaly: finished-twice
  ops: &finished
    - [0, invoke, add, a, {}]
    - [0, ok, add, a, {}]
    - [1, invoke, claim, null, {holder: w1, lease_ms: 500}]
    - [1, ok, claim, null, {name: a, token: 1}]
    - [1, invoke, done, a, {token: 1}]
    - [1, ok, done, a, {token: 1}]
    - [1, invoke, done, a, {token: 1, result: another}]
    - [1, fail, done, a, {token: 1, result: another}]
    - [2, invoke, claim, null, {holder: w2, lease_ms: 500}]
    - [2, ok, claim, null, null]
    - [2, invoke, tasks, null, null]
    - [2, ok, tasks, null, [{name: a, state: done}]]
  change: {7: [1, ok, done, a, {token: 1, result: another}]}
- anomaly: reopened
  ops: *finished
  change: {9: [2, ok, claim, null, {name: a, token: 2}]}
- anomaly: reopened
  ops: *finished
  change: {11: [2, ok, tasks, null, [{name: a, state: ready}]]}
- anomaly: lost-task
  ops: *finished
  change: {11: [2, ok, tasks, null, []]}
- anomaly: held-by-nobody
  ops:
    - [0, invoke, add, a, {}]
    - [0, ok, add, a, {}]
    - [0, invoke, add, b, {}]
    - [0, ok, add, b, {}]
    - [1, invoke, claim, null, {holder: w1, lease_ms: 500}]
    - [1, ok, claim, null, {name: a, token: 1}]
    - [1, invoke, claim, null, {holder: w1, lease_ms: 500}]
    - [1, info, claim, null, {holder: w1, lease_ms: 500}]
    - [2, invoke, tasks, null, {state: claimed}]
    - [2, ok, tasks, null, [{name: a, state: claimed, holder: w1, token: 1}, {name: b, state: claimed, holder: w1, token: 2}]]
  change: {7: [1, ok, claim, null, null]}
- anomaly: withheld
  options: {settle_s: 1}
  ops:
    - [0, invoke, add, a, {}]
    - [0, ok, add, a, {}]
    - [1, invoke, claim, null, {holder: w1, lease_ms: 500}]
    - [1, ok, claim, null, {name: a, token: 1}]
    - [2, invoke, claim, null, {holder: w2, lease_ms: 500}, {time_ms: 1500}]
    - [2, ok, claim, null, null]
  change: {4: [2, invoke, claim, null, {holder: w2, lease_ms: 500}, {time_ms: 1600}]}
- anomaly: claimed-too-early
  ops:
    - [0, invoke, create, null, {tasks: [{name: a}, {name: b}]}]
    - [0, ok, create, null, null]
    - [0, invoke, edit, b, {after: [a]}]
    - [0, ok, edit, b, null]
    - [0, invoke, edit, b, {not_after: [a]}]
    - [0, info, edit, b, null]
    - [1, invoke, claim, null, {holder: w1, lease_ms: 500}]
    - [1, ok, claim, null, {name: b, token: 1}]
  change: {5: [0, fail, edit, b, null]}
- anomaly: cycle-accepted
  ops:
    - [0, invoke, create, null, {tasks: [{name: a}, {name: b, after: [a]}, {name: c}]}]
    - [0, ok, create, null, null]
    - [1, invoke, claim, null, {holder: w1, lease_ms: 500}]
    - [1, ok, claim, null, {name: c, token: 1}]
    - [0, invoke, edit, b, {not_after: [a]}]
    - [0, info, edit, b, null]
    - [1, invoke, edit, a, {after: [b]}]
    - [1, ok, edit, a, null]
  change: {5: [0, fail, edit, b, null]}
- anomaly: claimed-too-early
  ops:
    - [0, invoke, add, a, {}]
    - [0, ok, add, a, {}]
    - [1, invoke, claim, null, {holder: w1, lease_ms: 500}]
    - [1, ok, claim, null, {name: a, token: 1}]
    - [2, invoke, claim, null, {holder: w2, lease_ms: 500}]
    - [1, invoke, postpone, a, {token: 1, tasks: [{name: b}]}]
    - [1, ok, postpone, a, null]
    - [2, ok, claim, null, {name: b, token: 2}]
  change: {7: [2, ok, claim, null, {name: a, token: 2}]}
- anomaly: cancel-ignored
  ops:
    - [0, invoke, add, a, {}]
    - [0, ok, add, a, {}]
    - [1, invoke, claim, null, {holder: w1, lease_ms: 500}]
    - [1, ok, claim, null, {name: a, token: 1}]
    - [0, invoke, cancel, a, {}]
    - [0, ok, cancel, a, {}]
    - [1, invoke, done, a, {token: 1}]
    - [1, fail, done, a, {token: 1}]
  change: {7: [1, ok, done, a, {token: 1}]}
- anomaly: cancel-ignored
  ops:
    - [0, invoke, add, a, {}]
    - [0, ok, add, a, {}]
    - [1, invoke, claim, null, {holder: w1, lease_ms: 500}]
    - [1, ok, claim, null, {name: a, token: 1}]
    - [0, invoke, cancel, a, {}]
    - [0, ok, cancel, a, {}]
    - [2, invoke, tasks, null, null]
    - [2, ok, tasks, null, [{name: a, state: cancelled}]]
  change: {7: [2, ok, tasks, null, [{name: a, state: ready}]]}
- anomaly: cancel-ignored
  ops:
    - [0, invoke, add, a, {}]
    - [0, ok, add, a, {}]
    - [1, invoke, claim, null, {holder: w1, lease_ms: 500}]
    - [1, ok, claim, null, {name: a, token: 1}]
    - [0, invoke, cancel, a, {}]
    - [1, invoke, done, a, {token: 1}]
    - [1, ok, done, a, {token: 1}]
    - [0, fail, cancel, a, {}]
  change: {7: [0, ok, cancel, a, {}]}
- anomaly: cancel-ignored
  ops:
    - [0, invoke, create, null, {tasks: [{name: a}, {name: b, after: [a]}]}]
    - [0, ok, create, null, null]
    - [0, invoke, cancel, a, {dependents: true}]
    - [0, ok, cancel, a, {cancelled: [a, b]}]
    - [0, invoke, edit, b, {not_after: [a], retry: true}]
    - [0, info, edit, b, null]
    - [1, invoke, claim, null, {holder: w1, lease_ms: 500}]
    - [1, ok, claim, null, {name: b, token: 1}]
  change: {4: [0, invoke, edit, b, {not_after: [a]}]}
- anomaly: half-added
  ops:
    - [0, invoke, create, null, {tasks: [{name: a}, {name: b}]}]
    - [0, info, create, null, null]
    - [1, invoke, claim, null, {holder: w1, lease_ms: 500}]
    - [1, ok, claim, null, {name: a, token: 1}]
    - [2, invoke, tasks, null, null]
    - [2, ok, tasks, null, [{name: a, state: claimed, holder: w1, token: 1}, {name: b, state: ready}]]
  change: {5: [2, ok, tasks, null, [{name: a, state: claimed, holder: w1, token: 1}]]}
- anomaly: lost-task
  ops: &purged
    - [0, invoke, create, null, {tasks: [{name: a}, {name: b}]}]
    - [0, ok, create, null, null]
    - [1, invoke, claim, null, {holder: w1, lease_ms: 500}]
    - [1, ok, claim, null, {name: a, token: 1}]
    - [1, invoke, done, a, {token: 1}]
    - [1, ok, done, a, {token: 1}]
    - [0, invoke, purge, null, {}]
    - [0, ok, purge, null, {purged: [a]}]
    - [2, invoke, tasks, null, null]
    - [2, ok, tasks, null, [{name: b, state: ready}]]
  change: {7: [0, ok, purge, null, {purged: [a, b]}]}
- anomaly: lost-task
  ops: *purged
  change: {7: [0, ok, purge, null, {purged: []}]}
- anomaly: retried-too-soon
  ops:
    - [0, invoke, create, null, {tasks: [{name: a, backoff_ms: 200}]}]
    - [0, ok, create, null, null]
    - [1, invoke, claim, null, {holder: w1, lease_ms: 500}]
    - [1, ok, claim, null, {name: a, token: 1}]
    - [1, invoke, fail, a, {token: 1}, {time_ms: 100}]
    - [1, ok, fail, a, {token: 1}]
    - [2, invoke, claim, null, {holder: w2, lease_ms: 500}]
    - [2, ok, claim, null, {name: a, token: 2}, {time_ms: 290}]
  change: {7: [2, ok, claim, null, {name: a, token: 2}, {time_ms: 270}]}
- anomaly: two-holders
  ops:
    - [0, invoke, create, null, {tasks: [{name: a, timeout_ms: 100}]}]
    - [0, ok, create, null, null]
    - [1, invoke, claim, null, {holder: w1, lease_ms: 500}]
    - [1, ok, claim, null, {name: a, token: 1}]
    - [2, invoke, claim, null, {holder: w2, lease_ms: 500}]
    - [2, ok, claim, null, {name: a, token: 2}, {time_ms: 120}]
  change: {5: [2, ok, claim, null, {name: a, token: 2}, {time_ms: 60}]}
- anomaly: phantom-task
  ops:
    - [0, invoke, add, a, {after: []}]
    - [0, ok, add, a, {after: []}]
    - [1, invoke, claim, null, {holder: w, lease_ms: 1000}]
    - [1, ok, claim, null, {name: a, token: 1}]
  change: {3: [1, ok, claim, null, {name: b, token: 1}]}
