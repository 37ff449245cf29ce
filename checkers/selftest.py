"""Self-tests for checkers: given two records that differ in one op or event, a checker must accept only one.

The cases are listed in ``pairs/<checker>.yaml`` in the checker's package. Each case has a valid record, and a change
of one op or event that makes it invalid::

    - anomaly: stale             # the only type of anomaly that the modified history shows
      options: {linearizable: true}   # also ``nodes``; both optional
      ops:                       # process, type, f, key, value; optionally a map of time_ms, node, error, index
        - [0, invoke, add, null, 1]
        - [0, ok, add, null, 1]
        - [1, invoke, read, null, null]
        - [1, ok, read, null, [1]]
      change: {3: [1, ok, read, null, []]}   # position -> the new op; null: the op is left out
      trace: [[n0, role, {role: leader, term: 1}]]   # node, kind, data; optionally a map of time_ms
      trace_change: {0: [n0, role, {role: leader, term: 2}]}

An op's ``time_ms`` defaults to one millisecond after the previous op. Some checkers never say "invalid". For them a
case has ``verdict: unknown``, which is then expected after the change. Such a case needs no ``anomaly``;
``reason`` may give the expected ``Result.reason``, and ``why`` a part of the expected text.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from importlib.resources import files
from importlib.resources.abc import Traversable
from typing import Any

import msgspec
from msgspec.structs import replace
lazy import yaml

from checkers import registry
from checkers.columns import columnar
from checkers.history import Op
from checkers.record import Record, TraceEvent
from checkers.result import Result, Verdict
from checkers.stepwise import Stepwise

MS = 1_000_000


class PairsError(ValueError):
    """A self-test file (``pairs/<checker>.yaml``) is malformed."""


class Case(msgspec.Struct, forbid_unknown_fields=True):
    """A self-test case: a valid record, and the one change that makes it invalid."""

    ops: list[list[Any]]
    anomaly: str = ""
    verdict: Verdict = "invalid"
    why: str = ""
    reason: str = ""
    options: dict[str, Any] = {}
    nodes: tuple[str, ...] = ()
    trace: list[list[Any]] = []
    change: dict[int, list[Any] | None] = {}
    trace_change: dict[int, list[Any] | None] = {}


class Outcome(msgspec.Struct):
    """The outcome of one case: ``problem`` is empty if the checker gave the expected verdict on both records."""

    checker: str
    case: str
    problem: str


def cases(name: str) -> list[Case]:
    """Load a checker's self-test cases, or return [] if it has none. Raises PairsError for a malformed file."""
    path = _cases_path(name)
    if path is None or not path.is_file():
        return []
    try:
        loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
        loaded = yaml.load(path.read_text(encoding="utf-8"), loader)  # noqa: S506 (a safe loader)
        found = msgspec.convert(loaded, list[Case], strict=False)
    except (yaml.YAMLError, msgspec.ValidationError) as e:
        raise PairsError(f"pairs/{name}.yaml: {' '.join(str(e).split())}") from e
    for number, case in enumerate(found):
        if len(case.change) + len(case.trace_change) != 1:
            raise PairsError(
                f"pairs/{name}.yaml: case {number}: the modified history must differ in exactly one op or event"
            )
        if not case.anomaly and case.verdict != "unknown":
            raise PairsError(
                f"pairs/{name}.yaml: case {number}: expected an anomaly, or the verdict `unknown`"
            )
    return found


def _cases_path(name: str) -> Traversable | None:
    """Return the path of a checker's self-test file, or None if the checker is not in a package."""
    package = type(registry.create(name)).__module__.partition(".")[0]
    try:
        return files(package) / "pairs" / f"{registry.RELEASED_NAMES.get(name, name)}.yaml"
    except TypeError:
        return None  # a standalone module has no package directory for self-test files


def records(case: Case) -> tuple[Record, Record]:
    """Build the record that the checker must accept, and the one that it must reject."""
    return (
        Record(_history(case.ops), _trace(case.trace), case.nodes, dict(case.options)),
        Record(
            _history(_with(case.ops, case.change)),
            _trace(_with(case.trace, case.trace_change)),
            case.nodes,
            dict(case.options),
        ),
    )


