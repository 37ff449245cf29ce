"""Running: executes one plan in any environment, records what happens, and checks the record.

| module | purpose |
|---|---|
| `run` | one run, from its plan to its report |
| `phases` | the phases in order: startup, main phase, healing, final reads |
| `early_end` | ends a short run as soon as the system is well again |
| `requests` | the client requests of each phase |
| `client_threads` | hands a generator's operations to clients, and records them |
| `leader_routing` | sends clients to the leader if followers reject them |
| `caller` | one client's calls to nodes: timeouts, retries, errors |
| `functions` | calls a user's drivers and checks |
| `stack` | what those functions receive |
| `failed_assertion` | explains their failed assertions |
| `nemesis_driver` | executes the fault schedule |
| `point_crashes` | crashes a node at a crash point |
| `point_sweep` | chooses the least tried points, one crash after another |
| `point_tally` | counts the crashes at each point, in a file that runs share |
| `failed_requests` | failed requests as evidence of a fault's effect |
| `membership_changes` | adds and removes nodes as an operator would |
| `history_recorder` | writes the history |
| `online_checking` | checks operations during the run, and ends it at the first violation |
| `checking` | runs the checkers |
| `storm_results` | the results of a run that ended in a message storm |
| `resource_use` | measures the CPU time, memory and starvation of a run on a real cluster |
| `replay` | repeats a run and compares the output |
| `self_checks/` | the harness verifies its own work before it gives a verdict |
"""
