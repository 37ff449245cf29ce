"""Nodes: the reference protocols, and the hosts that run a protocol as a process.

A protocol is a core, a state machine: it turns events into effects, such as messages, timers and writes. The core's
host performs the effects, in the order given.

| module | what |
|---|---|
| `kernel` | the types of events and effects; `Core` |
| `host` | performs the effects of one core in a process |
| `stepper` | performs the effects of several cores step by step, for unit tests |
| `startup` | builds a host from settings and a data directory |
| `maelstrom` | a node that speaks Maelstrom's protocol: lines over stdio or one TCP connection |
| `tcp/` | a node with TCP links to its peers and a port for clients |
| `__main__`, `replica` | commands that run a node; `replica` derives its identity from DNS |
| `raft/`, `gossip/`, `bft/` | the protocols |
| `promises` | a system's groups of nodes and its guarantees |
| `description`, `systems` | protocol metadata; the protocol registry |
| `bugs` | Raft's planted bugs re-exported for plug-ins |
| `kv` | the replicated state machine |
| `sessions` | the state machine's record of its clients' last requests |
| `topics` | the state machine's logs of messages, as in Kafka |
| `wal` | the write-ahead log |
| `files` | the files in which `wal` stores the log |
| `power` | simulates a power loss on a node's files |
| `bad_disk` | simulates a disk that refuses writes or is slow |
| `clock` | a node's clocks, with injectable skew |
| `control` | fault-injection requests from the harness: clock, disk, Byzantine behaviour |
| `liar` | Byzantine behaviours |
| `rewriting` | alters the messages of a Byzantine node |
| `twin` | runs a second instance of a Byzantine node |
| `channel` | reads and writes lines without blocking |
| `tracing`, `sampling` | the trace of state transitions; a profile of processor time |
"""

from splitbrain_loader import installations, old_imports

__path__ = installations.search_path(__name__, __path__)
old_imports.install()
