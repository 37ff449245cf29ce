"""The invariants of the gossip protocol, which the simulator checks at every step.

Each check starts from what the step logged, sent or traced.

| subject | what must hold |
|---|---|
| updates | an id has one content, and an update overwrites exactly what its writer has seen |
| data | memory and reads match the CRDT's specification, also after a restart or a compaction |
| clients | a member serves every valid request, except those that must wait for its initial sync |
| durability | no response, own update, version vector or checksum is sent before its updates are durable |
| timestamps | a node that knows the time stamps updates by the median clock; one that does not loses conflicts |
| deletion | a value is absent or reported as replaced only if an update overwrites it; a full report is complete |
| collection | all other live members have stored a collected remove, or the successor of a collected value |
| handoff | a node that has left tells a peer that lags behind it of every deletion that the peer has missed |
| initial sync | it ends with all live peers' data or an empty majority; no read, remove or write is served before |
| membership | views never go back, only a member itself raises its incarnation, and no accusation undoes a removal |
| refutation | a node overrides every claim against it, and tells an accuser that gossip cannot reach |
| failure detection | a suspicion follows an unanswered probe; a death follows a timeout or a second accuser |
| precedence | a view is no older than any claim received; each change has a cause; joins and departures are logged |
| expiry | a dated departure is forgotten after `forget_after_s`, and no sooner; a mere death gets no date |
| probes | each neighbour gets its turn; pings and indirect probes are answered; local health follows the outcomes |
| timers | periodic work is done; every suspicion, nack, rumour, join and handoff has a timer that is due in time |
| rumours | news is sent or queued; messages keep to their size, keep joined updates together and name successors |
| exchanges | a view is sent whole; each gone neighbour gets its turn; a node that was away asks for deletions |
| checksums | they are equal exactly if their subjects are; what a node says of a peer's updates is true |
| repair | a difference starts a comparison; a response is whole; updates and reports are applied once they can be |
| successors | a node gives up a successor once all members have shown that they lack it, and no sooner |
| agreement | a node with tombstones asks who has them, and its neighbours pass on the question and the answers |
| tables | none has far more entries than the node has a reason to keep |
| growth | tombstones that all have are collected, an outdated log is compacted, and the long dead are removed |

``require`` checks what every correct variant must do. ``by_design``, ``departs`` and ``Observed.expect`` check
choices of this design (nodes/design_choices.py). Deadlines have slack, and a node may skip work that a later message
makes up for, though not for ever.

`steps` follows a run and `node` one node, `observed` holds the record that the rules share, and `specification` says
what a log means. `rehearsal` applies the rules to a restarted copy of a node.
"""

from nodes.gossip.invariants.steps import Steps

__all__ = ["Steps"]
