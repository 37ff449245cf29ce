# the properties of the Raft paper's Figure 3 and of etcd's specification, one event apart
- anomaly: ElectionSafety
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "vote", {"term": 1, "for": "n0"}]
    - ["n1", "vote", {"term": 1, "for": "n0"}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n1", "role", {"role": "leader", "term": 2}]
  trace_change: {6: ["n1", "role", {"role": "leader", "term": 1}]}
- anomaly: SingleVote
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "vote", {"term": 1, "for": "n0"}]
    - ["n1", "vote", {"term": 1, "for": "n0"}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n1", "vote", {"term": 1, "for": "n0"}]
  trace_change: {6: ["n1", "vote", {"term": 1, "for": "n2"}]}
- anomaly: SingleVote   # kept by the disk, across a restart
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "vote", {"term": 1, "for": "n0"}]
    - ["n1", "vote", {"term": 1, "for": "n0"}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n1", "killed", {}]
    - ["n1", "started", {"term": 1, "vote": "n0", "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "vote", {"term": 2, "for": "n2"}]
  trace_change: {8: ["n1", "vote", {"term": 1, "for": "n2"}]}
- anomaly: SingleVote   # lost by the disk, though the candidate won with it
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "vote", {"term": 1, "for": "n0"}]
    - ["n1", "vote", {"term": 1, "for": "n0"}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n2", "vote", {"term": 1, "for": "n0"}]
    - ["n1", "killed", {}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "vote", {"term": 1, "for": "n2"}]
  trace_change: {6: null}
- anomaly: LeaderAppendOnly
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "vote", {"term": 1, "for": "n0"}]
    - ["n1", "vote", {"term": 1, "for": "n0"}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n0", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n0", "role", {"role": "follower", "term": 1}]
    - ["n0", "truncate", {"after": 1}]
  trace_change: {7: null}
- anomaly: LogMatching   # another entry
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "vote", {"term": 1, "for": "n0"}]
    - ["n1", "vote", {"term": 1, "for": "n0"}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n0", "append", {"index": 1, "entries": [[1, "c1:1"]]}]
    - ["n1", "append", {"index": 1, "entries": [[1, "c1:1"]]}]
  trace_change: {7: ["n1", "append", {"index": 1, "entries": [[1, "c1:2"]]}]}
- anomaly: LogMatching   # another past
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "vote", {"term": 1, "for": "n0"}]
    - ["n1", "vote", {"term": 1, "for": "n0"}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n0", "append", {"index": 1, "entries": [[1, "c1:1"], [2, "c2:1"]]}]
    - ["n1", "append", {"index": 1, "entries": [[1, "c1:1"], [2, "c2:1"]]}]
  trace_change: {7: ["n1", "append", {"index": 1, "entries": [[2, "x"], [2, "c2:1"]]}]}
- anomaly: LeaderCompleteness   # too short
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "vote", {"term": 1, "for": "n0"}]
    - ["n1", "vote", {"term": 1, "for": "n0"}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n0", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n1", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n0", "commit", {"index": 2, "term": 1, "entry_term": 1}]
    - ["n2", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n2", "role", {"role": "leader", "term": 2}]
  trace_change: {9: null}
- anomaly: LeaderCompleteness   # another entry
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "vote", {"term": 1, "for": "n0"}]
    - ["n1", "vote", {"term": 1, "for": "n0"}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n0", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n1", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n0", "commit", {"index": 2, "term": 1, "entry_term": 1}]
    - ["n2", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"], [2, "c2:1"]]}]
    - ["n2", "role", {"role": "leader", "term": 3}]
  trace_change: {9: ["n2", "append", {"index": 1, "entries": [[1, "c1:1"], [2, "c2:1"]]}]}
- anomaly: CommittedIsDurable   # truncated
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "vote", {"term": 1, "for": "n0"}]
    - ["n1", "vote", {"term": 1, "for": "n0"}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n0", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n1", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n2", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n0", "commit", {"index": 2, "term": 1, "entry_term": 1}]
    - ["n0", "apply", {"index": 2, "state": "s2"}]
    - ["n1", "truncate", {"after": 1}]
    - ["n1", "append", {"index": 2, "entries": [[1, "c1:2"]]}]
  trace_change: {12: ["n1", "append", {"index": 2, "entries": [[2, "c2:1"]]}]}
- anomaly: CommittedIsDurable   # one of three may lose it
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "vote", {"term": 1, "for": "n0"}]
    - ["n1", "vote", {"term": 1, "for": "n0"}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n0", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n1", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n2", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n0", "commit", {"index": 2, "term": 1, "entry_term": 1}]
    - ["n0", "apply", {"index": 2, "state": "s2"}]
    - ["n1", "started", {"term": 1, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 1, "vote": null, "last_index": 2, "last_term": 1, "incarnation": 1}]
  trace_change: {12: ["n2", "started", {"term": 1, "vote": null, "last_index": 1, "last_term": 1, "incarnation": 1}]}
- anomaly: CommittedIsDurable   # n4 was away at the commit; whether it may obey n3 is a matter of its term
  nodes: [n0, n1, n2, n3, n4]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n3", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n4", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n0", "append", {"index": 1, "entries": [[1, "c1:1"]]}]
    - ["n4", "append", {"index": 1, "entries": [[1, "c1:1"]]}]
    - ["n3", "role", {"role": "leader", "term": 2}]
    - ["n3", "append", {"index": 1, "entries": [[2, "c2:1"]]}]
    - ["n0", "role", {"role": "leader", "term": 3}]
    - ["n0", "append", {"index": 2, "entries": [[3, "c3:1"]]}]
    - ["n1", "append", {"index": 1, "entries": [[1, "c1:1"], [3, "c3:1"]]}]
    - ["n2", "append", {"index": 1, "entries": [[1, "c1:1"], [3, "c3:1"]]}]
    - ["n0", "commit", {"index": 2, "term": 3, "entry_term": 3}]
    - ["n4", "role", {"role": "follower", "term": 2}]
    - ["n4", "truncate", {"after": 0}]
    - ["n4", "append", {"index": 1, "entries": [[2, "c2:1"]]}]
  trace_change: {15: ["n4", "role", {"role": "follower", "term": 3}]}
- anomaly: CommittedIsDurable   # committed by a minority
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "vote", {"term": 1, "for": "n0"}]
    - ["n1", "vote", {"term": 1, "for": "n0"}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n0", "append", {"index": 1, "entries": [[1, "c1:1"]]}]
    - ["n2", "append", {"index": 1, "entries": [[1, "c1:1"]]}]
    - ["n0", "commit", {"index": 1, "term": 1, "entry_term": 1}]
  trace_change: {7: null}
- anomaly: CurrentTermCommit   # a follower learns of any commit
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "vote", {"term": 1, "for": "n0"}]
    - ["n1", "vote", {"term": 1, "for": "n0"}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n0", "append", {"index": 1, "entries": [[1, "c1:1"]]}]
    - ["n1", "append", {"index": 1, "entries": [[1, "c1:1"]]}]
    - ["n1", "role", {"role": "follower", "term": 2}]
    - ["n1", "commit", {"index": 1, "term": 2, "entry_term": 1}]
  trace_change: {8: ["n1", "role", {"role": "leader", "term": 2}]}
- anomaly: MonotonicTerm
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "vote", {"term": 1, "for": "n0"}]
    - ["n1", "vote", {"term": 1, "for": "n0"}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n1", "role", {"role": "follower", "term": 3}]
    - ["n1", "role", {"role": "candidate", "term": 4}]
  trace_change: {7: ["n1", "role", {"role": "candidate", "term": 2}]}
- anomaly: MonotonicCommit
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "vote", {"term": 1, "for": "n0"}]
    - ["n1", "vote", {"term": 1, "for": "n0"}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n0", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n1", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n2", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n0", "commit", {"index": 2, "term": 1, "entry_term": 1}]
    - ["n0", "apply", {"index": 2, "state": "s2"}]
    - ["n0", "append", {"index": 3, "entries": [[1, "c1:3"]]}]
    - ["n1", "append", {"index": 3, "entries": [[1, "c1:3"]]}]
    - ["n2", "append", {"index": 3, "entries": [[1, "c1:3"]]}]
    - ["n0", "commit", {"index": 3, "term": 1, "entry_term": 1}]
  trace_change: {14: ["n0", "commit", {"index": 1, "term": 1, "entry_term": 1}]}
- anomaly: StateMachineSafety   # another entry
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "vote", {"term": 1, "for": "n0"}]
    - ["n1", "vote", {"term": 1, "for": "n0"}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n0", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n1", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n0", "commit", {"index": 2, "term": 1, "entry_term": 1}]
    - ["n2", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n2", "commit", {"index": 2, "term": 1, "entry_term": 1}]
  trace_change: {9: ["n2", "append", {"index": 1, "entries": [[1, "c1:1"], [2, "c2:1"]]}]}
- anomaly: StateMachineSafety   # beyond the log
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "vote", {"term": 1, "for": "n0"}]
    - ["n1", "vote", {"term": 1, "for": "n0"}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n0", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n1", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n2", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:2"]]}]
    - ["n0", "commit", {"index": 2, "term": 1, "entry_term": 1}]
    - ["n0", "apply", {"index": 2, "state": "s2"}]
    - ["n1", "commit", {"index": 2, "term": 1, "entry_term": 1}]
  trace_change: {11: ["n1", "commit", {"index": 3, "term": 1, "entry_term": 1}]}
