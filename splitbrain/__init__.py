"""Splitbrain's public API (docs/api.md): ``run``, ``hunt`` and ``check``, and the types that protocols are made of.

Submodules ``adapters``, ``checkers``, ``faults`` and ``workloads`` are for their authors, ``strategies`` is for
Hypothesis, and ``fleet`` is the fleet's client. Names are imported on first use, so importing this package costs
almost nothing.
"""

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from harness.errors import HarnessError, UsageError
    from harness.running.drivers.violation import Violation
    from harness.sim.stepper import Stepper
    from nodes.declarations import agreed, bounded, durable, never_decreases
    from nodes.description import Bug, Draws, Membership, Roles, System, WatchesHosts, builder, regressions
    from nodes.kernel import (
        CancelTimer,
        Effect,
        Event,
        Message,
        Now,
        Persist,
        Receive,
        Record,
        Reply,
        Request,
        Send,
        SetTimer,
        Start,
        Stored,
        Timer,
        Trace,
        error,
    )
    from nodes.kv import KeyValue
    from nodes.promises import Group, Promises
    from nodes.sessions import Sessions
    from splitbrain._api import Outcome, check, hunt, run

__all__ = [
    "Bug",
    "CancelTimer",
    "Draws",
    "Effect",
    "Event",
    "Group",
    "HarnessError",
    "KeyValue",
    "Membership",
    "Message",
    "Now",
    "Outcome",
    "Persist",
    "Promises",
    "Receive",
    "Record",
    "Reply",
    "Request",
    "Roles",
    "Send",
    "Sessions",
    "SetTimer",
    "Start",
    "Stepper",
    "Stored",
    "System",
    "Timer",
    "Trace",
    "UsageError",
    "Violation",
    "WatchesHosts",
    "agreed",
    "bounded",
    "builder",
    "check",
    "durable",
    "error",
    "hunt",
    "never_decreases",
    "regressions",
    "run",
]

_SOURCES = {
    "harness.errors": "HarnessError UsageError",
    "harness.running.drivers.violation": "Violation",
    "harness.sim.stepper": "Stepper",
    "nodes.declarations": "agreed bounded durable never_decreases",
    "nodes.description": "Bug Draws Membership Roles System WatchesHosts builder regressions",
    "nodes.kernel": "CancelTimer Effect Event Message Now Persist Receive Record "
    "Reply Request Send SetTimer Start Stored Timer Trace error",
    "nodes.kv": "KeyValue",
    "nodes.promises": "Group Promises",
    "nodes.sessions": "Sessions",
    "splitbrain._api": "Outcome check hunt run",
}
_SUBMODULES = ("adapters", "checkers", "faults", "fleet", "strategies", "workloads")

if not TYPE_CHECKING:  # so that type checkers reject unknown names

    def __getattr__(name: str) -> object:
        if name in _SUBMODULES:
            return import_module(f"splitbrain.{name}")
        module = next((module for module, names in _SOURCES.items() if name in names.split()), None)
        if module is None:
            raise AttributeError(f"module 'splitbrain' has no attribute {name!r}")
        with import_module("splitbrain_loader.names").own_packages():
            value = globals()[name] = getattr(import_module(module), name)
        return value

    def __dir__() -> list[str]:
        return [*__all__, *_SUBMODULES]
