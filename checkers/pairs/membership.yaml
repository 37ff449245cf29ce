- anomaly: live-seen-dead      # n1 was cut off; the first time it tells by a greater incarnation that it lives
  options: {settle_s: 1}
  ops:
    - [nemesis, info, partition, null, {fault: 0, phase: start, targets: [n1]}, {time_ms: 100}]
    - [nemesis, info, partition, null, {fault: 0, phase: stop, targets: [n1]}, {time_ms: 900}]
    - [0, invoke, read, null, null, {time_ms: 3000}]
  trace:
    - [n0, started, {}]
    - [n1, started, {}]
    - [n0, member, {member: n1, state: dead, incarnation: 1, from: n0}, {time_ms: 800}]
    - [n0, member, {member: n1, state: alive, incarnation: 2, from: n1}, {time_ms: 1000}]
  trace_change: {3: null}
- anomaly: dead-seen-alive
  options: {settle_s: 1}
  ops:
    - [0, invoke, read, null, null, {time_ms: 3000}]
  trace:
    - [n0, started, {}]
    - [n1, started, {}]
    - [n1, panic, {why: its disk is full}, {time_ms: 100}]
    - [n0, member, {member: n1, state: dead, incarnation: 1, from: n0}, {time_ms: 800}]
  trace_change: {3: [n0, member, {member: n1, state: suspect, incarnation: 1, from: n0}, {time_ms: 800}]}
- anomaly: back-from-the-dead  # n1 is down: what it said before it was killed is no news of it
  options: {settle_s: 1}
  ops:
    - [0, invoke, read, null, null, {time_ms: 3000}]
  trace:
    - [n0, started, {}]
    - [n1, started, {}]
    - [n1, killed, {}, {time_ms: 100}]
    - [n0, member, {member: n1, state: dead, incarnation: 4, from: n0}, {time_ms: 300}]
    - [n0, member, {member: n1, state: alive, incarnation: 5, from: n2}, {time_ms: 400}]
    - [n0, member, {member: n1, state: dead, incarnation: 5, from: n0}, {time_ms: 900}]
  trace_change: {4: [n0, member, {member: n1, state: alive, incarnation: 4, from: n2}, {time_ms: 400}]}
- anomaly: false-positive      # n1 ran all the time; n2 is the slow one
  options: {settle_s: 1, false_positives_max: 0}
  ops:
    - [nemesis, info, resource, null, {fault: 0, phase: start, targets: [n1]}, {time_ms: 100}]
    - [nemesis, info, resource, null, {fault: 0, phase: stop, targets: [n1]}, {time_ms: 900}]
    - [0, invoke, read, null, null, {time_ms: 3000}]
  trace:
    - [n0, started, {}]
    - [n1, started, {}]
    - [n0, member, {member: n1, state: dead, incarnation: 1, from: n2}, {time_ms: 800}]
    - [n0, member, {member: n1, state: alive, incarnation: 2, from: n1}, {time_ms: 850}]
  change: {0: [nemesis, info, resource, null, {fault: 0, phase: start, targets: [n2]}, {time_ms: 100}]}
- anomaly: older-incarnation   # n0 knows n1 by incarnation 3; what was said of it before that is out of date
  options: {settle_s: 1}
  ops:
    - [0, invoke, read, null, null, {time_ms: 3000}]
  trace:
    - [n0, started, {}]
    - [n1, started, {}]
    - [n0, member, {member: n1, state: alive, incarnation: 3, from: n1}, {time_ms: 300}]
    - [n0, member, {member: n1, state: suspect, incarnation: 3, from: n2}, {time_ms: 400}]
    - [n0, member, {member: n1, state: alive, incarnation: 4, from: n1}, {time_ms: 500}]
  trace_change: {3: [n0, member, {member: n1, state: suspect, incarnation: 2, from: n2}, {time_ms: 400}]}
- anomaly: wrong-member-list
  options: {settle_s: 1}
  ops:
    - [nemesis, info, phase, null, {name: final}, {time_ms: 3000}]
    - [0, invoke, read, null, null, {time_ms: 3001, node: n0}]
    - [0, ok, read, null, {n0: alive, n1: alive}, {time_ms: 3002, node: n0}]
  trace:
    - [n0, started, {}]
    - [n1, started, {}]
    - [n0, member, {member: n1, state: alive, incarnation: 1, from: n1}, {time_ms: 800}]
  change: {2: [0, ok, read, null, {n0: alive}, {time_ms: 3002, node: n0}]}
