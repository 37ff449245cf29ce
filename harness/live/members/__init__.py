"""Control of a single real node in any environment: starting, stopping, messaging and fault injection.

| module | what |
|---|---|
| `member` | a node: a runner, a channel, and its state across restarts |
| `runner` | the interface for where a node runs |
| `program` | the interface for what a runner starts, and the command of a protocol's node |
| `channel` | the interface for how a node is spoken to, and the channels over stdio and TCP |
| `startup` | waits for the start of a node |
| `listener` | what runners and channels report to the cluster |
| `last_words` | finds the reason for an exit in a log |
| `machine_faults` | faults of a member's machine: disk, processor, memory |
| `throttle` | stops and continues a process to limit its processor time |
| `data_damage` | damages a member's folder of data |
| `clock_readings` | the error of a member's clock |
| `liars` | Byzantine faults |
| `router` | routes messages between members, clients and services |
| `maelstrom_services` | Maelstrom's services: lin-kv, seq-kv, lww-kv, lin-tso |
| `connection` | the connection to a member's port for clients |
"""
