- anomaly: kept-tombstone      # n1 never forgets that the element is gone; n0's last update is another one
  nodes: [n0, n1]
  options: {settle_s: 2}
  ops:
    - [0, invoke, read, null, null, {time_ms: 5000}]
  trace:
    - [n0, started, {}]
    - [n1, started, {}]
    - [n0, update, {id: "n0:1", f: add, value: 7}]
    - [n1, learned, {id: "n0:1", from: n0}]
    - [n0, update, {id: "n0:2", f: remove, value: 7, removes: ["n0:1"]}]
    - [n1, learned, {id: "n0:2", from: n0}]
    - [n0, update, {id: "n0:3", f: add, value: 8}]
    - [n1, learned, {id: "n0:3", from: n0}]
    - [n0, forgot, {id: "n0:2"}]
    - [n1, forgot, {id: "n0:2"}]
  trace_change: {9: null}
