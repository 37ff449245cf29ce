"""The simulated world: virtual time, network, disks and clocks. The same seed gives the same history.

Modules with a ``.pxd`` file may run as machine code (harness/compiled.py).

| module | holds |
|---|---|
| `event_loop` | the event queue, the rolling hash, the trace |
| `tasks` | the harness's coroutines, in virtual time |
| `network` | links between nodes: latency, partitions, link faults |
| `disk` | files that lose or tear un-synced bytes when the power fails |
| `node` | runs one protocol state machine and applies faults to it |
| `timers` | a node's timers |
| `node_log` | a node's write-ahead log: one fsync at a time |
| `log_audit` | checks what a log recovers against a model of its writes |
| `processor` | CPU throttling |
| `clock_skew` | a node's clocks, which may jump or run at a wrong rate |
| `step_faults`, `timed_requests` | faults at single steps; requests at critical moments |
| `malformed` | malformed requests at the end of a run |
| `invariants` | evaluates the invariants of a description after every step |
| `mixed_versions`, `translation` | two versions of a protocol in one cluster; what is lost between them |
| `storm_limit` | detection of message storms |
| `frame_balance` | the check that every frame sent was delivered, lost or refused |
| `environment` | the environment `sim` |
| `interfaces` | the fault interfaces that the simulator has |
| `cluster` | the cluster that faults and clients see |
"""
