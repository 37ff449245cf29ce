"""Inductive invariants of Raft's state, which the simulator checks after every step.

The trace checkers see harm, such as two leaders. These invariants see the step that makes it possible, such as a vote
that is counted although nobody gave it. They compare what a core believes with a separate record of the events that
it got and the effects that it returned. Each looks only at what the step touched, and at the node's own clock.

A requirement raises ``ViolationError``, and a choice of this design calls ``departs`` (nodes/design_choices.py).
Section numbers refer to the thesis.

| invariant | what must hold |
|---|---|
| TermAdopted | a node adopts the later term of a message |
| StaleRejected | a message of an earlier term changes nothing, and its sender is told the current term |
| VoteKept, LogKept | term and vote never go back; a restart finds the term, vote and log that were durable |
| VoteDeserved | only an up-to-date log gets a vote or pre-vote, and a node without a leader does not withhold it |
| VotesGiven | a candidate needs a majority of the pre-votes and of the votes that were given for its term |
| ElectionAdvances | a node that times out asks all voters, and moves on as soon as a majority supports it |
| LeaderFollowed | a node follows the leader that it hears, and all nodes name the same leader for a term |
| LeaderYields | a leader steps down if it lacks a majority or a state, and not while a majority responds |
| HandOverEnds | a transfer stops writes, waits for the successor's log, and starts an election or is given up |
| TimerRuns | a leader has a heartbeat timer, and a member an election timer, which no rejected candidate resets |
| Reachable | a node knows the address of each candidate and leader that it responds to |
| DurableFirst | a vote, a candidacy or an acknowledgement waits for the writes that it depends on |
| MatchIsTrue | a follower acknowledges only its leader's entries; a leader counts only copies made in its term |
| RepairAdvances | a follower says what it lacks and keeps what it gets; a leader sends that, again if it is lost |
| FlowLimited | batches, chunks, unacknowledged bytes and uncommitted bytes stay within their limits |
| LargeAnnounced | a large message is announced, and its receiver waits for it |
| CommitAdvances | a leader commits an entry of its term that a majority has stored |
| CommitIsMatched | a follower commits, and is told to commit, only what it has matched with its leader |
| LatestMembers, OneChange | a node uses the last configuration in its log; a leader changes one voter at a time |
| ChangeInSteps | a change runs once and alone, promotes only a learner that has caught up, and reports its outcome |
| RemovalIsTrue | a notice of removal rests on an applied change, and counts only until a later one or a leader |
| QuorumKept | a successor, and a majority of the voters after a removal, have responded recently and have a state |
| VersionAgreed | the protocol version rises, durably, as soon as all members support it, and its features wait |
| LogBounded | applied entries, in memory and on disk, expired sessions and abandoned snapshots are released |
| NothingLeft | each waiting request, deadline and transfer has an owner in this term; sizes match the entries |
| SameState | data, sessions and time at an index are equal on all nodes, before and after a snapshot |
| SessionKept | an applied write has a session, which holds the response and prevents repeats until it expires |
| TimeFlows | the log's time never goes back, and runs as fast as the leader's clock |
| CopiesExpire | a forwarded request carries the time of its arrival, and is executed only in that term and in time |
| RefusalIsFinal | error 11 is never the response to a write or transfer of which a copy may still take effect |
| RefusalHasReason | a request gets an error only if the node's role, its peers or its data justify that |
| WorkFinished | a request, change or snapshot is finished, repeated or given up when nothing holds it up any more |
| RoutesAnswered | the response to a write goes to every node at which a copy waits |
| ReadConfirmed | a read sees all that was committed when it arrived, and has a lease or a later heartbeat round |
| LeaseGranted | a lease is used, expires in time after the last confirmed round, and ends with a transfer |
| LeaseRespected | after a heartbeat, a node supports no candidate for ``election_ms_min``, except in a transfer |

Three *trials* show what a rare event would do, and leave the run as it is: a restart (`restarts`), messages of
another term (`other_terms`), and a write during a transfer (`hand_over`). TrialPassed means that the core's own
assertions hold in them.
With lease reads, LeaseRespected also holds across a restart. The board adds BoardConsistent (fleet/invariants.py).

`steps` follows a run, and `observed` holds the separate record. The other modules have the rules, by subject. Keep
all of them in this package: a hunt counts the modules next to the core as part of the protocol's coverage.
"""

from nodes.raft.invariants.steps import RaftState
from nodes.raft.invariants.violation import ViolationError

__all__ = ["RaftState", "ViolationError"]
