"""Gossip: leaderless membership and replication that stay available during a partition and converge afterwards.

Membership is SWIM (Das, Gupta and Motivala, 2002) with Lifeguard (Dadgar, Phillips and Currey, arXiv 1707.00788);
names and defaults are those of HashiCorp's memberlist. Data are delta-state CRDTs.

| module | what |
|---|---|
| `config` | parameters |
| `messages` | messages between members, and the records that they persist |
| `overlay` | the network topology and its articulation points |
| `members` | the local membership view |
| `membership` | accepts, gossips and refutes claims that a member is alive, suspect, dead or has left |
| `suspicion` | how long a suspected member has to refute the suspicion |
| `detector` | finds members that do not answer |
| `dissemination` | the queue of claims and updates to pass on |
| `crdt` | the data types |
| `log` | the update log, version vector and tombstones |
| `initial_sync` | the initial sync of a member that starts empty |
| `replica` | one member's copy of the data, and anti-entropy |
| `clocks` | write timestamps |
| `requests` | the requests of clients |
| `outbox` | collects outgoing messages, writes and timers |
| `core` | dispatches events to the other modules |
| `lies`, `bugs` | gossip-specific Byzantine behaviour; planted bugs |
| `invariants`, `specification` | the rules that the simulator checks at every step; their model of the data |
| `system` | protocol metadata for the harness |
"""
