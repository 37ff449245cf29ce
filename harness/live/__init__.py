"""Real environments: nodes run as processes, in containers or on hosts, and the harness controls the network between
them.

| module or folder | what |
|---|---|
| `drive` | one run: opens the cluster, runs a coroutine on it, cleans up, merges the traces |
| `cut_off` | ends runs early, when a command's time is over |
| `interfaces` | the fault interfaces that each kind of cluster has |
| `cluster` | the one class of real clusters, which implements the fault interfaces and `Runtime` |
| `operators` | what a system needs beyond the start of its nodes: set-up, restarts, repairs |
| `runtime` | runs the harness's coroutines on asyncio |
| `trace` | traces of members: followed live, merged at the end |
| `node_logs` | reads and follows the logs of nodes |
| `protocol_files` | packs a user's protocol for containers and hosts |
| `ports` | free ports for members that are about to listen |
| `errors` | errors of members that do not start |
| `settings` | options that all live environments read |
| `reaper` | kills the processes of a cluster when the harness is gone |
| `leftovers` | identifies containers, networks and temporary folders left by dead harness processes |
| `members/` | control of a single node, in any environment |
| `links/` | network links between nodes, and their faults |
| `processes/`, `containers/`, `hosts/` | the environments for built-in systems |
| `third_party/` | the environments for third-party systems |
| `playground/` | the cluster of `splitbrain cluster up` |
| `faults/` | faults of real machines: disks, clocks, packet filters, memory, power |
| `remote/` | other machines: run a script, copy a file, install what a node needs |
"""
