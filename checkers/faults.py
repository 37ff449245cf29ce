"""The faults and phases of a run, read from the nemesis' ops in its history (docs/formats.md)."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

import msgspec

from checkers.history import NEMESIS, Op
from checkers.runs.earlier import upgrade_fault
from splitbrain_io.english import listing
lazy from checkers import columns

PHASE = "phase"
MAIN, FINAL = "main", "final"
PROBE = "probe"
"""the ops that record the proof of service, which follows the final reads (checkers/liveness/proof.py)"""
KEPT = "kept"
"""the phase of the op that holds the evidence of a permanent fault, which has no ``stop``"""

# Capabilities that a fault can take from its target nodes. "life": the process is killed. "perhaps life": it may
# crash as a result. "motion": it is paused. Fault types may record further capabilities (docs/formats.md).
LIFE, STABILITY = "life", "perhaps life"
EXECUTION = "motion"
MESSAGES, TIMELY_MESSAGES = "messages", "timely messages"
CLOCK = "the clock"
HONESTY = "honesty"


class Fault(msgspec.Struct):
    """One fault of the schedule. If it has a ``start`` and no ``stop``, it was never healed in this history."""

    number: int
    family: str
    start: Op | None = None
    stop: Op | None = None
    unfired: Op | None = None
    kept: Op | None = None

    @property
    def permanent(self) -> bool:
        """Whether the fault was injected with the intention never to heal it."""
        return self.start is not None and self.start.value.get("permanent") is True

    @property
    def skipped(self) -> str:
        """Why the run gave up on its remaining faults before this one; an empty string if it did not."""
        return "" if self.unfired is None else str(self.unfired.value.get("skipped", ""))

    @property
    def detail(self) -> dict[str, Any]:
        """The parameters that the fault was scheduled with; ``{}`` if none were recorded."""
        return _mapping(self.start, "detail")

    @property
    def evidence(self) -> dict[str, Any]:
        """The measurements of the fault's effect, such as dropped messages; ``{}`` if none were recorded."""
        return _mapping(self.stop or self.kept, "evidence")

    @property
    def took_effect(self) -> bool:
        """Whether the fault had an observable effect on its targets. Histories store this as ``bit``."""
        return self.evidence.get("bit") is True

    @property
    def acted(self) -> bool:
        """Whether the fault did something to its targets, even if it does not count as having taken effect."""
        return self.took_effect or self.evidence.get("acted") is True

    @property
    def is_observable(self) -> bool:
        """False if nothing at the node could confirm the fault's effect, so that ``took_effect`` is only a claim."""
        return self.evidence.get("observable") is not False

    @property
    def idle(self) -> str:
        """The recorded reason why the fault had no effect, or an empty string."""
        return str(self.evidence.get("idle", ""))

    @property
    def observed(self) -> dict[str, Any]:
        """The fault's raw measurements: ``evidence`` without the summary fields ``bit`` (whether the fault had an
        effect) and ``idle`` (why it had none). If no other fields exist, ``evidence`` is returned unchanged.
        """
        evidence = self.evidence
        summary = ("bit", "idle", "silent", "acted", "observable")
        return {name: seen for name, seen in evidence.items() if name not in summary} or evidence

    @property
    def targets(self) -> list[str]:
        return list(self._names("targets"))

    @property
    def takes(self) -> tuple[str, ...]:
        """What the targets lose during the fault, such as ``life`` for a kill or ``messages`` for a partition."""
        return self._names("takes")

    @property
    def needs(self) -> tuple[str, ...]:
        """The capabilities that the target nodes must have for the fault to be observable. For example, a pause needs
        ``life`` (a running process), because pausing a dead node has no effect.
        """
        return self._names("needs")

    def _names(self, field: str) -> tuple[str, ...]:
        value = self.start.value if self.start is not None else None
        names = value.get(field) if isinstance(value, dict) else None
        return tuple(str(name) for name in names) if isinstance(names, list | tuple) else ()

    @property
    def since(self) -> int:
        """When injection began, in ns. The ``start`` op can be later: it is recorded when injection ends."""
        assert self.start is not None
        value = self.start.value.get("since") if isinstance(self.start.value, dict) else None
        return min(value, self.start.time) if type(value) is int else self.start.time

    @property
    def until(self) -> int:
        """When healing began, in ns. The ``stop`` op can be later: it is recorded when the last target has healed."""
        assert self.stop is not None
        value = self.stop.value.get("until") if isinstance(self.stop.value, dict) else None
        return min(value, self.stop.time) if type(value) is int else self.stop.time

    def severed(self, node: str) -> frozenset[str]:
        """Return the nodes that this partition cut off from ``node``, in at least one direction."""
        one, two = self.sides or (frozenset(), frozenset())
        return two if node in one else one if node in two else frozenset()

    @property
    def sides(self) -> tuple[frozenset[str], frozenset[str]] | None:
        """The two groups of nodes between which this partition cuts links; None for a ring or another family."""
        groups = [g for g in self.detail.get("groups") or () if isinstance(g, list)]
        if self.family != "partition" or not 2 <= len(groups) <= 3:
            return None
        one, two = (groups[0], groups[2]) if self.detail.get("shape") == "bridge" else groups[:2]
        return frozenset(one), frozenset(two)

    @property
    def kind(self) -> str:
        """The fault's type and variant, such as ``partition:halves``; only the type if no variant was recorded."""
        shape = self.detail.get("shape")
        return f"{self.family}:{shape}" if isinstance(shape, str) else self.family

    def describe(self) -> str:
        """Format the fault for a message, such as ``fault 3 (partition:halves on n0, n1)``."""
        return f"fault {self.number} ({self.kind}{' on ' if self.targets else ''}{listing(self.targets)})"


