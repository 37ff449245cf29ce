"""Inductive invariants of Raft's state, which the simulator checks after every step.

The trace checkers see harm, such as two leaders. These invariants see the step that makes it possible, such as a vote
that is counted although nobody gave it. They compare what a core believes with a separate record of the events that
it got and the effects that it returned. Each looks only at what the step touched, and at the node's own clock.

Section numbers refer to the thesis.

| invariant | what must hold |
|---|---|
| TermAdopted | a node adopts the later term of a message |
| StaleRejected | a message of an earlier term changes nothing, and its sender is told the current term |
| VoteKept, LogKept | term and vote never go back; a restart finds the term, vote and log that were durable |
| VoteDeserved | only an up-to-date log gets a vote or pre-vote, and a node without a leader does not withhold it |
| VotesGiven | a candidate needs a majority of the pre-votes and of the votes that were given for its term |
| TimerRuns | a leader has a heartbeat timer, and a member an election timer, which no rejected candidate resets |
| Reachable | a node knows the address of each candidate and leader that it responds to |
| DurableFirst | a vote, a candidacy or an acknowledgement waits for the writes that it depends on |
| MatchIsTrue | a follower acknowledges only its leader's entries; a leader counts only copies made in its term |
| RepairAdvances | a leader goes back to where a follower's log differs; a follower keeps the chunks that it has |
| CommitIsMatched | a follower commits, and is told to commit, only what it has matched with its leader |
| LatestMembers, OneChange | a node uses the last configuration in its log; a leader changes one voter at a time |
| QuorumKept | a successor, and a majority of the voters after a removal, have responded recently and have a state |
| VersionAgreed | a leader uses the protocol version of its followers, and upgrades a new cluster |
| LogBounded | a follower keeps no more applied entries than its limits allow |
| SameState | data, sessions and time at an index are equal on all nodes, before and after a snapshot |
| SessionKept | an applied write has a session, which holds the response |
| TimeFlows | the log's time never goes back, and runs no faster than the leader's clock |
| CopiesExpire | a forwarded request carries the time of its arrival, and is executed only in that term and in time |
| RefusalIsFinal | error 11 is never the response to a write or transfer of which a copy may still take effect |
| RoutesAnswered | the response to a write goes to every node at which a copy waits |
| ReadConfirmed | a read sees all that was committed when it arrived, and has a lease or a later heartbeat round |
| LeaseGranted | a lease expires in time after the last confirmed round, and ends with a leadership transfer |
| LeaseRespected | after a heartbeat, a node supports no candidate for ``election_ms_min``, except in a transfer |

With lease reads, LeaseRespected also holds across a restart. The board adds BoardConsistent (fleet/invariants.py).

`steps` follows a run, and `observed` holds the separate record. The other modules have the rules, by subject. Keep
all of them in this package: a hunt counts the modules next to the core as part of the protocol's coverage.
"""

from nodes.raft.invariants.steps import RaftState
from nodes.raft.invariants.violation import ViolationError

__all__ = ["RaftState", "ViolationError"]
