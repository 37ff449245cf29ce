"""Raft (Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm", extended version, 2014).

`core` has the rules, in the order of Ongaro's thesis. It alone sends, persists and traces. The parts own their state,
and know nothing of the core:

| module | what |
|---|---|
| `log` | the replicated log in memory, and its recovery from disk |
| `progress` | what a leader knows about each follower, its own writes, and a leadership transfer |
| `configurations` | the members at each log index, and their addresses |
| `changes` | the steps of a membership change, and when a new member has caught up |
| `snapshots` | snapshots in chunks: saved, sent and received |
| `reads` | heartbeat rounds, the lease, and the reads that wait for them |
| `invariants` | what the simulator checks after every step |
| `service` | the requests that Raft serves itself, and those that a follower has forwarded |
| `nodes.sessions` | client sessions |

`config` has the parameters, `messages` the messages and records, `bugs` the deliberately buggy variants, and
`system` the metadata for the harness.
"""