def faults(history: Iterable[Op]) -> list[Fault]:
    """Extract the faults from a history, sorted by fault number. Malformed nemesis ops are ignored."""
    families: dict[int, str] = {}
    ops: dict[int, dict[str, Op]] = {}
    if isinstance(history, columns.History):
        history = history.rows(history.process == columns.NEMESIS)
    for op in history:
        value = op.value
        if op.process != NEMESIS or op.f == PHASE or not isinstance(value, dict):
            continue
        number, phase = value.get("fault"), value.get("phase")
        if type(number) is not int or phase not in ("start", "stop", "unfired", KEPT):
            continue
        families.setdefault(number, op.f)
        ops.setdefault(number, {})[phase] = op
    return [
        Fault(number, family, **upgrade_fault(family, ops[number]))
        for number, family in sorted(families.items())
    ]


def away(found: Iterable[Fault]) -> frozenset[str]:
    """Return the nodes that permanent faults keep from working: their targets, or a partition's smaller side.

    Nothing is demanded of these nodes at the end of a run.
    """
    permanent = [fault for fault in found if fault.permanent and fault.family != "membership"]
    nodes = {node for fault in permanent if fault.sides is None for node in fault.targets}
    for fault in permanent:
        if fault.sides is not None:
            nodes |= min(fault.sides, key=len)
    return frozenset(nodes)


def phase_of(op: Op) -> Any:
    """Return the name of the phase that a nemesis op begins; None for any other op."""
    return op.value.get("name") if op.f == PHASE and isinstance(op.value, dict) else None


def phase_position(history: Sequence[Op], name: str) -> int | None:
    """Return the position at which the phase ``name`` begins, or None."""
    return next((at for at, op in enumerate(history) if op.process == NEMESIS and phase_of(op) == name), None)


def _mapping(op: Op | None, field: str) -> dict[str, Any]:
    value = op.value.get(field) if op is not None and isinstance(op.value, dict) else None
    return value if isinstance(value, dict) else {}
