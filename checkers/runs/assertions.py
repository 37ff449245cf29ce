"""Did the assertions in the user's drivers and checks hold? ("assertions")

The harness calls the functions, and records each conclusion as an annotation in the history (docs/formats.md). This
checker reads only those. Each function has its own type of anomaly, so that hunts and shrinking tell them apart.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any, Literal

import msgspec

from checkers.declarations import TEXTS, Anomalies, AnomalyType, Option, Severity
from checkers.history import NEMESIS, MalformedHistoryError, Op
from checkers.result import NOT_CHECKED, Anomaly, Result
from checkers.stepwise import Stepwise

CHECK = "check"
"""the ``f`` of a conclusion"""
SUFFIX, NAME_MAX = "-failed", 60
ANY_FAILED = f"NAME{SUFFIX}"
FINAL_SUFFIX = "-violated"
"""A final failure has a type of its own, because no delay excuses it, unlike the same check's other failures."""
PARTIAL_OUTAGE = "partial-outage"
SLOW_S = 10.0
SLOW_RECOVERY = "slow-recovery"
"""the ``reason`` of a valid result if the run waited at least ``SLOW_S`` for a driver or a check"""


class Failure(msgspec.Struct, omit_defaults=True):
    """A failed assertion. ``ops`` are the invocations of the calls that it is about.

    ``is_final`` says that the function raised ``splitbrain.Violation``.
    """

    message: str = ""
    where: str = ""
    source: str = ""
    values: dict[str, str] = {}
    ops: list[int] = []
    is_final: bool = False

    @property
    def details(self) -> str:
        """Where the assertion is, its source and its values."""
        values = "; ".join(f"{expression} = {value}" for expression, value in self.values.items())
        return ", where ".join(filter(None, (": ".join(filter(None, (self.where, self.source))), values)))


class Conclusion(msgspec.Struct, omit_defaults=True):
    """What became of one function. ``why`` says how it failed, or why its outcome is unknown.

    ``waited_s`` is how long the run waited for it to pass. ``since_ns`` is when a lasting failure was first seen.
    The outcome ``partial`` says that some calls of a driver still failed when ``allowance_ns`` had passed.
    """

    kind: Literal["driver", "always", "eventually"]
    name: str
    outcome: Literal["passed", "failed", "partial", "unknown"]
    passes: int = 0
    why: str = ""
    failure: Failure | None = None
    waited_s: float = 0.0
    since_ns: int | None = None
    allowance_ns: int = 0

    @property
    def is_final(self) -> bool:
        return self.failure is not None and self.failure.is_final


def anomaly_type(name: str, *, is_final: bool = False) -> str:
    """Return the type of a function's anomaly. It is safe in paths and source code, whatever the ``name``."""
    return (re.sub(r"\W+", "-", name).strip("-")[:NAME_MAX] or "assertion") + (
        FINAL_SUFFIX if is_final else SUFFIX
    )


def failed(name: str, lead: str, failure: Failure, ops: Sequence[int] = (), **data: Any) -> Anomaly:
    """Return the anomaly of a failed assertion.

    The diagnosis reads ``data``: ``assertion`` has the details, ``seen_ns`` is when the failure was observed, and
    ``undated`` says that the damage may be much older.
    """
    summary = ": ".join(filter(None, (lead, failure.message or failure.source)))
    text = ". ".join(filter(None, (summary if failure.message else lead, failure.details)))
    return Anomaly(
        anomaly_type(name, is_final=failure.is_final),
        list(ops),
        [],
        text,
        {"assertion": failure.details, "cause": failure.source, "undated": True, **data},
        summary,
    )


def _partial_outage(found: Conclusion, op: Op) -> Anomaly:
    failure = found.failure or Failure()
    return Anomaly(
        PARTIAL_OUTAGE,
        [*failure.ops, op.index],
        explanation=f"the driver {found.name} {found.why}; last error: {failure.message}",
        data={
            "requests": f"calls of {found.name}",
            "error": failure.message,
            "since_ns": found.since_ns,
            "until_ns": op.time,
            "allowance_ns": found.allowance_ns,
        },
    )


def _recovery(slowest: Conclusion) -> str:
    what = (
        f"the driver {slowest.name} returned"
        if slowest.kind == "driver"
        else f"the check {slowest.name} passed"
    )
    return f"recovery was slow: {what} after {slowest.waited_s:.0f} s (the option eventually_s sets the deadline)"


class Assertions(Stepwise):
    name = "assertions"
    summary = "Did the assertions in your drivers and checks hold?"
    guarantee = "The assertions in your drivers and checks hold."
    accepts = (Option("checks", TEXTS, "the checks that must conclude, as `KIND NAME`", (), hidden=True),)
    anomalies = Anomalies(
        AnomalyType(ANY_FAILED, "an assertion in the function NAME failed"),
        AnomalyType(f"NAME{FINAL_SUFFIX}", "the function NAME raised `Violation`"),
        AnomalyType(
            PARTIAL_OUTAGE,
            "some calls of a driver kept failing after the last fault, although none had before the first",
            Severity.LIVENESS,
            title="partial outage",
        ),
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._expected = self.option("checks")
        self._concluded: dict[str, Conclusion] = {}
        self._failed: list[Anomaly] = []
        self._waits: list[Conclusion] = []
        self._has_calls = False

    def observe(self, op: Op) -> None:
        self._has_calls |= op.type == "ok"
        if op.process != NEMESIS or op.f != CHECK:
            return
        try:
            found = msgspec.convert(op.value, Conclusion)
        except msgspec.ValidationError as e:
            raise MalformedHistoryError(f"op {op.index}: not the conclusion of a check: {e}") from e
        if found.outcome == "passed" and found.waited_s:
            self._waits.append(found)
        if (found.kind, found.outcome) != ("driver", "passed"):  # which only says that it works again
            self._concluded[f"{found.kind} {found.name}"] = found
        if found.outcome == "failed":
            failure, role = found.failure or Failure(), "driver" if found.kind == "driver" else "check"
            lead = f"the {role} {found.name} {found.why or 'failed'}"
            times = {"seen_ns": op.time, "undated": found.kind == "eventually"}
            if found.since_ns is not None:
                times |= dict.fromkeys(("seen_ns", "since_ns", "until_ns"), found.since_ns)
            self._failed.append(failed(found.name, lead, failure, [*failure.ops, op.index], **times))
            self._failed.sort(key=lambda anomaly: not anomaly.type.endswith(FINAL_SUFFIX))
        elif found.outcome == "partial":
            self._failed.append(_partial_outage(found, op))

    def violated(self) -> bool:
        return bool(self._failed)

    def result(self) -> Result:
        result = self._result()
        if slowest := max(self._waits, key=lambda one: one.waited_s, default=None):
            result.coverage["waited_s"] = slowest.waited_s
            if result.verdict == "valid" and slowest.waited_s >= SLOW_S:
                result.why = _recovery(slowest)
                result.reason = SLOW_RECOVERY
        return result

    def _result(self) -> Result:
        coverage = {"passes": {name: one.passes for name, one in self._concluded.items()}}
        unknown = [f"{one.name} {one.why}" for one in self._concluded.values() if one.outcome == "unknown"]
        unknown += [f"{name} did not finish" for name in self._expected if name not in self._concluded]
        if not (self._concluded or unknown):
            if not self._has_calls:
                return Result("unknown", self.name, why="no driver returned, and no check concluded")
            why = "there were no checks; no driver failed an assertion"
            return Result("valid", self.name, why=why, reason=NOT_CHECKED)
        return self._verdict(coverage, "; ".join(unknown), self._failed)
