- anomaly: nonmonotonic-process
  ops:
    - [0, invoke, read, x, null]
    - [0, ok, read, x, 1]
    - [0, invoke, read, x, null]
    - [0, ok, read, x, 2]
  change: {3: [0, ok, read, x, 0]}
- anomaly: nonmonotonic-realtime
  options: {realtime: true}
  ops:
    - [0, invoke, read, x, null]
    - [0, ok, read, x, 1]
    - [1, invoke, read, x, null]
    - [1, ok, read, x, 1]
  change: {3: [1, ok, read, x, 0]}
# of two reads of two keys each was before the other
- anomaly: nonmonotonic-keys
  ops:
    - [0, invoke, read, null, null]
    - [0, ok, read, null, {x: 2, y: 1}]
    - [1, invoke, read, null, null]
    - [1, ok, read, null, {x: 1, y: 1}]
  change: {3: [1, ok, read, null, {x: 1, y: 2}]}
