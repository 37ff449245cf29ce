"""The base class of checkers that consume ops and trace events one at a time, during a run or after it.

Checkers that need only client operations use checkers/running.py instead. The verdict does not depend on how ops and
trace events are interleaved, as long as each stream stays in order. ``check`` passes all ops, then all events.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from checkers.declarations import FOREVER_S, option_value
from checkers.faults import PROBE, Fault, away, faults
from checkers.history import NEMESIS, MalformedHistoryError, Op
from checkers.record import Record, TraceEvent
from checkers.requests import resolved
from checkers.result import Anomaly, Result, Verdict

SECOND = 1_000_000_000
MS = 1_000_000
KEPT_MAX = 5
"""anomalies of each type that are kept; the rest are only counted"""


class Stepwise:
    """The base class of incremental checkers of ops and trace events.

    Subclasses override what they need: ``observe`` (ops), ``observe_trace`` (events), ``result``, and ``violated`` if
    a later op or event can undo a violation.
    """

    name = ""
    anomalies: tuple[str, ...] = ()
    counted: tuple[str, ...] = ()
    """the kinds of trace events counted as ``events`` in the coverage, which callers compare with their count"""

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        self.options: dict[str, Any] = dict(options or {})
        self._found: list[Anomaly] = []
        self._counts: dict[str, int] = {}

    def option(self, name: str) -> Any:
        """Return an option of ``accepts``, or its default. Raises ValueError for a value of another type."""
        return option_value(self, self.options, name)

    def observe(self, op: Op) -> None:
        """Process the next op of the history."""

    def observe_trace(self, event: TraceEvent) -> None:
        """Process the next trace event, ignoring event kinds that the checker does not use."""

    def observe_all(self, ops: Iterable[Op]) -> None:
        observe = self.observe
        for op in ops:
            observe(op)

    @classmethod
    def is_traced(cls) -> bool:
        """Return whether the checker reads the trace, and not only the history."""
        return cls.observe_trace is not Stepwise.observe_trace

    def violated(self) -> bool:
        """Return whether a violation was found that nothing later can undo."""
        return bool(self._counts)

    def verdict(self) -> Verdict:
        """Return the verdict on the ops and events so far."""
        return self.result().verdict

    def result(self) -> Result:
        """Check the ops and events so far."""
        raise NotImplementedError

    def check(self, record: Record) -> Result:
        """Check a whole record with a fresh instance, adding the client operations to anomalies of log entries."""
        fresh = type(self)({"nodes": record.nodes, **record.options})
        fresh.observe_all(record.history)
        observe = fresh.observe_trace
        for event in record.trace:
            observe(event)
        return resolved(fresh.result(), record.history)

    def _report(
        self, kind: str, ops: Sequence[int], events: Sequence[int], explanation: str, /, **data: Any
    ) -> None:
        """Record a violation: all are counted, and the first few of each type are kept."""
        count = self._counts.get(kind, 0)
        self._counts[kind] = count + 1
        if count < KEPT_MAX:
            self._found.append(Anomaly(kind, list(ops), list(events), explanation, data))

    def _verdict(self, coverage: dict[str, Any], unknown: str, found: Sequence[Anomaly] = ()) -> Result:
        """Conclude: invalid with anomalies (earlier or ``found``), else unknown if given a reason, else valid."""
        anomalies = [*self._found, *found]
        if anomalies:
            return Result("invalid", self.name, anomalies, anomalies[0].explanation, coverage)
        return Result("unknown" if unknown else "valid", self.name, why=unknown, coverage=coverage)


class FaultAware(Stepwise):
    """A checker that compares the trace with the faults in the history. Subclasses may set ``_last_event``."""

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._nemesis = Disturbances()
        self._liars = set(names(self.options, "byzantine"))
        self._last_op = self._last_event = 0

    def observe(self, op: Op) -> None:
        if (
            op.process != NEMESIS or op.f != PROBE
        ):  # its writes would hide the state in which the nodes had settled
            self._last_op = max(self._last_op, op.time)
        self._nemesis.observe(op)

    def violated(self) -> bool:
        """Return False: no violation is certain before the run ends, because faults may be recorded with a delay."""
        return False


class Disturbances:
    """The nemesis ops seen so far, with queries about which faults were active when."""

    def __init__(self) -> None:
        self.ops: list[Op] = []
        self._injected: tuple[int, list[Fault]] = (0, [])
        """the result of ``faults``, and the number of ops that it was computed from"""

    def observe(self, op: Op) -> bool:
        """Store ``op`` and return True if it is a nemesis op; otherwise return False."""
        if op.process != NEMESIS:
            return False
        self.ops.append(op)
        return True

    def faults(self) -> list[Fault]:
        """Return the faults that were actually injected, sorted by fault number."""
        if self._injected[0] != len(self.ops):
            self._injected = len(self.ops), [f for f in faults(self.ops) if f.start is not None]
        return list(self._injected[1])

    def spans(self, end: int, among: Collection[str] | None = None) -> list[tuple[int, int]]:
        """Return the sorted, merged (start, stop) intervals, in ns, during which any fault was active.

        A fault counts from when its injection began, because it may act before it is recorded. A fault that was
        never healed lasts until ``end``. A permanent fault that keeps none of the nodes ``among`` away counts only
        while it is being injected.
        """
        found = []
        for fault in self.faults():
            is_elsewhere = among is not None and fault.permanent and away([fault]).isdisjoint(among)
            found.append(widest_span(fault, 0 if is_elsewhere else end))
        return joined(found)


def joined(intervals: Iterable[tuple[int, int]]) -> list[tuple[int, int]]:
    """Sort intervals, and merge those that overlap or touch."""
    merged: list[tuple[int, int]] = []
    for first, last in sorted(intervals):
        if merged and first <= merged[-1][1]:
            merged[-1] = (merged[-1][0], max(merged[-1][1], last))
        else:
            merged.append((first, last))
    return merged


def span(fault: Fault, end: int) -> tuple[int, int]:
    """Return when an applied fault was active, in ns. A fault that was never healed lasts until ``end``."""
    assert fault.start is not None
    return fault.start.time, fault.stop.time if fault.stop is not None else max(end, fault.start.time)


def widest_span(fault: Fault, end: int) -> tuple[int, int]:
    """Return when a fault may have acted: ``span`` and the injection, which can take seconds on real nodes."""
    return fault.since, span(fault, end)[1]


def number(options: Mapping[str, Any], name: str, default: float) -> float:
    """Return the option ``name``. Raises ValueError unless it is a non-negative number."""
    value = options.get(name, default)
    if isinstance(value, bool) or not isinstance(value, int | float) or not value >= 0:
        raise ValueError(f"option {name}: expected a number of at least 0, got {value!r}")
    return min(value, FOREVER_S) if name.endswith("_s") else value


def integer(event: TraceEvent, name: str) -> int:
    """Return a field of an event that must be an integer. Raises MalformedHistoryError."""
    value = event.data.get(name)
    if type(value) is not int:
        raise MalformedHistoryError(
            f"trace event {event.index}: `{name}` in the {event.kind} event of {event.node} must be an "
            f"integer, got {value!r}"
        )
    return value


def names(options: Mapping[str, Any], option: str) -> tuple[str, ...]:
    """Return a list-valued option as a tuple of strings. Raises ValueError if it is not a list."""
    value = options.get(option) or ()
    if not isinstance(value, list | tuple):
        raise ValueError(f"option {option}: expected a list of names, got {value!r}")  # noqa: TRY004  bad input
    return tuple(str(name) for name in value)
