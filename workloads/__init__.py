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

from pkgutil import extend_path

from splitbrain_loader import old_imports

# A user's directory of this name without an __init__.py would be hidden by this package, so it is searched too.
__path__ = extend_path(__path__, __name__)

old_imports.install()
