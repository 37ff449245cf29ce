"""Specialized linearizability checks ("engines") that avoid a general search, mostly by assuming unique elements.

| module | engine | how it decides |
|---|---|---|
| containers | queue, stack, priority-queue, unordered-queue | when each element was certainly inside |
| elements | none | groups the operations on a container |
| appends | append | reads of the whole object, which order the operations |
| sets | set | reads of the whole set, and of single elements |
| counter | counter | how many additions must have happened before each read |
| mutex | mutex | when each acquisition and release must have happened |
| blocks | none | operations that reads have ordered |
| timeline | none | the positions of all keys on one axis |

The docstring of each engine's module explains why its method is sufficient.
"""
