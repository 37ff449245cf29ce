- anomaly: unexpected
  ops: &queue
    - [0, invoke, enqueue, null, 1]
    - [0, ok, enqueue, null, 1]
    - [0, invoke, enqueue, null, 2]
    - [0, info, enqueue, null, 2]
    - [1, invoke, dequeue, null, null]
    - [1, ok, dequeue, null, 1]
    - [1, invoke, drain, null, null]
    - [1, ok, drain, null, [2]]
  change: {7: [1, ok, drain, null, [3]]}
- anomaly: duplicated
  ops: *queue
  change: {7: [1, ok, drain, null, [1]]}
- anomaly: lost
  ops: *queue
  change: {5: [1, fail, dequeue, null, null]}
