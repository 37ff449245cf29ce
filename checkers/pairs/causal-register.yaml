- anomaly: broken-link
  ops: &ops
    - [0, invoke, read-init, x, null]
    - [0, ok, read-init, x, {value: 0, position: 10, link: init}]
    - [0, invoke, write, x, {value: 1}]
    - [0, ok, write, x, {value: 1, position: 11, link: 10}]
    - [0, invoke, read, x, null]
    - [0, ok, read, x, {value: 1, position: 12, link: 11}]
  change: {5: [0, ok, read, x, {value: 1, position: 12, link: 10}]}
- anomaly: unexpected-write
  ops:
    - [0, invoke, read-init, x, null]
    - [0, ok, read-init, x, {value: 0, position: 10, link: init}]
    - [0, invoke, write, x, {value: 1}]
    - [0, ok, write, x, {value: 1, position: 11, link: 10}]
  change: {3: [0, ok, write, x, {value: 2, position: 11, link: 10}]}
- anomaly: unexpected-read
  ops: *ops
  change: {5: [0, ok, read, x, {value: 0, position: 12, link: 11}]}
