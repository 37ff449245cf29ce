- anomaly: disagreement       # n2 is a traitor, and what its trace says is nothing
  nodes: [n0, n1, n2]
  options: {byzantine: [n2]}
  ops: []
  trace:
    - [n0, decide, {height: 1, round: 0, value: a}]
    - [n1, decide, {height: 1, round: 1, value: a}]
    - [n2, decide, {height: 1, round: 0, value: b}]
  trace_change: {1: [n1, decide, {height: 1, round: 1, value: b}]}
- anomaly: disagreement       # the same in a replicated log, Raft's
  nodes: [n0, n1]
  ops: []
  trace:
    - [n0, append, {index: 1, entries: [[1, ""], [1, "c1:1"]]}]
    - [n1, append, {index: 1, entries: [[1, ""], [1, "c1:1"]]}]
    - [n0, commit, {index: 2, term: 1, entry_term: 1}]
    - [n1, commit, {index: 2, term: 1, entry_term: 1}]
  trace_change: {1: [n1, append, {index: 1, entries: [[1, ""], [1, "c2:1"]]}]}
- anomaly: redecided
  nodes: [n0, n1]
  ops: []
  trace:
    - [n0, decide, {index: 1, value: a}]
    - [n1, decide, {index: 1, value: a}]
    - [n1, started, {}]
    - [n1, decide, {index: 1, value: a}]
  trace_change: {3: [n1, decide, {index: 1, value: b}]}
- anomaly: duplicate
  nodes: [n0, n1]
  ops: []
  trace:
    - [n0, decide, {index: 1, value: a}]
    - [n1, decide, {index: 1, value: a}]
    - [n0, decide, {index: 2, value: b}]
  trace_change: {2: [n0, decide, {index: 2, value: a}]}
- anomaly: forged             # process 1 asked once, and its second operation was decided
  nodes: [n0, n1]
  ops:
    - [1, invoke, write, x, 1]
    - [1, ok, write, x, 1]
  trace:
    - [n0, decide, {index: 1, value: "c1:1"}]
    - [n1, decide, {index: 1, value: "c1:1"}]
    - [n0, decide, {index: 2, value: "no client's"}]
  trace_change: {2: [n0, decide, {index: 2, value: "c1:2"}]}
- anomaly: unproposed
  nodes: [n0, n1]
  ops: []
  trace:
    - [n0, propose, {value: a}]
    - [n1, propose, {value: b}]
    - [n0, decide, {index: 1, value: a}]
    - [n1, decide, {index: 1, value: a}]
    - [n0, decide, {index: 2, value: b}]
  trace_change: {4: [n0, decide, {index: 2, value: c}]}
- anomaly: gap
  nodes: [n0, n1]
  ops: []
  trace:
    - [n0, decide, {index: 7, value: a}]
    - [n1, decide, {index: 7, value: a}]
    - [n1, decide, {index: 8, value: b}]
  trace_change: {2: [n1, decide, {index: 9, value: b}]}
- anomaly: prefix
  nodes: [n0, n1]
  ops: []
  trace:
    - [n0, deliver, {value: a}]
    - [n0, deliver, {value: b}]
    - [n1, deliver, {value: a}]
    - [n1, deliver, {value: b}]
  trace_change: {3: [n1, deliver, {value: c}]}
- anomaly: order              # n1 has a hole where b is: it delivers c before b
  nodes: [n0, n1]
  ops: []
  trace:
    - [n0, deliver, {value: a}]
    - [n0, deliver, {value: b}]
    - [n0, deliver, {value: c}]
    - [n1, deliver, {value: a}]
    - [n1, deliver, {value: b}]
  trace_change: {4: [n1, deliver, {value: c}]}
