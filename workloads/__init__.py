"""Workloads: what clients do to a system, and which checkers verify the result.

| module | what |
|---|---|
| ``port`` | the interfaces ``Workload``, ``Client`` and ``Call`` |
| ``generators`` | generators of operations, and their combinators |
| ``invocation`` | operations written by hand |
| ``register``, ``bank``, ``queue``... | the workloads (docs/workload-reference.md) |
| ``keys`` | keys that are used for a while and then retired |
| ``grow_only`` | what ``g_set`` and ``broadcast`` share |
| ``holding`` | what ``locks`` and ``lease`` share |
| ``replies`` | turning a node's reply into a completion |
| ``options`` | options of workloads, with defaults and bounds |
| ``user_file`` | user-defined workloads, loaded from files |
| ``drivers`` | calls of a user's own functions |
| ``registry`` | all workloads by name, also those of other packages |
"""

from splitbrain_loader import installations, old_imports

__path__ = installations.search_path(__name__, __path__)
old_imports.install()
