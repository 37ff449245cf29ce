"""Specialized linearizability checks ("engines") that avoid a general search, mostly by assuming unique elements.

| module | contents |
|---|---|
| containers | engines for FIFO, priority and unordered queues, and for stacks |
| appends | the engine for append-only lists and strings |
| sets, counter, mutex | the engines for sets, counters and locks |
| elements | helper: groups a container's operations by element |
| blocks | helper: checks a known order of operations against real time |
| timeline | helper: places the histories of all keys on one time axis |

Each engine's module explains why its method is correct.
"""
