"""The harness: plans a run, executes it in one of several environments, checks it, and reports the result.

| module | what |
|---|---|
| `spec` | `RunSpec`, the specification of one run; the table of environments |
| `options` | validates a run's `options` mapping |
| `plan` | looks up the names in a specification, checks it, and plans its faults |
| `subject` | a specification with its names resolved to objects |
| `vary` | randomises network, disk, cluster and client settings from the seed |
| `environment` | the interface that each environment implements |
| `run` | one run, from its plan to its report |
| `phases` | the phases of a run in their order: start, main phase, healing, final reads |
| `requests` | the client requests of each phase |
| `roster` | changes the members of a cluster while it runs |
| `interpreter` | gives the operations of a generator to clients, and records them |
| `caller` | one client's calls to nodes: time-outs, retries, errors |
| `nemesis` | executes the fault schedule |
| `runtime` | the interface by which the harness's coroutines wait and call nodes: in virtual time or by asyncio |
| `recorder`, `history_npz` | write the history and its columnar cache |
| `tracefile` | reads the trace |
| `watch` | judges operations while the run goes on, and ends it at the first violation |
| `judgement` | runs the checkers |
| `leaders` | adds leadership changes to the explanations of lost or stale writes |
| `untimed` | explains anomalies of histories without times |
| `overload` | the results of a run that ended in a storm of messages |
| `failure_signs` | ranks anomalies, the worst first |
| `replay` | repeats a run and compares the output |
| `store`, `provenance` | manage run directories; identify the build that produced a run |
| `streams` | random numbers: a stream for each purpose, from one seed |
| `decode`, `errors` | parse and validate user files; errors that have an exit code |
| `demo` | `make demo` |

| folder | what |
|---|---|
| `cli/` | the commands |
| `campaigns/` | batches of runs with pass/fail criteria |
| `shrinking/` | minimises a failing run |
| `report/` | the HTML pages |
| `sim/`, `live/` | simulated and real clusters |
| `systems/` | adapters for third-party systems |
| `accounts/` | the harness checks its own work |

`campaign`, `conduct`, `entry`, `gate`, `search`, `spent` and `twin` are backward-compatible module aliases.
"""
