"""Evaluates a campaign's *gate*: the criteria that it must meet to pass."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from statistics import fmean
from typing import Annotated, ClassVar, Protocol

import msgspec

from checkers.formatting import plural
from harness.campaigns.criteria.conclusion import MET, NOT_MET, Conclusion, conclude
from harness.campaigns.criteria.expected_bugs import describe, hunts
from harness.campaigns.results.hunt_coverage import SHORT, ShortRuns
from harness.campaigns.results.journal_entry import Entry, Figures, figures
from harness.campaigns.results.recurrence import Recurrence
from harness.errors import FAILED, INVALID, OK, UNKNOWN, USAGE, VERDICT_CODES
from harness.limitations import Effect, Limitation, having
from splitbrain_loader.renamed import RenamedKeywords

Share = Annotated[float, msgspec.Meta(ge=0, le=1)]

LIMITS = ("max_convergence_s", "max_recovery_s", "min_ok_fraction")
"""Gate thresholds that are also passed to the checkers of every run that is expected to be valid."""
COUNTS = ("invalid", "unknown")
"""the criteria that need no measurement"""


class _Demand(Protocol):
    def __call__(
        self, met: bool, name: str, text: str, code: int, runs: Iterable[Entry | Recurrence] = ()
    ) -> None:
        """Record a criterion. ``code`` and the ``runs`` that broke it count only if it is not met."""


class Gate(msgspec.Struct, metaclass=RenamedKeywords, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The pass criteria of a campaign."""

    invalid: Annotated[int, msgspec.Meta(ge=0)] = 0
    """The number of runs that may be invalid."""
    unknown: Annotated[int, msgspec.Meta(ge=0)] = 0
    """The number of runs that may be unknown."""
    min_ok_fraction: Share | None = None
    """The fraction of client operations that must succeed. Without ``max_outage_fraction``, the runs must also have
    service for this fraction of the time, because blocked clients send few requests.
    """
    max_recovery_s: Annotated[float, msgspec.Meta(ge=0)] | None = None
    """The time allowed from the end of a fault to the next successful operation."""
    max_convergence_s: Annotated[float, msgspec.Meta(ge=0)] | None = None
    """The replication lag allowed while no fault is active."""
    min_effective: Share | dict[str, Share] = {}
    """The fraction of injected faults that must have an observable effect, overall or by fault type."""
    min_leader_changes: Annotated[int, msgspec.Meta(ge=0)] | None = None
    """The fewest leader changes in each run."""
    max_leader_changes: Annotated[int, msgspec.Meta(ge=0)] | None = None
    """The most leader changes in each run."""
    identify_byzantine: bool = False
    """Whether runs with Byzantine faults must yield proof against each Byzantine node."""
    max_outage_fraction: Share | None = None
    """The fraction of any run's main phase in which no request may be served."""

    min_bite = property(lambda self: self.min_effective)  # released name
    _released_keywords: ClassVar = {"min_bite": "min_effective"}


class Judgement(msgspec.Struct):
    """The evaluated pass criteria: the exit ``code``, and ``lines`` that each start with ``met:`` or ``NOT MET:``."""

    passed: bool
    lines: list[str]
    code: int
    names: list[str] = []
    """names of the conditions, without figures, so that they stay the same from one execution to the next"""
    codes: list[int] = []
    """for each line, the exit code that its criterion alone would cause"""
    runs: list[list[str]] = []
    """for each line, the directories of the runs that broke its criterion"""
    limitations: list[Limitation] = []

    @property
    def conclusion(self) -> Conclusion:
        return conclude(self.code, self.lines, self.codes, self.runs)

    @property
    def weak(self) -> list[str]:
        """Why a pass is weak; nothing if there is no pass."""
        return [one.text for one in having(self.limitations, Effect.WEAK)] if self.passed else []

    @property
    def is_weak(self) -> bool:
        return bool(self.weak)


