"""``splitbrain hunt``: a random search over all workloads, faults and settings that a system supports.

| module | what |
|---|---|
| `space` | determines which workloads and faults a system supports |
| `generate_long_run`, `generate_short_run` | generate the specification of a long run, and of a short one, from
a seed | | `mutate_run` | derives a short run from the one before, by a fault at one of its moments |
| `execute_short_runs` | executes a batch of short runs in memory |
| `code_coverage` | measures which lines and branches of the protocol the runs execute |
| `hunter` | executes runs until a limit is reached |
| `display` | the progress of a hunt on a terminal |
"""
