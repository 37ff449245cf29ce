"""Coordination for a fleet of agents: the *board*, a Raft-replicated store of notes, tasks and leased locks.

| module | what |
|---|---|
| `client` | the client, blocking and asyncio |
| `mcp`, `agent` | `splitbrain-mcp`: the board as tools for one agent |
| `keeper` | renews the claims of a running process |
| `session` | retries and failover |
| `wire` | authenticated connections to members |
| `folder` | finds a running fleet: its members and their key |
| `local` | the members that run on this machine |
| `worker` | runs a command for each task |
| `overview` | the data for `splitbrain fleet status` |
| `board`, `requests`, `records` | the state machine, the requests that it executes, the records that it stores |
| `member`, `bugs`, `invariants` | a member of the cluster, planted bugs, and what the simulator checks |
| `notes` | notes without a leader, by gossip |
| `dialect` | translates the requests of the harness's workloads into requests to the board |
| `system` | describes the board to the harness and to `python -m nodes fleet` |
"""
