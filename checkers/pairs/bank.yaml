- anomaly: unknown-account
  options: {accounts: [a, b], total: 10}
  ops: &reads
    - [0, invoke, transfer, null, {from: a, to: b, amount: 4}]
    - [0, ok, transfer, null, {from: a, to: b, amount: 4}]
    - [1, invoke, read, null, null]
    - [1, ok, read, null, {a: 6, b: 4}]
  change: {3: [1, ok, read, null, {a: 6, c: 4}]}
- anomaly: nil-balance
  options: {accounts: [a, b], total: 10}
  ops: *reads
  change: {3: [1, ok, read, null, {a: 6, b: null}]}
- anomaly: wrong-total
  options: {accounts: [a, b], total: 10}
  ops: *reads
  change: {3: [1, ok, read, null, {a: 10, b: 4}]}
- anomaly: negative-balance
  options: {accounts: [a, b], total: 10}
  ops: *reads
  change: {3: [1, ok, read, null, {a: -2, b: 12}]}
# a transfer was acknowledged, and no read after it shows it
- anomaly: lost-transfer
  options: {accounts: [a, b], total: 20, balance: 10}
  ops:
    - [0, invoke, transfer, null, {from: a, to: b, amount: 4}]
    - [0, ok, transfer, null, {from: a, to: b, amount: 4}]
    - [1, invoke, read, null, null]
    - [1, ok, read, null, {a: 6, b: 14}]
  change: {3: [1, ok, read, null, {a: 10, b: 10}]}
# balances alone, as several of Jepsen's tests of SQL databases have them
- anomaly: wrong-total
  ops:
    - [0, invoke, read, null, null]
    - [0, ok, read, null, [10, 10]]
    - [0, invoke, read, null, null]
    - [0, ok, read, null, [7, 13]]
  change: {3: [0, ok, read, null, [7, 10]]}
# fractions, whose sums are rounded: 0.1 + 0.2 is not 0.3, and 0.3 - 0.1 - 0.2 is less than 0
- anomaly: wrong-total
  ops:
    - [0, invoke, read, null, null]
    - [0, ok, read, null, {a: 0.1, b: 0.2, c: 0}]
    - [0, invoke, read, null, null]
    - [0, ok, read, null, {a: -2.7755575615628914e-17, b: 0, c: 0.3}]
  change: {3: [0, ok, read, null, {a: 0, b: 0, c: 0.29}]}
# a replica has not caught up by the final reads
- anomaly: divergence
  options: {balance: 10}
  ops:
    - [0, invoke, transfer, null, {from: a, to: b, amount: 4}]
    - [0, ok, transfer, null, {from: a, to: b, amount: 4}]
    - [nemesis, info, phase, null, {name: final}]
    - [0, invoke, read, null, null]
    - [0, ok, read, null, {a: 6, b: 14}, {node: n0}]
    - [1, invoke, read, null, null]
    - [1, ok, read, null, {a: 6, b: 14}, {node: n1}]
  change: {6: [1, ok, read, null, {a: 10, b: 10}, {node: n1}]}
