- anomaly: stale-leader       # n1 committed in term 2 before the read was asked for, or after
  ops:
    - [0, invoke, read, x, null, {node: n0, time_ms: 1000}]
    - [0, ok, read, x, 1, {node: n0, time_ms: 1010}]
  trace:
    - [n0, role, {role: leader, term: 1}, {time_ms: 100}]
    - [n0, commit, {index: 1, term: 1, entry_term: 1}, {time_ms: 200}]
    - [n1, role, {role: leader, term: 2}, {time_ms: 800}]
    - [n1, commit, {index: 2, term: 2, entry_term: 2}, {time_ms: 1005}]
    - [n0, role, {role: follower, term: 2}, {time_ms: 1200}]
  trace_change: {3: [n1, commit, {index: 2, term: 2, entry_term: 2}, {time_ms: 900}]}
- anomaly: hasty-leader       # n0 commits in its term before it answers, or after
  ops:
    - [0, invoke, read, x, null, {node: n0, time_ms: 1000}]
    - [0, ok, read, x, 1, {node: n0, time_ms: 1010}]
  trace:
    - [n0, role, {role: leader, term: 1}, {time_ms: 900}]
    - [n0, commit, {index: 1, term: 1, entry_term: 1}, {time_ms: 1005}]
  trace_change: {1: [n0, commit, {index: 1, term: 1, entry_term: 1}, {time_ms: 1100}]}
- anomaly: isolated-leader    # n2 is cut off from the others while n0 answers, or n0 is
  options: {lease_s: 0}
  ops:
    - [nemesis, info, partition, null, {fault: 0, phase: start, targets: [n2], detail: {groups: [[n2], [n0, n1]]}}, {time_ms: 1000}]
    - [0, invoke, read, x, null, {node: n0, time_ms: 1500}]
    - [0, ok, read, x, 1, {node: n0, time_ms: 1510}]
    - [nemesis, info, partition, null, {fault: 0, phase: stop, targets: [n2], evidence: {bit: true}}, {time_ms: 2000}]
  change:
    0: [nemesis, info, partition, null, {fault: 0, phase: start, targets: [n0], detail: {groups: [[n0], [n1, n2]]}}, {time_ms: 1000}]
  trace:
    - [n0, members, {index: 0, voters: [n0, n1, n2], learners: []}, {time_ms: 0}]
    - [n0, role, {role: leader, term: 1}, {time_ms: 100}]
    - [n0, commit, {index: 1, term: 1, entry_term: 1}, {time_ms: 200}]
- anomaly: isolated-candidate # n2 stands for election a second time once the others can hear it, or before
  options: {patience_s: 1}
  ops:
    - [nemesis, info, partition, null, {fault: 0, phase: start, targets: [n2], detail: {groups: [[n2], [n0, n1]]}}, {time_ms: 1000}]
    - [nemesis, info, partition, null, {fault: 0, phase: stop, targets: [n2], evidence: {bit: true}}, {time_ms: 2000}]
  trace:
    - [n2, members, {index: 0, voters: [n0, n1, n2], learners: []}, {time_ms: 0}]
    - [n0, role, {role: leader, term: 1}, {time_ms: 100}]
    - [n2, role, {role: candidate, term: 2}, {time_ms: 1200}]
    - [n2, role, {role: candidate, term: 3}, {time_ms: 2100}]
  trace_change: {3: [n2, role, {role: candidate, term: 3}, {time_ms: 1900}]}
