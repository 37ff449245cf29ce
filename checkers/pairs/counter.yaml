- anomaly: below-bounds
  ops: &reads
    - [0, invoke, add, null, 2]
    - [0, ok, add, null, 2]
    - [1, invoke, add, null, 3]
    - [2, invoke, read, null, null]
    - [2, ok, read, null, 5]
    - [1, ok, add, null, 3]
  change: {4: [2, ok, read, null, 1]}
- anomaly: above-bounds
  ops: *reads
  change: {5: [1, fail, add, null, 3]}
