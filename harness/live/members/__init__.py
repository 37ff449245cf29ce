"""Control of a single real node in any environment: starting, stopping, messaging and fault injection.

| module | what |
|---|---|
| `member` | the protocol that every kind of member implements |
| `state` | the state of a member that is kept across restarts |
| `machine_faults` | faults of a member's machine: disk, processor, memory |
| `throttle` | stops and continues a process to limit its processor time |
| `data_damage` | damages a member's folder of data |
| `clock_readings` | the error of a member's clock |
| `liars` | Byzantine faults |
| `router` | routes messages between members, clients and services |
| `maelstrom_services` | Maelstrom's services: lin-kv, seq-kv, lww-kv, lin-tso |
| `connection` | the connection to a member's port for clients |
"""
