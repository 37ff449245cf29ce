- anomaly: healthy-voter-replaced   # n2 is removed; in the modified history it was not down during the waiting time
  options: &options {replace_after_s: 2, contact_s: 1, allowance_s: 1, simulated: true}
  ops: []
  trace:
    - [n0, members, {index: 0, voters: [n0, n1, n2]}]
    - [n2, started, {}]
    - [n0, role, {role: leader, term: 1}]
    - [n2, killed, {}, {time_ms: 1000}]
    - [n0, members, {index: 5, voters: [n0, n1]}, {time_ms: 4000}]
  trace_change: {3: null}
- anomaly: healthy-voter-replaced   # the modified history's partition spares the link between n2 and the leader
  options: *options
  ops:
    - [nemesis, info, partition, null, {fault: 0, phase: start, targets: [n2], detail: {groups: [[n2], [n0]]}}, {time_ms: 1000}]
  trace:
    - [n0, members, {index: 0, voters: [n0, n1, n2]}]
    - [n2, started, {}]
    - [n0, role, {role: leader, term: 1}]
    - [n0, members, {index: 5, voters: [n0, n1]}, {time_ms: 4000}]
  change:
    0: [nemesis, info, partition, null, {fault: 0, phase: start, targets: [n2], detail: {groups: [[n2], [n1]]}}, {time_ms: 1000}]
- anomaly: healthy-voter-replaced   # the modified history's pause ended before the waiting time began
  options: *options
  ops:
    - [nemesis, info, pause, null, {fault: 0, phase: start, targets: [n2]}, {time_ms: 500}]
    - [nemesis, info, pause, null, {fault: 0, phase: stop, targets: [n2]}, {time_ms: 2100}]
  trace:
    - [n0, members, {index: 0, voters: [n0, n1, n2]}]
    - [n2, started, {}]
    - [n0, role, {role: leader, term: 1}]
    - [n0, members, {index: 5, voters: [n0, n1]}, {time_ms: 4000}]
  change: {1: [nemesis, info, pause, null, {fault: 0, phase: stop, targets: [n2]}, {time_ms: 1900}]}
- anomaly: dead-node-promoted       # n3 died too recently for the leader to know; in the modified history, long ago
  options: *options
  ops: []
  trace:
    - [n0, members, {index: 0, voters: [n0]}]
    - [n3, started, {}]
    - [n0, role, {role: leader, term: 1}]
    - [n3, killed, {}, {time_ms: 3100}]
    - [n0, members, {index: 5, voters: [n0], learners: [n3]}, {time_ms: 4000}]
  trace_change: {3: [n3, killed, {}, {time_ms: 2900}]}
- anomaly: voter-not-replaced       # n2 stays a voter; only in the modified history is the spare n3 in contact with the leader
  options: *options
  ops:
    - [0, invoke, read, x, null, {time_ms: 5000}]
  trace:
    - [n0, started, {}]
    - [n1, started, {}]
    - [n3, started, {}]
    - [n0, members, {index: 0, voters: [n0, n1, n2]}]
    - [n0, role, {role: leader, term: 1}]
    - [n3, contact, {cut_off: true, leader: ""}]
    - [n0, member, {member: n2, state: dead}, {time_ms: 1000}]
  trace_change: {5: [n3, contact, {cut_off: false, leader: n0}]}
- anomaly: voter-not-replaced       # two voters are left; in the modified history for longer than allowed
  options: *options
  ops:
    - [0, invoke, read, x, null, {time_ms: 2900}]
  trace:
    - [n0, started, {}]
    - [n1, started, {}]
    - [n3, started, {}]
    - [n0, members, {index: 5, voters: [n0, n1]}]
    - [n0, role, {role: leader, term: 1}]
    - [n3, contact, {cut_off: false, leader: n0}]
  change: {0: [0, invoke, read, x, null, {time_ms: 3100}]}
- anomaly: voter-not-replaced       # after its restart the leader must find n2 dead again, as it does in the modified history
  options: *options
  ops:
    - [0, invoke, read, x, null, {time_ms: 5000}]
  trace:
    - [n0, member, {member: n2, state: dead}]
    - [n0, started, {}]
    - [n1, started, {}]
    - [n3, started, {}]
    - [n0, members, {index: 0, voters: [n0, n1, n2]}]
    - [n0, role, {role: leader, term: 1}]
    - [n3, contact, {cut_off: false, leader: n0}]
    - [n0, member, {member: n2, state: dead}, {time_ms: 2500}]
  trace_change: {7: [n0, member, {member: n2, state: dead}, {time_ms: 1500}]}
