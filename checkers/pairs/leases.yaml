- anomaly: two-holders        # the first lease is held for certain until 1000 ms after it was asked for
  ops:
    - [0, invoke, grant, x, {ttl_ms: 1000}, {time_ms: 0}]
    - [0, ok, grant, x, {lease: a}, {time_ms: 10}]
    - [1, invoke, grant, x, {ttl_ms: 1000}, {time_ms: 500}]
    - [1, ok, grant, x, {lease: b}, {time_ms: 1001}]
  change: {3: [1, ok, grant, x, {lease: b}, {time_ms: 999}]}
- anomaly: use-after-expiry   # granted at 10 ms at the latest, so over at 1010 ms
  ops:
    - [0, invoke, grant, x, {ttl_ms: 1000}, {time_ms: 0}]
    - [0, ok, grant, x, {lease: a}, {time_ms: 10}]
    - [0, invoke, write, x, {lease: a}, {time_ms: 1010}]
    - [0, ok, write, x, null, {time_ms: 1020}]
  change: {2: [0, invoke, write, x, {lease: a}, {time_ms: 1011}]}
- anomaly: renewed-after-expiry
  ops:
    - [0, invoke, grant, x, {ttl_ms: 1000}, {time_ms: 0}]
    - [0, ok, grant, x, {lease: a}, {time_ms: 10}]
    - [0, invoke, renew, x, {lease: a}, {time_ms: 1500}]
    - [0, fail, renew, x, null, {time_ms: 1510}]
  change: {3: [0, ok, renew, x, null, {time_ms: 1510}]}
- anomaly: outlived-lease
  ops:
    - [0, invoke, grant, x, {ttl_ms: 1000}, {time_ms: 0}]
    - [0, ok, grant, x, {lease: a}, {time_ms: 10}]
    - [0, invoke, put, x, {lease: a, value: 7}]
    - [0, ok, put, x, null]
    - [1, invoke, read, x, null, {time_ms: 1500}]
    - [1, ok, read, x, null]
  change: {5: [1, ok, read, x, 7]}
- anomaly: expired-early
  ops:
    - [0, invoke, grant, x, {ttl_ms: 1000}, {time_ms: 0}]
    - [0, ok, grant, x, {lease: a}, {time_ms: 10}]
    - [0, invoke, put, x, {lease: a, value: 7}]
    - [0, ok, put, x, null]
    - [1, invoke, read, x, null, {time_ms: 500}]
    - [1, ok, read, x, 7]
  change: {5: [1, ok, read, x, null]}
