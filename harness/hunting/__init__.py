"""``splitbrain hunt``: a random search over all workloads, faults and settings that a system supports.

| module | what |
|---|---|
| `space` | determines which workloads and faults a system supports |
| `long_draw`, `short_draw` | generate the specification of a long run, and of a short one, from a seed |
| `aiming` | derives a short run from the one before, by a fault at one of its moments |
| `short_runs` | executes a batch of short runs in memory |
| `code_coverage` | measures which lines and branches of the protocol the runs execute |
| `hunter` | executes runs until a limit is reached |
| `display` | the progress of a hunt on a terminal |
"""
