"""Raft (Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm", extended version, 2014).

| module | what |
|---|---|
| `config` | parameters |
| `messages` | messages between members, and the records that they persist |
| `log` | the replicated log in memory |
| `core` | handles events: messages, requests, timers |
| `elections` | elections and leadership transfer |
| `membership`, `configurations`, `changes`, `catch_up` | the members, and how they change |
| `replication` | sends, commits and applies the log |
| `compaction` | saves, sends and installs snapshots |
| `service` | answers clients, forwards requests, serves reads |
| `member` | the state of a member, and its safety checks |
| `rounds`, `snapshots` | heartbeat rounds; chunked snapshot encoding |
| `bugs` | deliberately buggy variants |
| `system` | protocol metadata for the harness |
"""
