- anomaly: missing-update
  options: {crdt: g-set}
  ops:
    - [0, invoke, add, null, 1]
    - [0, ok, add, null, 1]
    - [0, invoke, add, null, 2]      # its outcome is unknown
    - [0, info, add, null, 2]
    - [nemesis, info, phase, null, {name: final}]
    - [1, invoke, read, null, null]
    - [1, ok, read, null, [1], {node: n1}]
  change: {6: [1, ok, read, null, [2], {node: n1}]}
- anomaly: resurrected-element # n0 acknowledged the add before it acknowledged the remove; n1's, later, is another add
  options: {crdt: or-set}
  ops:
    - [0, invoke, add, null, 1]
    - [0, ok, add, null, 1, {node: n0}]
    - [1, invoke, add, null, 1]
    - [1, ok, add, null, 1, {node: n1}]
    - [0, invoke, remove, null, 1]
    - [0, ok, remove, null, 1, {node: n0}]
    - [nemesis, info, phase, null, {name: final}]
    - [1, invoke, read, null, null]
    - [1, ok, read, null, [1], {node: n1}]
  change: {3: [1, ok, add, null, 1, {node: n0}]}
- anomaly: phantom-element
  options: {crdt: or-set}
  ops:
    - [0, invoke, add, null, 1]
    - [nemesis, info, phase, null, {name: final}]
    - [1, invoke, read, null, null]
    - [1, ok, read, null, [1], {node: n1}]
  change: {0: [0, invoke, remove, null, 1]}
- anomaly: counter-overshoot
  options: {crdt: g-counter}
  ops:
    - [0, invoke, increment, x, 2]
    - [0, ok, increment, x, 2]
    - [0, invoke, increment, x, 3]
    - [0, info, increment, x, 3]
    - [nemesis, info, phase, null, {name: final}]
    - [1, invoke, read, x, null]
    - [1, ok, read, x, 5, {node: n1}]
  change: {6: [1, ok, read, x, 6, {node: n1}]}
- anomaly: counter-undershoot
  options: {crdt: pn-counter}
  ops:
    - [0, invoke, increment, x, 5]
    - [0, ok, increment, x, 5]
    - [0, invoke, decrement, x, 3]
    - [0, info, decrement, x, 3]
    - [nemesis, info, phase, null, {name: final}]
    - [1, invoke, read, x, null]
    - [1, ok, read, x, 2, {node: n1}]
  change: {6: [1, ok, read, x, 1, {node: n1}]}
- anomaly: lww-wrong-winner   # by the timestamps of the nodes that took the writes, not by real time
  options: {crdt: lww-register}
  ops:
    - [0, invoke, write, x, 1]
    - [0, ok, write, x, {timestamp: [200, n0]}]
    - [1, invoke, write, x, 2]
    - [1, ok, write, x, {timestamp: [100, n1]}]
    - [nemesis, info, phase, null, {name: final}]
    - [1, invoke, read, x, null]
    - [1, ok, read, x, 1, {node: n1}]
  change: {6: [1, ok, read, x, 2, {node: n1}]}
- anomaly: lost-update        # n1 had shown 1 when it took the write of 2, so that one is later whatever its clock says
  options: {crdt: lww-register}
  ops:
    - [0, invoke, write, x, 1]
    - [0, ok, write, x, {timestamp: [200, n0]}, {node: n0}]
    - [1, invoke, read, x, null]
    - [1, ok, read, x, null, {node: n1}]
    - [1, invoke, write, x, 2]
    - [1, ok, write, x, {timestamp: [100, n1]}, {node: n1}]
    - [nemesis, info, phase, null, {name: final}]
    - [1, invoke, read, x, null]
    - [1, ok, read, x, 1, {node: n1}]
  change: {3: [1, ok, read, x, 1, {node: n1}]}
- anomaly: superseded-value
  options: {crdt: mv-register}
  ops:
    - [0, invoke, write, x, 1]
    - [0, ok, write, x, {clock: {n0: 1}}]
    - [1, invoke, write, x, 2]
    - [1, ok, write, x, {clock: {n1: 1}}]
    - [nemesis, info, phase, null, {name: final}]
    - [1, invoke, read, x, null]
    - [1, ok, read, x, [1, 2], {node: n1}]
  change: {3: [1, ok, write, x, {clock: {n0: 1, n1: 1}}]}
- anomaly: vanished-update    # n1 may lag, but n0 must not go back, even if its final read is right
  options: {crdt: lww-register, monotonic_replicas: true}
  ops:
    - [0, invoke, write, x, 1]
    - [0, ok, write, x, 1, {node: n0}]
    - [1, invoke, read, x, null]
    - [1, ok, read, x, null, {node: n1}]
    - [nemesis, info, phase, null, {name: final}]
    - [1, invoke, read, x, null]
    - [1, ok, read, x, 1, {node: n0}]
  change: {3: [1, ok, read, x, null, {node: n0}]}
- anomaly: returned-value     # n0 had dropped the element; n1 may not have heard of that yet
  options: {crdt: or-set, monotonic_replicas: true}
  ops:
    - [0, invoke, add, null, 1]
    - [0, ok, add, null, 1, {node: n0}]
    - [0, invoke, remove, null, 1]
    - [0, ok, remove, null, 1, {node: n0}]
    - [1, invoke, read, null, null]
    - [1, ok, read, null, [1], {node: n1}]
    - [nemesis, info, phase, null, {name: final}]
    - [1, invoke, read, null, null]
    - [1, ok, read, null, [], {node: n0}]
  change: {5: [1, ok, read, null, [1], {node: n0}]}
