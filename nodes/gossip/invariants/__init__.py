"""The invariants of the gossip protocol, which the simulator checks at every step.

Each check starts from what the step logged, sent or traced.

| subject | what must hold |
|---|---|
| updates | an id has one content, and an update overwrites exactly what its writer has seen |
| data | memory and reads match the CRDT's specification, also after a restart or a compaction |
| clients | a member serves every valid request, except those that must wait for its initial sync |
| durability | no response, own update, version vector or checksum is sent before its updates are durable |
| timestamps | a node that has seen a peer's clock stamps no update behind all clocks |
| deletion | a value is absent or reported as replaced only if an update overwrites it; a full report is complete |
| collection | all other live members have stored a collected remove, or the successor of a collected value |
| handoff | a node that has left tells a peer that lags behind it of every deletion that the peer has missed |
| initial sync | it ends with all live peers' data or an empty majority; no read, remove or write is served before |
| membership | views never go back, only a member itself raises its incarnation, and no founder is forgotten |
| refutation | a node overrides every claim against it, and tells an accuser that gossip cannot reach |
| failure detection | a suspicion follows an unanswered probe; a death follows a timeout, for which a timer runs |
| precedence | a view is no older than any claim received; departures and addresses are logged |
| probes | each neighbour gets its turn; pings are answered, and indirect probes are made |
| exchanges | each gone neighbour gets its turn; a node announces its tags; differing views are exchanged |
| checksums | they are equal exactly if their subjects are; what a node says of a peer's updates is true |
| repair | messages keep to their size and name successors; updates and reports are applied once they can be |
| agreement | a node with tombstones asks who has them, and its neighbours pass on the question and the answers |
| tables | none has far more entries than the node has a reason to keep |

``require`` checks what every correct variant must do. ``by_design``, ``departs`` and ``Observed.expect`` check
choices of this design (nodes/design_choices.py). Deadlines have slack, and a node may skip work that a later message
makes up for, though not for ever. A rule about a choice stays only if a stored bug or mutant needs it
(``python -m benchmarks.detection.invariants gossip``).

`steps` follows a run and `node` one node, `observed` holds the record that the rules share, and `specification` says
what a log means. `rehearsal` applies the rules to a restarted copy of a node.
"""

from nodes.gossip.invariants.steps import Steps

__all__ = ["Steps"]
