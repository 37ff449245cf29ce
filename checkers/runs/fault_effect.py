"""Did the faults have an effect? ("fault-effect")

The effect must be observed on the target: dropped messages, an exit status, a changed clock reading.
Each fault type (family) records this in the field ``bit`` of its evidence.

The verdict is unknown if no fault of a planned type had an effect, because the run then did not test what it was
meant to. It is also unknown if more than half of the faults of one type had no effect, not counting those masked by
another fault. Fault A masks fault B if A had an effect, was active on B's targets at the same time, and ``takes``
what B ``needs`` (docs/formats.md). For example, a clock fault cannot be observed on a node that has been killed.
The first three pauses of ``pause:stutter`` are short by design, so those without an effect do not count either.
So are the jumps of ``clock:strobe``: a strobe counts as one miss if none of them had an effect, and else as none.
The verdict is always unknown if faults were skipped because the application stayed out of service.

A valid verdict has a warning if the cluster did not regain its size after the last change of members.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from itertools import groupby
from typing import Any

from checkers.declarations import BOOLEAN, TEXTS, Anomalies, AnomalyType, Option, Topic
from checkers.faults import Fault, faults
from checkers.formatting import seconds
from checkers.record import Record
from checkers.result import Anomaly, Result, Verdict
from checkers.spans import Spans
from splitbrain_io.english import count, listing

EFFECTIVE, MISSED, HIDDEN = "bit", "did_not_bite", "hidden"
UNFIRED, UNHEALED = "unfired", "unhealed"
OUTCOMES = (EFFECTIVE, MISSED, HIDDEN, UNFIRED, UNHEALED)
UNOBSERVABLE = "unobservable"
"""counts those of the effective faults whose effect is only claimed"""
UNRESTORED = "size-not-restored"
"""the ``reason`` of a valid result whose last change of members was not undone"""
_WORDS = {
    MISSED: "had no effect",
    HIDDEN: "masked by other faults",
    UNFIRED: "never triggered",
    UNHEALED: "never healed",
}
ON_LINKS = ("partition", "link")
"""fault types that take effect only if a message is sent while they are active"""
STUTTER = "pause:stutter"
"""a series of pauses that begins with very short ones, which are not expected to have an effect"""
STUTTER_PAUSES = 4
"""how many pauses a series has. The last has the full length"""
STROBE = "clock:strobe"
"""a series of brief, equal jumps of the clock, most of which a system is not expected to see"""
REMEDY = (
    "; a fault must last longer than the gaps between messages: increase `interval` (--interval) or `recovery_s` "
    "(--recovery-s)"
)


def outcome(fault: Fault) -> str:
    """Return the outcome of a fault.

    - ``bit``: it had an effect.
    - ``did_not_bite``: it had none.
    - ``unfired``: it was never applied, for example because the event that should trigger it never came.
    - ``unhealed``: it was applied, but the history ends before it was healed, which is when its evidence is recorded.
    """
    if fault.start is None:
        return UNFIRED
    if fault.stop is None and fault.kept is None:
        return UNHEALED
    return EFFECTIVE if fault.took_effect else MISSED


def outcomes(found: Sequence[Fault]) -> list[str]:
    """Classify each fault by whether it had an effect. A fault that was masked by other faults is ``hidden``."""
    each = [outcome(fault) for fault in found]
    effective = Spans(
        (fault.since, fault.stop.time if fault.stop else sys.maxsize, fault)
        for fault in found
        if fault.start is not None and fault.acted
    )
    return [
        HIDDEN if what == MISSED and not fault.acted and hidden(fault, effective) else what
        for fault, what in zip(found, each, strict=True)
    ]


def hidden(fault: Fault, others: Spans[Fault]) -> bool:
    """Return whether ``others``, the effective faults, masked ``fault`` on all targets, as a kill masks a pause."""
    verified = fault.stop or fault.kept
    if fault.start is None or verified is None or not fault.targets:
        return False
    needs = frozenset(fault.needs)
    hit: set[str] = set()
    for other in others.during(fault.start.time, verified.time):
        if other is fault or other.start is None or needs.isdisjoint(other.takes):
            continue
        ended = other.stop.time if other.stop is not None else verified.time
        if other.since < verified.time and ended > fault.start.time:
            hit.update(other.targets)
    return hit.issuperset(fault.targets)


class FaultEffect:
    name = "bite"  # the released name, which stored results and signatures contain
    summary = "Did the faults have an effect? Results call this checker `bite`."
    guarantee = "The planned faults had an observable effect on their targets."
    topic = Topic.RUN
    accepts = (
        Option(
            "nemesis",
            TEXTS,
            "the planned faults, such as `kill` or `partition:halves`; by default, those in the history",
        ),
        Option("any_fault", BOOLEAN, "whether it is enough that one fault of any type had an effect", False),
    )
    anomalies = Anomalies(
        AnomalyType("did-not-bite", "a fault was injected but had no observable effect on its targets")
    )

    def check(self, record: Record) -> Result:
        found = faults(record.history)
        planned = record.options.get("nemesis")
        families = sorted({str(p).split(":", 1)[0] for p in planned}) if planned is not None else []
        counts = {family: dict.fromkeys(OUTCOMES, 0) for family in families}
        shapes: dict[str, dict[str, int]] = {}
        missed: list[Anomaly] = []
        last: dict[str, Fault] = {}
        for fault, what in zip(found, outcomes(found), strict=True):
            row = counts.setdefault(fault.family, dict.fromkeys(OUTCOMES, 0))
            row[what] += 1
            shapes.setdefault(fault.kind, dict.fromkeys(OUTCOMES, 0))[what] += 1
            if what == EFFECTIVE and not fault.is_observable:
                row[UNOBSERVABLE] = row.get(UNOBSERVABLE, 0) + 1
            if what == MISSED:
                missed.append(_explain(fault))
                last[fault.family] = fault
        coverage: dict[str, Any] = {
            "faults": len(found),
            "bit": sum(row[EFFECTIVE] for row in counts.values()),
            "families": {family: counts[family] for family in sorted(counts)},
            "shapes": {kind: shapes[kind] for kind in sorted(shapes)},
        }
        if not found and not families:
            return Result("valid", self.name, why="no faults were planned", coverage=coverage)
        expected = {"pause": _short_misses(found), "clock": _strobe_misses(found)}
        reasons = [
            reason
            for family in sorted(counts)
            for reason in _complaints(
                family, counts[family], families, last.get(family), expected.get(family, 0)
            )
        ]
        if coverage["bit"] and record.options.get("any_fault"):
            reasons = []
        if skipped := [fault for fault in found if fault.skipped]:
            reasons = [
                f"skipped {len(skipped)} of {count(len(found), 'planned fault')}, because {skipped[0].skipped}"
            ]
        if not reasons and (warning := _unrestored_size(found)):
            return Result("valid", self.name, missed, warning, coverage, reason=UNRESTORED)
        verdict: Verdict = "unknown" if reasons else "valid"
        return Result(verdict, self.name, missed, "; ".join(reasons), coverage)


def _unrestored_size(found: Sequence[Fault]) -> str:
    """Return a warning if the last change of members was not undone."""
    changes = [fault for fault in found if fault.family == "membership" and fault.stop is not None]
    if not changes:
        return ""
    last = changes[-1]
    if not last.evidence.get("unrestored"):
        return ""
    attempts = listing([str(line) for line in last.evidence.get("undone", ())])
    return (
        f"the cluster was not seen to regain its size after {last.describe()}: {attempts}; "
        "look at the nodes' logs, and at how the client changes members"
    )


def _short_misses(found: Sequence[Fault]) -> int:
    """Count the pauses of stutters that had no effect, except the last of each series."""
    stutters = [what for fault, what in zip(found, outcomes(found), strict=True) if fault.kind == STUTTER]
    return sum(what == MISSED for number, what in enumerate(stutters, 1) if number % STUTTER_PAUSES)


def _strobe_misses(found: Sequence[Fault]) -> int:
    """Count the jumps of strobes that had no effect, except one of each strobe that had none at all."""
    jumps = [
        (fault, what) for fault, what in zip(found, outcomes(found), strict=True) if fault.kind == STROBE
    ]
    expected = 0
    for _, strobe in groupby(jumps, lambda jump: jump[0].detail.get("offset_ns")):
        each = [what for _, what in strobe]
        if MISSED in each:
            expected += each.count(MISSED) - (EFFECTIVE not in each)
    return expected


def _complaints(
    family: str, row: dict[str, int], planned: list[str], last: Fault | None, expected: int
) -> list[str]:
    """Say why a family's faults tested too little.

    ``last`` is the latest of those that had no effect. Of these, so many are ``expected`` to have none.
    """
    applied = row[EFFECTIVE] + row[MISSED]
    idle = "" if last is None else last.idle
    # A longer fault cannot help if the nodes do not talk to each other at all.
    is_too_short = family in ON_LINKS and last is not None and not (last.evidence.get("silent") or last.acted)
    remedy = REMEDY if is_too_short else ""
    if family in planned and not row[EFFECTIVE]:
        rest = ", ".join(f"{row[k]} {_WORDS[k]}" for k in OUTCOMES[1:] if row[k])
        rest = (
            rest
            or "none was injected; unless the run failed first, increase `time_limit` or decrease `interval`"
        )
        return [f"no {family} fault took effect ({rest}){idle and f': {idle}'}{remedy}"]
    if row[MISSED] - (expected if row[EFFECTIVE] else 0) > row[EFFECTIVE]:
        return [
            f"{row[MISSED]} of {count(applied, f'{family} fault')} had no effect{idle and f': {idle}'}{remedy}"
        ]
    return []


def _format_evidence(name: str, evidence: Any) -> str:
    """Format one measurement of a fault that had no effect, such as the dropped messages per link."""
    if not isinstance(evidence, dict):
        return f"{name}: {evidence}"
    if all(not isinstance(v, dict) for v in evidence.values()):
        if counts := [f"{link} {times}" for link, times in evidence.items() if times]:
            return f"{name}: {listing(counts)}"
        return f"{name}: 0 on each of {count(len(evidence), 'link')}" if evidence else f"{name}: nothing"
    rows = [
        f"{node}: {', '.join(f'{k} {v}' for k, v in state.items())}"
        for node, state in evidence.items()
        if isinstance(state, dict)
    ]
    return f"{name}: {'; '.join(rows)}"


def _explain(fault: Fault) -> Anomaly:
    assert fault.start is not None
    ended = fault.stop or fault.kept
    assert ended is not None
    shown = listing([_format_evidence(k, v) for k, v in sorted(fault.observed.items())]) or "none"
    return Anomaly(
        "did-not-bite",
        [fault.start.index, ended.index],
        explanation=f"{fault.describe()} was active from {seconds(fault.start.time)} to {seconds(ended.time)}, "
        + (f"but {fault.idle}" if fault.acted else "but had no observable effect on its targets")
        + f" (evidence: {shown})",
        data={"fault": fault.number, "family": fault.family},
    )
