"""Checkers that compare the replicas of a cluster, using their traces and final reads.

| module | what |
|---|---|
| agreement, replica_logs | all replicas decide the same log |
| state_divergence | replicas that applied the same log have the same state |
| raft_invariants, raft_mirror | Raft's safety properties, checked at every trace event |
| leadership | one leader at a time, which nobody disturbs |
| catch_up | healthy nodes catch up and become ready |
| invariants | the invariants in a protocol's description hold after every step |
| compatibility | two versions of a protocol read each other's messages and records |
| convergence, in_flight | replicas agree after the last heal, and how soon |
| spreading | how soon an update reaches all members |
| crdt, crdt_merges, resurrections | replicas show the merge of all acknowledged updates |
| tombstones | members eventually garbage-collect their tombstones |
| growth | snapshots keep a node's log and memory bounded |
| membership | members know which of their peers are alive |
| voter_replacement | dead voters are replaced, and only those |
"""