- anomaly: LatestConfiguration   # n2 has the entry that made n3 a voter, and does not count it
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "members", {"index": 0, "voters": ["n0", "n1", "n2"], "learners": []}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n0", "append", {"index": 1, "entries": [[1, "c1:1"]]}]
    - ["n1", "append", {"index": 1, "entries": [[1, "c1:1"]]}]
    - ["n0", "commit", {"index": 1, "term": 1, "entry_term": 1}]
    - ["n0", "append", {"index": 2, "entries": [[1, ""]]}]
    - ["n0", "members", {"index": 2, "voters": ["n0", "n1", "n2", "n3"], "learners": []}]
    - ["n2", "append", {"index": 1, "entries": [[1, "c1:1"], [1, ""]]}]
    - ["n2", "members", {"index": 2, "voters": ["n0", "n1", "n2", "n3"], "learners": []}]
    - ["n2", "role", {"role": "leader", "term": 2}]
  trace_change: {11: null}
- anomaly: CurrentTermChange   # n0 has committed nothing in term 1 yet
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n0", "append", {"index": 1, "entries": [[1, "c1:1"]]}]
    - ["n1", "append", {"index": 1, "entries": [[1, "c1:1"]]}]
    - ["n0", "commit", {"index": 1, "term": 1, "entry_term": 1}]
    - ["n0", "append", {"index": 2, "entries": [[1, ""]]}]
    - ["n0", "members", {"index": 2, "voters": ["n0", "n1"], "learners": []}]
  trace_change: {6: null}