def judge(
    gate: Gate,
    entries: Sequence[Entry],
    baseline: Sequence[Entry],
    missing: int,
    known: Sequence[Recurrence] = (),
    short: ShortRuns | None = None,
    limitations: Sequence[Limitation] = (),
    *,
    is_partial: bool = False,
) -> Judgement:
    """Evaluate the pass criteria in ``gate`` against the campaign's finished runs.

    ``missing`` is the number of planned runs that were not executed. ``known`` gives the status of previously
    known failures; at most ``gate.invalid`` of those that this campaign covers may recur. ``short`` adds a
    hunt's short runs. Each of the ``limitations`` that is inconclusive becomes a criterion that is not met.
    ``is_partial`` says that only some of the campaign's groups were selected.

    The exit code is 1 if the system failed a criterion, 2 if the runs were inconclusive, 254 if a run could not
    start, and 255 after an internal error.
    """
    sound = [e for e in entries if e.expect == "valid"]
    total = figures(sound)
    if short is not None:
        total.invalid += max(
            0, short.invalid - sum(e.group == SHORT and e.verdict == "invalid" for e in sound)
        )
        total.unknown += short.unknown
        total.runs += max(0, short.runs - sum(e.group == SHORT for e in sound))
    lines: list[str] = []
    names: list[str] = []
    codes: list[int] = []
    blamed: list[list[str]] = []

    def demand(met: bool, name: str, text: str, code: int, runs: Iterable[Entry | Recurrence] = ()) -> None:
        names.append(name)  # a JUnit test case's name: CI servers track it, so it stays when ``text`` changes
        lines.append(f"{MET if met else NOT_MET}{text}")
        codes.append(OK if met else code)
        blamed.append([] if met else [run.folder for run in runs])

    broken = sum(e.failed for e in (*entries, *baseline))
    if broken:
        demand(
            False, "sound harness", f"{plural(broken, 'run')} failed because of a bug in splitbrain", FAILED
        )
    barred = sum(e.refused for e in (*entries, *baseline))
    if barred:
        demand(False, "all runs could start", f"{plural(barred, 'run')} could not start", USAGE)
    if missing:
        demand(False, "all runs made", f"{plural(missing, 'run')} not executed", FAILED)
    for entry in baseline:
        if entry.verdict != "valid" and not (entry.failed or entry.refused):
            what = f"{entry.system} {entry.workload}"
            text = f"{what} is {entry.verdict} without faults"
            demand(False, f"without faults {what}", text, VERDICT_CODES[entry.verdict], [entry])
    any_short = short is not None and short.runs > 0
    if sound or any_short:
        _check_verdicts(gate, total, sound, demand)
    if sound:
        _check_limits(gate, total, sound, demand)
    unmeasured = _unmeasured(gate, total, sound, is_partial=is_partial) if entries else {}
    for key, why in unmeasured.items():
        demand(
            False,
            f"{key} measured",
            f"no run measured {key}: {why}; remove `{key}` from the pass criteria if that is intended",
            UNKNOWN,
        )
    counted = [one for one in known if one.counts and one.state != "new"]
    if counted:
        again = [one for one in counted if one.state == "again"]
        text = f"known failures that recurred: {len(again)} (maximum {gate.invalid})"
        demand(len(again) <= gate.invalid, "known failures that show again", text, INVALID, again)
    if others := sum(one.counts for one in known if one.state == "new" and one.name):
        text = f"other failures in the runs that tried known ones: {others} (maximum {gate.invalid})"
        demand(others <= gate.invalid, "other failures beside known ones", text, INVALID)
    for hunt in hunts(entries):
        demand(hunt.caught, f"{hunt.name} caught", describe(hunt), INVALID)
    for limitation in having(limitations, Effect.INCONCLUSIVE):
        demand(False, "failures during preparation", limitation.line, UNKNOWN)
    if not (entries or any_short):
        demand(False, "something ran", "no runs were executed", UNKNOWN)
    # The most severe exit code wins: internal error, invalid, could not start, unknown.
    code = next((code for code in (FAILED, INVALID, USAGE, UNKNOWN) if code in codes), OK)
    return Judgement(code == OK, lines, code, names, codes, blamed, list(limitations))


