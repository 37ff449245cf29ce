"""Coordination for a fleet of agents: the *board*, a replicated store of notes, tasks and leased locks.

| module | what |
|---|---|
| `client`, `settings` | the client, blocking and asyncio; the settings of a task as users give them |
| `mcp`, `tools`, `agent` | `splitbrain-mcp`: the protocol, the tools' schemas, and what they do for one agent |
| `lease_renewal`, `presence` | renew the claims of a running process; announce it to a hybrid fleet |
| `cli`, `advice` | the commands of `splitbrain fleet`; the recommendations of `splitbrain advise` |
| `session`, `quorum`, `session_rules` | retries and failover; signed requests under `bft`; their constants |
| `evidence` | verifies and saves the proofs against validators |
| `wire`, `tls` | authenticated connections to members; their encryption |
| `folder`, `home` | finds a running fleet; tells its directory from a copy |
| `local`, `process`, `ports` | the members that run on this machine, their records and their addresses |
| `peers` | tells the other machines of a start, and lets them check that a directory is current |
| `backup`, `pages`, `offline` | the export format; serves an export; reads and creates a stopped node's log |
| `worker` | runs a command for each task |
| `leased`, `watchdog` | run a command while its lease lasts; end it even if its worker cannot |
| `overview`, `stuck` | the data for `splitbrain fleet status`; what a failed or cancelled task holds up |
| `board`, `requests`, `records` | the state machine, the requests that it executes, the records that it stores |
| `graph`, `planning`, `claims` | its tasks; the requests that change the plan; leases and the end of a try |
| `identities`, `keyfile`, `issuing` | its keys, and what each may do; the key file of a client; creates such files |
| `changes`, `index` | its log of changes; sorted indexes |
| `member`, `bugs`, `invariants` | a member of the cluster, planted bugs, and what the simulator checks |
| `notes` | notes without a leader, by gossip |
| `hybrid` | notes by gossip, tasks and locks by Raft, and automatic replacement of dead voters |
| `bft` | the board on Tendermint |
| `dialect` | translates the requests of the harness's workloads into requests to the board |
| `system` | describes the board to the harness and to `python -m nodes fleet` |
"""

from splitbrain_loader import installations

__path__ = installations.search_path(__name__, __path__)
