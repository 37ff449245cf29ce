"""Maintenance: a third-party system's own operations, such as compactions and checkpoints, run beside the workload.

They disable no node, and are most revealing when other faults interrupt them. ``periods`` therefore plans them for
the whole run, without regard to the other faults.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import Any, Protocol

import msgspec
from msgspec.structs import replace

from nemeses.draws import Draws, weighted
from nemeses.family import (
    REACHABLE,
    TIMELY_MESSAGES,
    Effect,
    Family,
    Parameter,
    Shape,
    Shrinking,
    Words,
    linger,
)
from nemeses.fault import Fault
from nemeses.phrases import Phrase, mapping
from nemeses.port import BasePort
from nemeses.targets import resolve
from splitbrain_io.english import count, listing

NAME = "maintenance"
NAMED_MAX = 3
"""how many operations a description names"""
ALL = "all"
"""the value of the parameter ``operation`` that mixes all operations"""
PERIOD_MS = (1_500, 5_000)
FIRST_PERCENT, LAST_PERCENT = 3, 90
"""the part of the main phase that has maintenance"""
WORKERS_MAX = 16


class Outcomes(msgspec.Struct, omit_defaults=True):
    """How often an operation succeeded and failed, and its last error."""

    ok: int = 0
    failed: int = 0
    error: str = ""


class Work(msgspec.Struct, frozen=True):
    """Maintenance on ``nodes``: each of the ``workers`` runs one operation after another, ``pause_ms`` apart."""

    nodes: Sequence[str]
    operations: Sequence[str]
    """those to choose from; empty: all"""
    workers: int
    pause_ms: int
    draws: Draws


class MaintenancePort(BasePort, Protocol):
    """Runs the maintenance operations that a third-party system declares."""

    async def maintenance_operations(self) -> Sequence[str]:
        """Return the names of the operations; none if no node has told them yet."""
        ...

    def maintaining(self, work: Work) -> AbstractAsyncContextManager[Mapping[str, Outcomes]]:
        """Do the work until the context ends. The outcomes, by operation, are complete after that."""
        ...


@asynccontextmanager
async def applied(fault: Fault, port: MaintenancePort, stream: Draws) -> AsyncIterator[Effect]:
    """Run operations until the fault ends. It took effect if one of them succeeded."""
    chosen = await resolve(fault.target, port, stream)
    known = await port.maintenance_operations()
    usual = stream.choice(known) if known and stream.below(2) else ALL
    operation = str(fault.parameters.get("operation", usual))
    work = Work(
        nodes=chosen.nodes,
        operations=[] if operation == ALL else [operation],
        workers=int(fault.parameters["workers"]),
        pause_ms=int(fault.parameters["pause_ms"]),
        draws=stream,
    )
    detail = {"shape": fault.shape, **chosen.detail, **fault.parameters, "operation": operation}
    effect = Effect(list(chosen.nodes), detail)
    since = port.now()
    async with port.maintaining(work) as outcomes:
        yield effect
        await linger(fault, port, since)
    has_succeeded = any(one.ok for one in outcomes.values())
    effect.evidence = {"operations": msgspec.to_builtins(outcomes), "bit": has_succeeded}
    if not has_succeeded:
        errors = (f"{name} failed: {one.error}" for name, one in outcomes.items())
        effect.evidence["idle"] = next(errors, "no operation was completed")


def periods(shapes: Sequence[Shape], nodes: Sequence[str], limit_ms: int, stream: Draws) -> list[Fault]:
    """Plan a run's maintenance on ``nodes``: one period after another, each at the pace of one of the ``shapes``."""
    faults = []
    start_ms = limit_ms * FIRST_PERCENT // 100
    last_ms = limit_ms * LAST_PERCENT // 100
    while start_ms < last_ms:
        stop_ms = start_ms + stream.between(*PERIOD_MS)
        if last_ms - stop_ms < PERIOD_MS[0]:
            stop_ms = last_ms
        shape = weighted(stream, [(one, one.weight) for one in shapes])
        target = tuple(nodes) if weighted(stream, shape.targets) == "all" else (stream.choice(nodes),)
        faults.append(
            Fault(
                start_ms=start_ms,
                stop_ms=stop_ms,
                family=NAME,
                shape=shape.name,
                target=target,
                parameters=shape.draw(stream),
            )
        )
        start_ms = stop_ms
    return faults


def with_operations(detail: dict[str, Any], evidence: Mapping[str, Any]) -> dict[str, Any]:
    """Add the operations that ran to a recorded detail. One that failed counts, because it may have done a part."""
    names = sorted(mapping(evidence.get("operations")))
    return detail | {"operations": names} if names else detail


def operation_names(detail: Mapping[str, Any]) -> list[str]:
    """Return the operations that ran, or else the one that was chosen; an empty list if neither is known."""
    operation = str(detail.get("operation", ALL))
    return list(detail.get("operations") or ([] if operation == ALL else [operation]))


def _phrase(targets: list[str], detail: dict[str, Any]) -> Phrase:
    names = operation_names(detail)
    what = "maintenance operations"
    if names:
        what = f"the maintenance operation{'s' * (len(names) > 1)} {listing(names, NAMED_MAX)}"
    return Phrase(listing(targets) or "a node", "", f"ran {what}")


def _observed(evidence: dict[str, Any]) -> str:
    parts = []
    for name, outcomes in evidence.get("operations", {}).items():
        part = f"{name} succeeded {count(outcomes.get('ok', 0), 'time')}"
        if outcomes.get("failed"):
            part += f" and failed {count(outcomes['failed'], 'time')} ({outcomes.get('error')})"
        parts.append(part)
    return "; ".join(parts)


def _pinned(fault: Fault, detail: dict[str, Any]) -> list[Fault]:
    return [replace(fault, parameters={**fault.parameters, "operation": detail.get("operation", ALL)})]


def _pace(name: str, doc: str, pause_ms: tuple[int, int]) -> Shape:
    parameters = (
        Parameter(
            "pause_ms", 0, 3_600_000, lambda s: s.between(*pause_ms), doc="the mean time between operations"
        ),
        Parameter(
            "workers", 1, WORKERS_MAX, lambda s: s.choice((1, 1, 2, 3)), doc="how many operations run at once"
        ),
        Parameter(
            "operation",
            0,
            0,
            lambda _: ALL,
            names=True,
            doc=f"the name of one operation, or `{ALL}`; by default, either is chosen at random",
            optional=True,
        ),
    )
    return Shape(name, doc, 1, (("all", 3), ("one", 1)), parameters)


FAMILY = Family(
    NAME,
    "nodes run the system's maintenance operations, such as compaction",
    (
        _pace("occasional", "about once a second", (300, 1_500)),
        _pace("frequent", "many times a second", (10, 150)),
        _pace("continuous", "without a pause", (0, 0)),
    ),
    applied,
    takes=(TIMELY_MESSAGES,),
    needs=REACHABLE,
    uses=(MaintenancePort,),
    is_timed=False,
    words=Words(_phrase, _observed, rank=92),
    shrinking=Shrinking(pinned=_pinned),
    evidence="the node completed an operation",
    details="The [client file](client-reference.md#maintenance) names the operations. They run throughout the run, "
    "also during other faults. An operation that fails is no anomaly, and a node may be slow meanwhile.",
)
