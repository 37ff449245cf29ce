"""What a workload needs (docs/extending.md)."""

from splitbrain_loader.names import own_packages

with own_packages():
    from checkers.history import Op
    from workloads import generators
    from workloads.invocation import Invocation
    from workloads.port import Call, CallError, CallTimeoutError, Client, Workload

__all__ = ["Call", "CallError", "CallTimeoutError", "Client", "Invocation", "Op", "Workload", "generators"]
