"""``splitbrain hunt``: a random search over all workloads, faults and settings that a system supports.

| module | what |
|---|---|
| `space` | determines which workloads and faults a system supports |
| `draw` | generates a random run specification from a seed |
| `hunter` | executes runs until a limit is reached |
| `display` | the progress of a hunt on a terminal |
"""
