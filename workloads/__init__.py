"""Workloads: what clients do to a system, and which checkers verify the result.

| module | what |
|---|---|
| ``port`` | the interfaces ``Workload``, ``Client`` and ``Call`` |
| ``generators`` | generators of operations, and their combinators |
| ``invocation`` | operations written by hand |
| ``register`` | reads, writes, compare-and-sets of a few keys |
| ``list_append``, ``rw_register`` | transactions over lists, over registers |
| ``long_fork`` | reads that see two writes in different orders |
| ``bank`` | transfers between accounts |
| ``g_set``, ``or_set`` | sets: grow-only; with removal |
| ``counters`` | grow-only and increment/decrement counters |
| ``lww_register`` | last-write-wins registers |
| ``broadcast`` | messages that must reach all nodes |
| ``kafka`` | logs of messages with committed offsets |
| ``queue`` | jobs that are enqueued, and dequeued once |
| ``locks``, ``lease`` | locks and elections; leases |
| ``notes_tasks_locks`` | three workloads in one run |
| ``unique_ids``, ``echo`` | unique id generation; echo requests |
| ``membership`` | the members that each node sees |
| ``keys`` | keys that are used for a while and then retired |
| ``grow_only`` | what ``g_set`` and ``broadcast`` share |
| ``holding`` | what ``locks`` and ``lease`` share |
| ``replies`` | turning a node's reply into a completion |
| ``options`` | options of workloads, with defaults and bounds |
| ``user_file`` | user-defined workloads, loaded from files |
| ``registry`` | all workloads by name, also those of other packages |
"""

from pkgutil import extend_path

# A user's directory of this name without an __init__.py would be hidden by this package, so it is searched too.
__path__ = extend_path(__path__, __name__)
