"""The base class of online checkers that process a history one op at a time.

``Running`` pairs the ops (checkers/kernels/paired.py), and calls ``began`` for each invocation and ``ended`` for each
completion. ``check`` feeds a whole history to the same code, so online and batch checking give the same verdict on
every prefix. An operation that is still open counts as one with an unknown outcome.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from checkers.declarations import option_value
from checkers.history import Op
from checkers.kernels.paired import Paired
from checkers.record import Record
from checkers.result import Anomaly, Result, Verdict

KEPT_MAX = 20
"""anomalies of each type that are kept; the rest are only counted"""


class Findings:
    """The anomalies found so far: all are counted, the first few of each type are kept with explanations."""

    def __init__(self) -> None:
        self.counts: dict[str, int] = {}
        self._kept: list[Anomaly] = []

    def room(self, kind: str) -> bool:
        """Count an anomaly of type ``kind``. Return whether the per-type limit still allows to ``keep`` it."""
        count = self.counts[kind] = self.counts.get(kind, 0) + 1
        return count <= KEPT_MAX

    def keep(self, kind: str, ops: Iterable[int], explanation: str, /, **data: Any) -> None:
        self._kept.append(Anomaly(kind, sorted(set(ops)), explanation=explanation, data=data))

    def copy(self) -> Findings:
        copy = Findings()
        copy.counts = dict(self.counts)
        copy._kept = list(self._kept)
        return copy

    def anomalies(self, order: tuple[str, ...]) -> list[Anomaly]:
        """Return the kept anomalies, sorted by type in the checker's order, then in the order of their discovery."""
        return sorted(self._kept, key=lambda a: order.index(a.type))

    def words(self, order: tuple[str, ...]) -> str:
        """Summarize the anomaly counts, such as ``found 2 lost, 1 stale``."""
        return "found " + ", ".join(f"{self.counts[k]} {k}" for k in order if k in self.counts)


def conclude(
    name: str, order: tuple[str, ...], found: Findings, coverage: dict[str, Any], unknown: str = ""
) -> Result:
    """Build a result: invalid if ``found`` has anomalies, else unknown if ``unknown`` gives a reason, else valid."""
    coverage = {**coverage, "anomalies": sum(found.counts.values())}
    if len(found.counts) > 1:
        coverage["by_type"] = {kind: found.counts[kind] for kind in order if kind in found.counts}
    if found.counts:
        return Result("invalid", name, found.anomalies(order), found.words(order), coverage)
    return Result("unknown" if unknown else "valid", name, why=unknown, coverage=coverage)


class Running(Paired):
    """The base class of checkers that process one op at a time. An instance holds the state for one history.

    Its methods raise MalformedHistoryError for an op that is inconsistent with the preceding ops or has a malformed
    value.
    """

    name: str = ""
    anomalies: tuple[str, ...] = ()
    """every type that the checker can report, in the order of its results"""

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__()
        self.options: Mapping[str, Any] = options or {}
        self.found = Findings()

    def option(self, name: str) -> Any:
        """Return an option of ``accepts``, or its default. Raises ValueError for a value of another type."""
        return option_value(self, self.options, name)

    def observe_all(self, ops: Sequence[Op]) -> None:
        observe = self.observe
        for op in ops:
            observe(op)

    def violated(self) -> bool:
        """Return whether a violation was found that no later op can undo."""
        return bool(self.found.counts)

    def verdict(self) -> Verdict:
        return self.result().verdict

    def check(self, record: Record) -> Result:
        """Check a whole record with a fresh instance."""
        fresh = type(self)(record.options)
        fresh.observe_all(record.history)
        return fresh.result()

    def result(self) -> Result:
        """Check the ops so far, without changing any state."""
        raise NotImplementedError
