"""Crash points: the variants of ``step`` for real programs, and the interface that they use.

A point is a file operation, a log line or a send, named like ``sync wal/#.log``. One thread is held just before it,
the program's other threads run on for a moment, and then the node crashes or the thread goes on. A run's nemesis
driver injects these faults itself (harness/running/faults/), because a sweep chooses its
points while the run goes on.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Literal, NamedTuple, Protocol

from msgspec.structs import replace

from nemeses.family import LIFE, Parameter, Shape, Slot, single
from nemeses.fault import Fault
from nemeses.phrases import Phrase, number
from nemeses.port import Interface, PowerPort, ProcessPort
from splitbrain_io.english import listing

CRASH_AT, SWEEP, SWEEP_POWER = "crash-at", "sweep", "sweep-power-loss"
HOLD_AT = "hold-at"
SWEEP_HOLDS = "sweep-holds"
KILL, POWER_LOSS = "kill", "power-loss"
SERVICE, RECOVERY = "service", "recovery"
LEADER, FOLLOWER = "leader", "follower"
POINT_TARGETS = ("all", "leader", "followers")
"""the targets that can be decided at the moment at which a node reaches a point"""
HOLDS_MS = (0, 20, 300)
"""A sweep's holds: the other threads are caught in their work, can respond, or also do their periodic work."""
CAPABILITY, SWEEPS = f"step:{CRASH_AT}", (f"step:{SWEEP}", f"step:{SWEEP_POWER}")
HOLDS = (f"step:{HOLD_AT}", f"step:{SWEEP_HOLDS}")
DELAYS_MS = (10, 2, 100)
"""A sweep's holds without a crash: time for other threads' requests, single steps, or periodic work."""
HOLD_MS_MAX, MS_MAX, FIRST_MS = 60_000, 86_400_000, 500


class Arrival(NamedTuple):
    """A thread that has reached a point. ``role`` is ``RECOVERY`` until the node has started, then ``LEADER`` or
    ``FOLLOWER``, or ``SERVICE`` while no leader is known.
    """

    node: str
    role: str
    point: str


class Delay(NamedTuple):
    """Lets a thread continue after this time."""

    ms: int


Answer = Literal["hold", "pass", "ignore"] | Delay
"""``pass`` and ``ignore`` let the thread continue. After ``ignore``, its point goes unreported for a moment."""


class PointPort(ProcessPort, Protocol):
    """Intercepts the system calls of nodes."""

    async def hold(self, decide: Callable[[Arrival], Answer], is_over: Callable[[], bool]) -> Arrival | None:
        """Return the first arrival that ``decide`` holds, or None once ``is_over``. The thread waits for good."""
        ...

    def role(self, node: str) -> str:
        """Return the node's current role, as in ``Arrival``."""
        ...


class LockPointPort(PointPort, Protocol):
    """Also has points at the calls that lock and map files."""


def interfaces(fault: Fault) -> tuple[Interface, ...]:
    """Return the interfaces that a fault uses because of its parameters."""
    return (PowerPort,) if is_at_points(fault) and how(fault) == POWER_LOSS else ()


def is_at_points(fault: Fault) -> bool:
    return fault.family == "step" and fault.shape in (CRASH_AT, SWEEP, SWEEP_POWER, HOLD_AT, SWEEP_HOLDS)


def is_hold(fault: Fault) -> bool:
    """Return whether a fault holds threads without crashing their node."""
    return fault.family == "step" and fault.shape in (HOLD_AT, SWEEP_HOLDS)


def watches(fault: Fault, arrival: Arrival) -> bool:
    """Return whether the node of ``arrival`` is among a fault's targets."""
    if isinstance(fault.target, str):
        return {"leader": LEADER, "followers": FOLLOWER}.get(fault.target) in (None, arrival.role)
    return arrival.node in fault.target


def how(fault: Fault) -> str:
    """Return how a sweep, or a crash at a point, brings down a node."""
    return POWER_LOSS if fault.shape == SWEEP_POWER else str(fault.parameters.get("how", KILL))


def phrase(targets: list[str], detail: dict[str, Any]) -> Phrase:
    """Describe a crash at a point, as in: n1 crashed 20 ms after a thread was held before "sync wal"."""
    crashed = "lost power" if detail.get("how") == POWER_LOSS else "crashed"
    if "point" not in detail:
        return Phrase(listing(targets) or "a node", "", "reached no crash point")
    place = f'the point "{detail["point"]}"'
    if detail.get("shape") == HOLD_AT:
        threads = f"threads of {listing(targets) or 'a node'}"
        return Phrase(threads, "were", f"held for {number(detail, 'hold_ms')} ms at {place}")
    # The node may have recovered before the probe, or while the thread was held.
    place += ", reached before the restarted node passed a probe" if detail.get("during") == RECOVERY else ""
    held = f"{crashed} after a thread was held for {number(detail, 'hold_ms')} ms at {place}"
    return Phrase(listing(targets) or "a node", "", held, f"{crashed} at {place}")


def _whole_run(family: str, shape: Shape, slot: Slot) -> list[Fault]:
    return [replace(fault, start_ms=min(fault.start_ms, FIRST_MS)) for fault in single(family, shape, slot)]


def _sweep(name: str, doc: str, *uses: Interface) -> Shape:
    forever = (10**9, 10**9)
    return Shape(
        name,
        doc,
        1,
        (("all", 1),),
        percent=forever,
        by_name=True,
        series=_whole_run,
        third_party=True,
        uses=(PointPort, *uses),
    )


_POINT = Parameter("point", 0, 0, lambda _: "sync .", names=True, doc="the name of the crash point")
_DELAY = Parameter("hold_ms", 1, HOLD_MS_MAX, lambda s: s.choice(DELAYS_MS), doc="how long a thread waits")
PARAMETERS = (
    _POINT,
    Parameter(
        "during",
        0,
        0,
        lambda _: SERVICE,
        (SERVICE, RECOVERY),
        doc="whether the node has finished starting, or is recovering from another fault",
    ),
    Parameter("nth", 1, 1_000_000, lambda _: 1, doc="which matching step, counted from 1"),
    Parameter(
        "hold_ms", 0, HOLD_MS_MAX, lambda s: s.choice(HOLDS_MS), doc="how long the other threads run on"
    ),
    Parameter("how", 0, 0, lambda _: KILL, (KILL, POWER_LOSS), doc="how the node crashes"),
    Parameter("down_ms", 0, MS_MAX, lambda _: 0, doc="how long the node stays down"),
)
SHAPES = (
    Shape(
        CRASH_AT,
        "a thread is held just before a crash point, and then its node crashes",
        0,
        parameters=PARAMETERS,
        third_party=True,
        takes=(LIFE,),
        uses=(PointPort,),
    ),
    _sweep(SWEEP, "nodes are killed at the least tried crash points, one after another"),
    _sweep(SWEEP_POWER, "nodes lose power at the least tried crash points, one after another", PowerPort),
    Shape(
        HOLD_AT,
        "threads wait just before a point, one at a time, and then go on",
        0,
        parameters=(_POINT, _DELAY),
        third_party=True,
        uses=(PointPort, LockPointPort),
    ),
    _sweep(
        SWEEP_HOLDS,
        "threads wait at the least tried points, one point after another, and nothing crashes",
        LockPointPort,
    ),
)