- anomaly: voter-not-replaced       # two voters are left, and only in the modified history is the learner up
  options: *options
  ops:
    - [0, invoke, read, x, null, {time_ms: 5000}]
  trace:
    - [n0, started, {}]
    - [n1, started, {}]
    - [n3, started, {}]
    - [n0, members, {index: 5, voters: [n0, n1], learners: [n4]}]
    - [n0, role, {role: leader, term: 1}]
    - [n3, contact, {cut_off: false, leader: n0}]
    - [n4, started, {}]
    - [n4, killed, {}, {time_ms: 2900}]
  trace_change: {7: [n4, killed, {}, {time_ms: 3100}]}
- anomaly: healthy-voter-replaced   # a slow link may hold messages after it has healed; the modified history's was elsewhere
  options: *options
  ops:
    - [nemesis, info, link, null, {fault: 0, phase: start, targets: [n2]}, {time_ms: 500}]
    - [nemesis, info, link, null, {fault: 0, phase: stop}, {time_ms: 1900}]
  trace:
    - [n0, members, {index: 0, voters: [n0, n1, n2]}]
    - [n2, started, {}]
    - [n0, role, {role: leader, term: 1}]
    - [n0, members, {index: 5, voters: [n0, n1]}, {time_ms: 4000}]
  change: {0: [nemesis, info, link, null, {fault: 0, phase: start, targets: [n1]}, {time_ms: 500}]}
- anomaly: healthy-voter-replaced   # the run is shorter than the waiting time; in the modified history n2 was never down
  options: {replace_after_s: 300, simulated: true}
  ops: []
  trace:
    - [n0, members, {index: 0, voters: [n0, n1, n2]}]
    - [n2, started, {}]
    - [n0, role, {role: leader, term: 1}]
    - [n2, killed, {}, {time_ms: 1000}]
    - [n0, members, {index: 5, voters: [n0, n1]}, {time_ms: 4000}]
  trace_change: {3: null}
- anomaly: voter-not-replaced       # n2 was dead, and was then removed from gossip; in the modified history for too long
  options: *options
  ops:
    - [0, invoke, read, x, null, {time_ms: 3900}]
  trace:
    - [n0, started, {}]
    - [n1, started, {}]
    - [n3, started, {}]
    - [n0, members, {index: 0, voters: [n0, n1, n2]}]
    - [n0, role, {role: leader, term: 1}]
    - [n3, contact, {cut_off: false, leader: n0}]
    - [n0, member, {member: n2, state: dead}, {time_ms: 1000}]
    - [n0, member, {member: n2, state: left}, {time_ms: 2000}]
  change: {0: [0, invoke, read, x, null, {time_ms: 4100}]}
- anomaly: voter-not-replaced       # one voter of three; only the modified history has the two spares that it takes to grow
  options: {replace_after_s: 2, contact_s: 1, allowance_s: 1, simulated: true, voters: 3}
  ops:
    - [0, invoke, read, x, null, {time_ms: 5000}]
  trace:
    - [n0, started, {}]
    - [n1, started, {}]
    - [n2, started, {}]
    - [n0, members, {index: 0, voters: [n0]}]
    - [n0, role, {role: leader, term: 1}]
    - [n1, contact, {cut_off: false, leader: n0}]
    - [n2, contact, {cut_off: true, leader: ""}]
  trace_change: {6: [n2, contact, {cut_off: false, leader: n0}]}
- anomaly: removal-without-quorum   # in the modified history, the entry from 2 s is uncommitted when n2 is removed
  options: *options
  ops: []
  trace:
    - [n0, members, {index: 0, voters: [n0, n1, n2]}]
    - [n0, role, {role: leader, term: 1}]
    - [n0, append, {index: 3, entries: [[1, a]]}, {time_ms: 2000}]
    - [n0, append, {index: 4, entries: [[1, b]]}, {time_ms: 3500}]
    - [n0, commit, {index: 3}, {time_ms: 3600}]
    - [n0, members, {index: 5, voters: [n0, n1]}, {time_ms: 4000}]
  trace_change: {4: [n0, commit, {index: 2}, {time_ms: 3600}]}
- verdict: unknown
  why: no node reported its voters
  options: *options
  ops: []
  trace:
    - [n0, members, {index: 0, voters: [n0]}]
  trace_change: {0: null}
