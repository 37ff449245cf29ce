"""The types that checkers return: verdicts, anomalies and results.

``Anomaly.data`` has the fields of ``Facts``, and these. Results from earlier releases lack those marked with *.

| anomaly | fields |
|---|---|
| SingleVote | `term`, `candidates` |
| ElectionRestriction | `term`, `candidate`, `last_entry`* and `candidate_last_entry`* (each `{term, index}`) |
| LeaderCompleteness, CommittedIsDurable | `term`, `index` |
| CurrentTermCommit | `term`, `index`, `entry_term`* |
| stale-leader | `term`, `later` (the successor's term) |
| state-divergence | `index`, `states`* (checksums), `agreed`* (the last matching index) |
| resurrected-element | `element`, and `unaware`* (nodes that missed the remove) or `returned`* (`{from, to}`) |
| live-seen-dead | `member`, `by` (the nodes that consider it dead) |
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Literal

import msgspec

from checkers.declarations import AnomalyType, Topic
from checkers.facts import Facts, facts_in

Verdict = Literal["valid", "invalid", "unknown"]

# a merged verdict is the most severe one
SEVERITY: dict[Verdict, int] = {"valid": 0, "unknown": 1, "invalid": 2}

SHORT_FAULTS = "short-faults"
"""the ``reason`` of a valid result of ``progress`` if no fault outlasted the allowance"""
NOT_CHECKED = "not-checked"
"""the ``reason`` of a valid result whose checker found nothing to check"""
PARTLY_CHECKED = "partly-checked"
"""the ``reason`` of a valid result whose checker skipped a rule, or a part of the history, at one of its limits"""
MOSTLY_EXCUSED = "mostly-excused"
"""the ``reason`` of an unknown result whose checker excused most of the run (checkers/exemptions.py)"""
UNREADABLE = "unreadable"
"""the ``reason`` of an unknown result whose checker rejected the history as malformed"""
UNUSED = "unused-evidence"
"""the ``reason`` of an unknown result that a part of the history could change (checkers/unused.py)"""


class Anomaly(msgspec.Struct, omit_defaults=True):
    """A violation with its type and its witnesses.

    ``op_indexes`` are ``Op.index`` values of the history, ``trace_indexes`` are ``TraceEvent.index`` values.
    ``explanation`` is a text for a person who has not seen the run. It names the key, the operations and their times,
    and says why no order explains them. It is only displayed: programs read the facts in ``data`` (see above).
    """

    type: str
    op_indexes: list[int] = []
    trace_indexes: list[int] = []
    explanation: str = ""
    data: dict[str, Any] = {}
    summary: str = ""
    """a shorter text for the top of a report to quote; empty if ``explanation`` will do"""

    @property
    def facts(self) -> Facts:
        return facts_in(self.data)

    def continued(self, text: str, **changes: Any) -> Anomaly:
        """Return a copy with ``changes``, whose explanation goes on with ``text``. Its summary stays short."""
        return msgspec.structs.replace(
            self,
            explanation=f"{self.explanation.removesuffix('.')}. {text}",
            summary=self.summary or self.explanation,
            **changes,
        )


class Tolerated(msgspec.Struct, frozen=True, omit_defaults=True):
    """Something suspicious that a checker saw ``count`` times, and that the guarantee in force allows.

    ``type`` is a fixed code, usually the anomaly that it would otherwise be. ``what`` is a clause that says what
    happened, in the same words for every run. ``options`` are the checker options that make it a failure, and
    ``promise`` is the promise (``NAME=VALUE``) that sets them in a run, if there is one.
    """

    type: str
    count: int
    what: str
    options: dict[str, Any] = {}
    promise: str = ""
    example: str = ""
    """a clause that quotes one occurrence, or says where to find them"""


class Cost(msgspec.Struct, omit_defaults=True):
    elapsed_s: float = 0.0
    peak_mb: float = 0.0


class Result(msgspec.Struct, omit_defaults=True):
    """The verdict of one checker.

    ``coverage`` counts what was checked (operations, keys, ...); a run in which nothing was checked is never valid.
    ``why`` is one sentence, required for unknown. ``proved_prefix``: the number of leading ops known to be valid when
    the budget ran out. ``reason`` is a fixed code for ``why``, where programs must tell the reasons apart.
    ``guarantee`` is the property that was checked under the options in force, and ``tolerated`` lists what that
    property allows although it is suspicious (checkers/scope.py). ``anomaly_types``, ``topic`` and
    ``explains_omissions`` hold a third-party checker's declarations, so reports need not load it.
    """

    verdict: Verdict
    checker: str
    anomalies: list[Anomaly] = []
    why: str = ""
    coverage: dict[str, Any] = {}
    proved_prefix: int | None = None
    cost: Cost | None = None
    reason: str = ""
    guarantee: str = ""
    anomaly_types: list[AnomalyType] = []
    tolerated: list[Tolerated] = []
    topic: Topic = Topic.CORRECTNESS
    explains_omissions: bool = False


def not_checked(checker: str, why: str, coverage: dict[str, Any] | None = None) -> Result:
    """Return the valid result of a checker that found nothing to check."""
    return Result("valid", checker, why=f"not checked: {why}", coverage=coverage or {}, reason=NOT_CHECKED)


def partly_checked(result: Result, *skipped: str, holds: str = "No violation was found.") -> Result:
    """Return ``result`` with a guarantee that names what was ``skipped``, in place of the full one.

    Each of ``skipped`` is a noun phrase, or empty. It should be the same in every run, because campaigns list each
    distinct guarantee: name the limit, and put counts in the coverage. ``holds`` is a sentence about what was
    established. A result that is not valid, or that skipped nothing, is returned as it is.
    """
    what = "; ".join(filter(None, skipped))
    if result.verdict != "valid" or not what:
        return result
    why = "; ".join(filter(None, (result.why, f"not checked: {what}")))
    guarantee = f"{holds} Not checked: {what}."
    return msgspec.structs.replace(result, why=why, reason=PARTLY_CHECKED, guarantee=guarantee)


def merge(results: Sequence[Result]) -> Verdict:
    """Return the verdict of a run: the worst of its results, or unknown if there are none."""
    return max((r.verdict for r in results), key=SEVERITY.__getitem__, default="unknown")