- anomaly: ElectionRestriction   # n2 has the entry that n1 has, or not, when it asks for its vote
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n1", "append", {"index": 1, "entries": [[1, "c1:1"]]}]
    - ["n2", "append", {"index": 1, "entries": [[1, "c1:1"]]}]
    - ["n2", "role", {"role": "candidate", "term": 2}]
    - ["n1", "vote", {"term": 2, "for": "n2"}]
  trace_change: {5: null}
- anomaly: ExecutedOnce   # the second entry has the request of the first
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n0", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:1"]]}]
    - ["n1", "append", {"index": 1, "entries": [[1, "c1:1"], [1, "c1:1"]]}]
    - ["n0", "commit", {"index": 1, "term": 1, "entry_term": 1}]
    - ["n0", "apply", {"index": 1, "state": "s1"}]
    - ["n0", "commit", {"index": 2, "term": 1, "entry_term": 1}]
    - ["n0", "apply", {"index": 2, "state": "s1"}]
  trace_change: {9: ["n0", "apply", {"index": 2, "state": "s2"}]}
- anomaly: CommittedIsDurable   # two of three disks have the entry when it is committed, or one
  nodes: [n0, n1, n2]
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n1", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n2", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n0", "append", {"index": 1, "entries": [[1, "c1:1"]]}]
    - ["n1", "append", {"index": 1, "entries": [[1, "c1:1"]]}]
    - ["n0", "synced", {"events": 6}]
    - ["n1", "synced", {"events": 6}]
    - ["n0", "commit", {"index": 1, "term": 1, "entry_term": 1}]
  trace_change: {7: null}
- anomaly: LeaderCampaigned   # n0 steps down before it stands again, or does not
  ops: []
  trace:
    - ["n0", "started", {"term": 0, "vote": null, "last_index": 0, "last_term": 0, "incarnation": 1}]
    - ["n0", "role", {"role": "leader", "term": 1}]
    - ["n0", "role", {"role": "follower", "term": 1}]
    - ["n0", "role", {"role": "candidate", "term": 2}]
  trace_change: {2: null}