- anomaly: isolated-candidate # a leader that n2 can hear may have handed over to it, or one that it cannot hear
  options: {patience_s: 1}
  ops:
    - [nemesis, info, partition, null, {fault: 0, phase: start, targets: [n2], detail: {groups: [[n2], [n0]]}}, {time_ms: 1000}]
    - [nemesis, info, partition, null, {fault: 0, phase: stop, targets: [n2], evidence: {bit: true}}, {time_ms: 2000}]
  trace:
    - [n2, members, {index: 0, voters: [n0, n2], learners: []}, {time_ms: 0}]
    - [n1, role, {role: leader, term: 1}, {time_ms: 100}]
    - [n2, role, {role: candidate, term: 2}, {time_ms: 1200}]
    - [n1, role, {role: leader, term: 3}, {time_ms: 1500}]
    - [n2, role, {role: candidate, term: 4}, {time_ms: 1600}]
  trace_change: {3: [n0, role, {role: leader, term: 3}, {time_ms: 1500}]}
- anomaly: isolated-candidate # only a leader that was elected before n2's election can have handed over to it
  options: {patience_s: 1}
  ops:
    - [nemesis, info, partition, null, {fault: 0, phase: start, targets: [n2], detail: {groups: [[n2], [n0]]}}, {time_ms: 1000}]
    - [nemesis, info, partition, null, {fault: 0, phase: stop, targets: [n2], evidence: {bit: true}}, {time_ms: 2000}]
  trace:
    - [n2, members, {index: 0, voters: [n0, n2], learners: []}, {time_ms: 0}]
    - [n1, role, {role: leader, term: 1}, {time_ms: 100}]
    - [n2, role, {role: candidate, term: 2}, {time_ms: 1200}]
    - [n2, role, {role: candidate, term: 4}, {time_ms: 1600}]
    - [n1, role, {role: leader, term: 3}, {time_ms: 1600}]
  trace_change: {4: [n1, role, {role: leader, term: 3}, {time_ms: 2500}]}
- anomaly: clinging-leader    # n0 steps down half a second after n1 committed, or three seconds after
  options: {patience_s: 1}
  ops: []
  trace:
    - [n0, role, {role: leader, term: 1}, {time_ms: 100}]
    - [n1, role, {role: leader, term: 2}, {time_ms: 800}]
    - [n1, commit, {index: 2, term: 2, entry_term: 2}, {time_ms: 900}]
    - [n0, role, {role: follower, term: 1}, {time_ms: 1400}]
  trace_change: {3: [n0, role, {role: follower, term: 1}, {time_ms: 3900}]}
- anomaly: disturbed-leader   # n2 stands for election for the fourth time, or asks nobody to vote
  ops: []
  trace:
    - [n0, role, {role: leader, term: 1}, {time_ms: 100}]
    - [n0, commit, {index: 1, term: 1, entry_term: 1}, {time_ms: 1200}]
    - [n2, role, {role: candidate, term: 2}, {time_ms: 1300}]
    - [n0, commit, {index: 2, term: 1, entry_term: 1}, {time_ms: 1400}]
    - [n2, role, {role: candidate, term: 3}, {time_ms: 1500}]
    - [n0, commit, {index: 3, term: 1, entry_term: 1}, {time_ms: 1600}]
    - [n2, role, {role: candidate, term: 4}, {time_ms: 1700}]
    - [n0, commit, {index: 4, term: 1, entry_term: 1}, {time_ms: 1800}]
    - [n2, role, {role: follower, term: 5}, {time_ms: 1900}]
  trace_change: {8: [n2, role, {role: candidate, term: 5}, {time_ms: 1900}]}
- anomaly: dead-successor     # n1 went down just before the transfer, or long before
  ops:
    - [nemesis, info, request, null, {fault: 0, phase: start, targets: [n0], takes: []}, {time_ms: 5000}]
    - [nemesis, info, request, null, {fault: 0, phase: stop, evidence: {bit: true, strikes: [{time_ns: 5000000000, node: n0, successor: n1}]}}, {time_ms: 5100}]
  trace:
    - [n1, started, {}, {time_ms: 0}]
    - [n0, role, {role: leader, term: 1}, {time_ms: 100}]
    - [n1, killed, {}, {time_ms: 4900}]
  trace_change: {2: [n1, killed, {}, {time_ms: 1000}]}
