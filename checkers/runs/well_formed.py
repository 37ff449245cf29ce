"""Is this a well-formed history? ("well-formed")

All other checkers rely on these rules. A history that breaks one says nothing about the system that made it, so the
verdict is unknown, never invalid.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from checkers.declarations import BOOLEAN, Anomalies, AnomalyType, Option
from checkers.faults import KEPT, PHASE
from checkers.history import NEMESIS, Op
from checkers.record import Record
from checkers.result import Anomaly, Result
from splitbrain_io.english import count

KEPT_MAX = 20


class WellFormed:
    name = "well-formed"
    summary = "Is this a well-formed history?"
    guarantee = "The history is well-formed, so the other checkers can analyze it."
    accepts = (
        Option(
            "whole", BOOLEAN, "whether the history is complete, so that nothing may still be pending", False
        ),
    )
    anomalies = Anomalies(
        AnomalyType("ill-formed-index", "ops are not numbered by their position"),
        AnomalyType("ill-formed-time", "time goes back from one op to the next"),
        AnomalyType("ill-formed-busy", "a process invoked an operation while it had an open one"),
        AnomalyType("ill-formed-answer", "a completion lacks the function or the key of its invocation"),
        AnomalyType("ill-formed-retired", "a process invoked again after an unknown outcome"),
        AnomalyType("ill-formed-fault", "a fault did not start once and then stop, or stay, once"),
        AnomalyType(
            "ill-formed-open", "an operation or a fault is still open at the end of a complete history"
        ),
    )

    def check(self, record: Record) -> Result:
        found = list(_violations(record.history, whole=bool(record.options.get("whole", False))))
        coverage = {"ops": len(record.history), "violations": len(found)}
        if found:
            rest = f" ({count(len(found), 'violation')} in total)" if len(found) > 1 else ""
            why = f"the history is malformed: {found[0].explanation}{rest}"
            return Result("unknown", self.name, found[:KEPT_MAX], why, coverage)
        if not record.history:
            return Result("unknown", self.name, why="the history is empty", coverage=coverage)
        return Result("valid", self.name, coverage=coverage)


def _violations(history: Sequence[Op], *, whole: bool) -> Iterator[Anomaly]:
    clients, nemesis = _Clients(), _Nemesis()
    before = 0
    for position, op in enumerate(history):
        if op.index != position:
            yield _broken("index", op, f"is at position {position}, but has index {op.index}")
        if op.time < before:
            yield _broken("time", op, f"has time {op.time} ns, earlier than the previous op ({before} ns)")
        before = op.time
        yield from nemesis.see(op) if op.process == NEMESIS else clients.see(op)
    if whole:
        yield from clients.left()
        yield from nemesis.left()


class _Clients:
    """A validator of client ops. ``open`` maps each process to its pending invocation; ``retired`` holds the
    processes that had an unknown outcome and must not invoke again.
    """

    def __init__(self) -> None:
        self.open: dict[int | str, Op] = {}
        self.retired: dict[int | str, Op] = {}

    def see(self, op: Op) -> Iterator[Anomaly]:
        process = op.process
        if op.type == "invoke":
            if process in self.open:
                yield _broken("busy", op, f"is invoked while op {self.open[process].index} is still pending")
            elif process in self.retired:
                known = self.retired[process].index
                yield _broken("retired", op, f"reuses the process of op {known}, whose outcome is unknown")
            self.open[process] = op
            return
        invoked = self.open.pop(process, None)
        if op.type == "info":
            self.retired[process] = op
        if invoked is None:
            yield _broken("answer", op, f"has type {op.type}, but no matching invocation")
        elif invoked.f != op.f or invoked.key != op.key:
            asked = f"op {invoked.index} ({invoked.f} on key {invoked.key!r})"
            yield _broken(
                "answer",
                op,
                f"has type {op.type} and key {op.key!r}, but its invocation is {asked}",
            )

    def left(self) -> Iterator[Anomaly]:
        for op in self.open.values():
            yield _broken("open", op, "was never completed")


class _Nemesis:
    """Validates nemesis ops. By fault number, ``open`` has active faults' start ops, ``over`` the rest's last ops."""

    def __init__(self) -> None:
        self.open: dict[int, Op] = {}
        self.over: dict[int, Op] = {}

    def see(self, op: Op) -> Iterator[Anomaly]:
        value: Any = op.value
        if op.f == PHASE or not isinstance(value, dict) or type(value.get("fault")) is not int:
            return
        number, phase = value["fault"], value.get("phase")
        if phase == "start":
            if number in self.open or number in self.over:
                yield _broken("fault", op, f"starts fault {number} a second time")
            self.open[number] = op
            return
        started = self.open.pop(number, None)
        if number in self.over:
            yield _broken("fault", op, f"ends fault {number} a second time")
        elif started is None and phase in ("stop", KEPT):
            yield _broken("fault", op, f"stops fault {number}, which never started")
        elif started is not None and phase == "unfired":
            yield _broken(
                "fault", op, f"marks fault {number} as unfired, but the fault started at op {started.index}"
            )
        self.over[number] = op

    def left(self) -> Iterator[Anomaly]:
        for number, op in self.open.items():
            yield _broken("open", op, f"starts fault {number}, which was never healed")


def _broken(rule: str, op: Op, text: str) -> Anomaly:
    who = op.f if op.process == NEMESIS else f"client {op.process}'s {op.f}"
    return Anomaly(f"ill-formed-{rule}", [op.index], explanation=f"op {op.index} ({who}) {text}")