def _with(rows: Sequence[list[Any]], changes: Mapping[int, list[Any] | None]) -> list[list[Any] | None]:
    for at in changes:
        if not 0 <= at < len(rows):
            raise PairsError(f"the modified history changes row {at}, but there are only {len(rows)} rows")
    return [changes.get(at, row) for at, row in enumerate(rows)]


def _history(rows: Sequence[list[Any] | None]) -> list[Op]:
    ops: list[Op] = []
    time = -MS
    for row in rows:
        time += MS
        if row is None:
            continue
        process, kind, f, key, value, *more = row
        extra = more[0] if more else {}
        time = int(extra["time_ms"] * MS) if "time_ms" in extra else time
        ops.append(
            Op(
                extra.get("index", len(ops)),
                time,
                process,
                kind,
                f,
                key,
                value,
                extra.get("node"),
                extra.get("error"),
            )
        )
    return ops


def _trace(rows: Sequence[list[Any] | None]) -> list[TraceEvent]:
    events: list[TraceEvent] = []
    time = -MS
    for row in rows:
        time += MS
        if row is None:
            continue
        node, kind, data, *more = row
        time = int(more[0]["time_ms"] * MS) if more else time
        events.append(TraceEvent(len(events), time, node, kind, data))
    return events


def judged(name: str, record: Record) -> Iterator[tuple[str, Result]]:
    """Run a checker in each mode that it supports (op list, columnar, online), and yield (mode, result)."""
    yield "batch", registry.create(name).check(record)
    yield "columns", registry.create(name).check(replace(record, history=columnar(record.history)))
    online = registry.online(name, {"nodes": record.nodes, **record.options})
    events = list(record.trace)
    if online is None or (events and not isinstance(online, Stepwise)):
        return
    for op in record.history:
        while events and events[0].time <= op.time and isinstance(online, Stepwise):
            online.observe_trace(events.pop(0))
        online.observe(op)
    for event in events:
        assert isinstance(online, Stepwise)
        online.observe_trace(event)
    yield "online", online.result()


def problem_of(name: str, case: Case) -> str:
    """Run one self-test case against the checker ``name``. Return a failure message, or "" if it passes."""
    accepted, rejected = records(case)
    for how, result in judged(name, accepted):
        if result.verdict != "valid":
            shown = ", ".join(sorted({a.type for a in result.anomalies})) or result.why
            return f"{how}: the history that should be valid is {result.verdict} ({shown})"
    for how, result in judged(name, rejected):
        types = sorted({a.type for a in result.anomalies})
        if result.verdict != case.verdict:
            found = ", ".join(types) or result.why
            return f"{how}: the modified history is {result.verdict} instead of {case.verdict} ({found})"
        if case.anomaly and types != [case.anomaly]:
            return f"{how}: the modified history shows {', '.join(types) or 'nothing'} instead of only {case.anomaly}"
        if case.reason and case.reason != result.reason:
            return (
                f"{how}: the modified history has the verdict `unknown`, but its reason is {result.reason!r} "
                f"instead of {case.reason!r}"
            )
        if case.why and case.why not in result.why:
            return (
                f"{how}: the modified history has the verdict `unknown`, but its explanation {result.why!r} "
                f"does not contain {case.why!r}"
            )
        witnesses = [a for a in result.anomalies if a.op_indexes or a.trace_indexes]
        if case.anomaly and not (witnesses and all(a.explanation for a in result.anomalies)):
            return (
                f"{how}: every anomaly must have an explanation, and at least one must refer to an op or "
                "event"
            )
    return ""


def run(name: str) -> list[Outcome]:
    """Run all self-test cases of a checker. A declared anomaly type without a case counts as a failure."""
    found = cases(name)
    outcomes = [
        Outcome(name, case.anomaly or f"unknown: {case.reason or case.why}", problem_of(name, case))
        for case in found
    ]
    declared = getattr(registry.create(name), "anomalies", ())
    covered = {case.anomaly for case in found}
    outcomes += [Outcome(name, kind, "has no pair") for kind in declared if kind not in covered]
    outcomes += [
        Outcome(name, kind, "is not among the anomalies that the checker declares")
        for kind in sorted(covered - set(declared) - {""})
    ]
    if not outcomes:
        outcomes.append(Outcome(name, "-", "has no pairs"))
    return outcomes
