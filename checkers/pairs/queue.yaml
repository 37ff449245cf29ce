- anomaly: unexpected
  ops: &queue
    - [0, invoke, enqueue, null, 1]
    - [0, ok, enqueue, null, 1]
    - [0, invoke, enqueue, null, 2]
    - [0, ok, enqueue, null, 2]
    - [1, invoke, dequeue, null, null]
    - [1, ok, dequeue, null, 2]
    - [1, invoke, dequeue, null, null]
    - [1, ok, dequeue, null, 1]
  change: {7: [1, ok, dequeue, null, 3]}
- anomaly: duplicated
  ops: *queue
  change: {7: [1, ok, dequeue, null, 2]}
