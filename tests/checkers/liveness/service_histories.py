"""Histories of a service under faults, for the liveness checkers."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from checkers.history import Op
from checkers.liveness.progress import Progress
from checkers.result import Result
from tests.checkers.liveness.fault_events import (
    NODES,
    OPTIONS,
    TIMEOUT,
    nemesis,
)
from tests.checkers.traces import MS, Event, judge

FIVE = ("n0", "n1", "n2", "n3", "n4")
Outcome = Callable[[str, int, int], Any]
"""(node, key, ms) -> the error of a write; None if it succeeds"""


def history(outcome: Outcome, faults: Sequence[Op], asked: Sequence[str], keys: int = 2) -> list[Op]:
    """Return 10 s in which each node gets a write on each key every 200 ms. The last of them are the final phase."""
    ops = [nemesis(0, "phase", name="main"), nemesis(9000, "phase", name="final"), *faults]
    for ms in range(10, 10_000, 200):
        for node in asked:
            for key in range(keys):
                error, process = outcome(node, key, ms), len(ops)
                kind, took = (
                    ("ok", 5) if error is None else ("info", 150) if error == TIMEOUT else ("fail", 5)
                )
                ops.append(Op(-1, ms * MS, process, "invoke", "write", key, node=node))
                ops.append(Op(-1, (ms + took) * MS, process, kind, "write", key, node=node, error=error))
    ops.sort(key=lambda op: op.time)
    for index, op in enumerate(ops):
        op.index = index
    return ops


def run(checker: Any, ops: list[Op], *events: Event, **options: Any) -> Result:
    options = {**OPTIONS, **options}
    started: list[Event] = [(node, "started", {}, 0) for node in options["nodes"]]
    return judge(checker, *started, *sorted(events, key=lambda event: event[-1]), ops=ops, **options)


def check(outcome: Outcome, faults: Sequence[Op] = (), *events: Event, **options: Any) -> Result:
    return run(Progress(), history(outcome, faults, options.get("nodes", NODES)), *events, **options)


def down(first: int, last: int = 10_000, nodes: Sequence[str] = FIVE, error: Any = TIMEOUT) -> Outcome:
    return lambda node, _key, ms: error if node in nodes and first <= ms < last else None


def unready(node: str, first: int, last: int = 20_000, **data: Any) -> list[Event]:
    return [(node, "ready", {"ready": False, **data}, first), (node, "ready", {"ready": True, **data}, last)]


def restarted(node: str, first: int, last: int = 20_000, **data: Any) -> list[Event]:
    """Return the events of a node that starts again at ``first``, and is not ready until ``last``."""
    return [(node, "started", {}, first), *unready(node, first, last, **data)]
