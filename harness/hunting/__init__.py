"""``splitbrain hunt``: a random search over all workloads, faults and settings that a system supports.

| module | what |
|---|---|
| `space` | determines which workloads and faults a system supports |
| `preparation` | what a hunt finds out before its first run |
| `trials` | tries a third-party system's workloads on a shared cluster |
| `first_runs` | the order of the first runs on a real cluster |
| `run_length` | makes a run on a real cluster last until its locks and leases have expired |
| `recipe`, `short_recipes` | how a kind of run is declared and chosen; the table of short runs |
| `generate_long_run` | generates the specification of a long run from a seed, by a table of recipes |
| `sweeps` | the same for a run that sweeps over crash points |
| `generate_short_run` | the same for a short run |
| `generate_dense_run` | the same for a short run whose faults fire many times |
| `generate_strained_run` | the same for a short run with large values on slow links, or with drifting clocks |
| `maintenance` | adds maintenance to some runs on real clusters |
| `situations` | finds the situations that a short run passed through |
| `frontier` | remembers them, and chooses the one from which the search continues |
| `mutate_run` | derives a short run from an earlier one, by faults at one of its moments |
| `execute_short_runs` | executes a batch of short runs in memory |
| `code_coverage` | measures which lines and branches of the protocol the runs execute |
| `scheduler` | the limits of a hunt, and what the three schedulers share |
| `simulated_scheduler`, `real_scheduler` | choose the next run in simulation; on real clusters |
| `orchestration` | the steps of a hunt, for the command and the Python API |
| `display` | the progress of a hunt on a terminal |

Short runs include membership changes, lagging nodes and unreliable links. If the protocol can increase its timeouts,
some runs have network delays that exceed the initial timeouts.
"""
