# a read of a value that another one had replaced
- anomaly: nonlinearizable
  options: {model: register}
  ops:
    - [0, invoke, write, x, 1]
    - [0, ok, write, x, 1]
    - [0, invoke, write, x, 2]
    - [0, ok, write, x, 2]
    - [1, invoke, read, x, null]
    - [1, ok, read, x, 2]
  change: {5: [1, ok, read, x, 1]}
# two compare-and-sets of one value
- anomaly: nonlinearizable
  options: {model: cas-register}
  ops:
    - [0, invoke, write, x, 1]
    - [0, ok, write, x, 1]
    - [0, invoke, cas, x, [1, 2]]
    - [1, invoke, cas, x, [1, 3]]
    - [0, ok, cas, x, [1, 2]]
    - [1, fail, cas, x, [1, 3]]
  change: {5: [1, ok, cas, x, [1, 3]]}
# a compare-and-set that was refused although it compared equal
- anomaly: nonlinearizable
  options: {model: cas-register-strict}
  ops:
    - [0, invoke, write, x, 1]
    - [0, ok, write, x, 1]
    - [1, invoke, cas, x, [1, 2]]
    - [1, fail, cas, x, [1, 2], {error: [11, no leader]}]
    - [1, invoke, read, x, null]
    - [1, ok, read, x, 1]
  change: {3: [1, fail, cas, x, [1, 2], {error: [22, precondition failed]}]}
