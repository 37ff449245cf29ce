- anomaly: long-fork
  ops: &fork
    - [0, invoke, write, null, [[w, 0, 1]]]
    - [1, invoke, write, null, [[w, 1, 1]]]
    - [0, ok, write, null, [[w, 0, 1]]]
    - [1, ok, write, null, [[w, 1, 1]]]
    - [2, invoke, read, null, [[r, 0, null], [r, 1, null]]]
    - [2, ok, read, null, [[r, 0, 1], [r, 1, null]]]
    - [3, invoke, read, null, [[r, 1, null], [r, 0, null]]]
    - [3, ok, read, null, [[r, 1, 1], [r, 0, 1]]]
  change: {7: [3, ok, read, null, [[r, 1, 1], [r, 0, null]]]}
- anomaly: unwritten-value
  ops: *fork
  change: {7: [3, ok, read, null, [[r, 1, 7], [r, 0, 1]]]}
- anomaly: unwritten-value         # its write failed after it had been read
  ops:
    - [0, invoke, write, null, [[w, 0, 1]]]
    - [1, invoke, read, null, [[r, 0, null], [r, 1, null]]]
    - [1, ok, read, null, [[r, 0, 1], [r, 1, null]]]
    - [0, ok, write, null, [[w, 0, 1]]]
  change: {3: [0, fail, write, null, [[w, 0, 1]]]}
- anomaly: lost-write
  ops:
    - [0, invoke, write, null, [[w, 0, 1]]]
    - [0, ok, write, null, [[w, 0, 1]]]
    - [1, invoke, read, null, [[r, 0, null], [r, 1, null]]]
    - [1, ok, read, null, [[r, 0, 1], [r, 1, null]]]
    - [nemesis, info, phase, null, {name: final}]
    - [1, invoke, read, null, [[r, 0, null], [r, 1, null]]]
    - [1, ok, read, null, [[r, 0, 1], [r, 1, null]]]
  change: {6: [1, ok, read, null, [[r, 0, null], [r, 1, null]]]}
