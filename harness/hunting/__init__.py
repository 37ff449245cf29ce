"""``splitbrain hunt``: a random search over all workloads, faults and settings that a system supports.

| module | what |
|---|---|
| `ground` | the workloads that a system answers, and the faults that it can have |
| `draw` | the specification of one run, drawn by its seed |
| `hunter` | makes runs until the hunt is over |
| `display` | the progress of a hunt on a terminal |
"""
