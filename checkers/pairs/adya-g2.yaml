- anomaly: G2-predicate
  ops:
    - [0, invoke, insert, 5, [null, 1]]
    - [1, invoke, insert, 5, [2, null]]
    - [0, ok, insert, 5, [null, 1]]
    - [1, fail, insert, 5, [2, null]]
  change: {3: [1, ok, insert, 5, [2, null]]}