def _check_verdicts(gate: Gate, total: Figures, entries: Sequence[Entry], demand: _Demand) -> None:
    for verdict, count, most, code in (
        ("invalid", total.invalid, gate.invalid, INVALID),
        ("unknown", total.unknown, gate.unknown, UNKNOWN),
    ):
        name = f"{verdict} runs"
        runs = [
            entry for entry in entries if entry.verdict == verdict and not (entry.failed or entry.refused)
        ]
        demand(count <= most, name, f"{name}: {count} of {total.runs:,} (maximum {most})", code, runs)


def _check_limits(gate: Gate, total: Figures, entries: Sequence[Entry], demand: _Demand) -> None:
    """Check the limits that the runs have measured."""
    _check_totals(gate, total, entries, demand)
    _check_outages(gate, entries, demand)
    _check_convergence(gate, total, entries, demand)
    if all(entry.leader_changes is None for entry in entries):
        gate = msgspec.structs.replace(gate, max_leader_changes=None)
    _check_leader_changes(gate, entries, demand)
    if gate.identify_byzantine:
        _check_identified(entries, demand)


def _unmeasured(gate: Gate, total: Figures, entries: Sequence[Entry], *, is_partial: bool) -> dict[str, str]:
    """Return the limits that none of the runs measured, each with the reason.

    If only some groups were selected, limits on other kinds of runs or faults are meant for the groups left out.
    """
    usual = Gate()
    given = [
        key
        for key in Gate.__struct_fields__
        if key not in COUNTS
        if getattr(gate, key) != getattr(usual, key)
    ]
    if not entries:
        return (
            {}
            if is_partial
            else dict.fromkeys(given, "it applies only to runs that are expected to be valid")
        )
    reasons = {}
    if total.max_recovery_s is None:
        reasons["max_recovery_s"] = "no healed fault was followed by a success before the next fault"
    if total.max_convergence_s is None and not any(entry.compared for entry in entries):
        reasons["max_convergence_s"] = "these workloads do not compare replicas"
    if all(entry.outage_fraction is None for entry in entries):
        reasons["max_outage_fraction"] = "no requests were sent"
    if all(entry.leader_changes is None for entry in entries):
        reasons["max_leader_changes"] = "no node reported that it leads"
    if not (is_partial or total.bite or isinstance(gate.min_effective, dict)) and gate.min_effective:
        reasons["min_effective"] = "no faults were injected"
    if not (is_partial or _byzantine_runs(entries)):
        reasons["identify_byzantine"] = "no Byzantine faults were injected"
    return {key: reasons[key] for key in given if key in reasons}


def _check_outages(gate: Gate, entries: Sequence[Entry], demand: _Demand) -> None:
    """Check the time without service against its own limit, or else against ``gate.min_ok_fraction``."""
    shares = [entry.outage_fraction for entry in entries if entry.outage_fraction is not None]
    if not shares:
        return
    if (most := gate.max_outage_fraction) is not None:
        name = "largest fraction of a run without service"
        demand(
            max(shares) <= most,
            name,
            f"{name}: {max(shares):.3f} (maximum {most:g})",
            INVALID,
            (e for e in entries if (e.outage_fraction or 0) > most),
        )
    elif (least := gate.min_ok_fraction) is not None:
        name = "fraction of the time with service"
        served = 1 - fmean(shares)
        hint = (
            ""
            if served >= least
            else "; set `max_outage_fraction: 1` in the pass criteria to allow any outage"
        )
        demand(
            served >= least,
            name,
            f"{name}: {served:.3f} (minimum {least:g}, from min_ok_fraction){hint}",
            UNKNOWN,
            (e for e in entries if 1 - (e.outage_fraction or 0) < least),
        )


def _byzantine_runs(entries: Sequence[Entry]) -> list[Entry]:
    return [entry for entry in entries if any(name.startswith("byzantine:") for name in entry.shapes)]


def _check_leader_changes(gate: Gate, entries: Sequence[Entry], demand: _Demand) -> None:
    """Check that the number of leader changes in each run is within the bounds set in ``gate``."""
    changes = [entry.leader_changes or 0 for entry in entries]
    least, most = gate.min_leader_changes, gate.max_leader_changes
    if least is not None:
        text = f"lowest number of leader changes in any run: {min(changes)} (at least {least} required)"
        demand(
            min(changes) >= least,
            "fewest leader changes in a run",
            text,
            UNKNOWN,
            (e for e in entries if (e.leader_changes or 0) < least),
        )
    if most is not None:
        text = f"highest number of leader changes in any run: {max(changes)} (at most {most} allowed)"
        demand(
            max(changes) <= most,
            "most leader changes in a run",
            text,
            INVALID,
            (e for e in entries if (e.leader_changes or 0) > most),
        )


def _check_identified(entries: Sequence[Entry], demand: _Demand) -> None:
    """Check that each run with Byzantine faults has proof against all of its Byzantine nodes, and no others."""
    if runs := _byzantine_runs(entries):
        missed = [e for e in runs if not e.identified or e.identified != e.byzantine]
        name = "runs that identified every Byzantine node"
        demand(not missed, name, f"{name}: {len(runs) - len(missed)} of {len(runs)}", UNKNOWN, missed)


def _check_totals(gate: Gate, total: Figures, entries: Sequence[Entry], demand: _Demand) -> None:
    if gate.min_ok_fraction is not None:
        demand(
            total.ok_fraction >= gate.min_ok_fraction,
            "operations that succeeded",
            f"fraction of operations that succeeded: {total.ok_fraction:.3f} (minimum {gate.min_ok_fraction:g})",
            UNKNOWN,
            (e for e in entries if e.ok < gate.min_ok_fraction * e.operations),
        )
    if gate.max_recovery_s is not None and total.max_recovery_s is not None:
        demand(
            total.max_recovery_s <= gate.max_recovery_s,
            "longest recovery",
            f"longest recovery: {total.max_recovery_s:.3f} s (maximum {gate.max_recovery_s:g} s)",
            INVALID,
            (e for e in entries if (e.max_recovery_s or 0) > gate.max_recovery_s),
        )
    wanted = (
        gate.min_effective
        if isinstance(gate.min_effective, dict)
        else dict.fromkeys(total.bite, gate.min_effective)
    )
    for family in sorted(wanted):
        rate = total.bite_rate(family)
        demand(
            rate is not None and rate >= wanted[family],
            f"faults of {family} that bit",
            f"fraction of {family} faults that took effect: "
            f"{'none injected' if rate is None else f'{rate:.3f}'} (minimum {wanted[family]:g})",
            UNKNOWN,
            (e for e in entries if family in e.bite and e.bite[family].ineffective),
        )


def _check_convergence(gate: Gate, total: Figures, entries: Sequence[Entry], demand: _Demand) -> None:
    """Check replication lag against ``gate.max_convergence_s``. If no lag was measured, check for stale reads."""
    most = gate.max_convergence_s
    if most is None:
        return
    if total.max_convergence_s is not None:
        name = "longest convergence"
        met = total.max_convergence_s <= most
        demand(
            met,
            name,
            f"{name}: {total.max_convergence_s:.3f} s (maximum {most:g} s)",
            INVALID,
            (e for e in entries if (e.max_convergence_s or 0) > most),
        )
    elif any(entry.compared for entry in entries):
        late = [entry for entry in entries if "convergence:too-late" in entry.anomalies]
        text = (
            f"runs in which a read was more than {most:g} s out of date: {len(late)} (maximum {gate.invalid})"
        )
        demand(len(late) <= gate.invalid, "runs with reads that were too old", text, INVALID, late)
