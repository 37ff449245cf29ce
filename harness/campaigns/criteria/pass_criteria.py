"""Defines the criteria that a campaign must meet to pass, and checks them against its runs.

The criteria's class is called ``Gate`` after their key in early campaign files. It is unrelated to the command
``splitbrain gate``.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from statistics import fmean
from typing import Annotated

import msgspec

from harness.campaigns.criteria.conclusion import MET, NOT_MET, Conclusion, conclude
from harness.campaigns.criteria.expected_bugs import describe, expected_failure_results
from harness.campaigns.results.hunt_coverage import SHORT, ShortRuns
from harness.campaigns.results.recurrence import Recurrence
from harness.errors import FAILED, INVALID, OK, UNKNOWN, USAGE, VERDICT_CODES
from harness.executing.entries.journal_entry import Entry, Figures, figures
from harness.limitations import Effect, Kind, Limitation, having
from splitbrain_io import english

Share = Annotated[float, msgspec.Meta(ge=0, le=1)]

LIMITS = ("max_convergence_s", "max_recovery_s", "min_ok_fraction")
"""These criteria are also passed to the checkers of every run that is expected to be valid."""
VERDICT_COUNTS = ("invalid", "unknown")
"""These criteria count verdicts, so unlike the others they can always be checked."""
CODES_BY_SEVERITY = (FAILED, INVALID, USAGE, UNKNOWN)
"""A campaign exits with the first of these codes that one of its criteria causes."""


class Gate(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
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
    """The time allowed from the end of a fault to the next successful operation. Time in which no client was asking
    does not count. A run that exceeds it is invalid.
    """
    max_convergence_s: Annotated[float, msgspec.Meta(ge=0)] | None = None
    """The time in which an acknowledged update must reach every node, except during or just after a fault. A run that
    exceeds it is invalid. It applies to every read of ``g-set``, ``or-set`` and ``broadcast``, to the final reads of
    ``pn-counter``, ``lww-register`` and ``mv-register``, and to the delays in the gossip protocol's trace. Other
    workloads do not measure it.
    """
    min_effective: Share | dict[str, Share] = {}
    """The fraction of injected faults that must take effect, overall or by fault type, as in ``{partition: 0.9}``."""
    min_leader_changes: Annotated[int, msgspec.Meta(ge=0)] | None = None
    """The fewest leader changes in each run."""
    max_leader_changes: Annotated[int, msgspec.Meta(ge=0)] | None = None
    """The most leader changes in each run."""
    identify_byzantine: bool = False
    """Whether each run with Byzantine faults that is expected to be valid must yield signed evidence against exactly
    its Byzantine nodes.
    """
    max_outage_fraction: Share | None = None
    """The largest fraction of a run's main phase that may pass without service. A period in which nothing is served
    counts from its first request, if it lasts both 0.5 s and four times the median latency.
    """


class Judgement(msgspec.Struct):
    """The evaluated pass criteria: the exit ``code``, and ``lines`` that each start with ``met:`` or ``NOT MET:``."""

    passed: bool
    lines: list[str]
    code: int
    names: list[str] = []
    """Each line has a name without measured values, by which CI servers track it as a JUnit test case."""
    codes: list[int] = []
    """Each line has the exit code that its criterion alone would cause."""
    runs: list[list[str]] = []
    """Each line has the directories of the runs that violated its criterion."""
    limitations: list[Limitation] = []

    @property
    def conclusion(self) -> Conclusion:
        return conclude(self.code, self.lines, self.codes, self.runs)


class _Checklist:
    """Collects the criteria that have been checked, in the parallel lists that a ``Judgement`` has."""

    def __init__(self) -> None:
        self._names: list[str] = []
        self._lines: list[str] = []
        self._codes: list[int] = []
        self._runs: list[list[str]] = []

    def add(
        self, name: str, text: str, *, met: bool, code: int, violating: Iterable[Entry | Recurrence] = ()
    ) -> None:
        """Record a criterion. The exit ``code`` and the ``violating`` runs count only if it is not met."""
        self._names.append(name)
        self._lines.append(MET + text if met else NOT_MET + text)
        self._codes.append(OK if met else code)
        self._runs.append([] if met else [run.folder for run in violating])

    def judgement(self, limitations: Sequence[Limitation]) -> Judgement:
        worst_code = next((code for code in CODES_BY_SEVERITY if code in self._codes), OK)
        return Judgement(
            passed=worst_code == OK,
            lines=self._lines,
            code=worst_code,
            names=self._names,
            codes=self._codes,
            runs=self._runs,
            limitations=list(limitations),
        )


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
    hunt's short runs. Each limitation that makes the result inconclusive becomes a criterion that is not met.
    ``is_partial`` says that only some of the campaign's groups were selected.

    The exit code is 1 if the system failed a criterion, 2 if the runs were inconclusive, 254 if a run could not
    start, and 255 after an internal error.
    """
    expected_valid = [entry for entry in entries if entry.expect == "valid"]
    total = figures(expected_valid)
    total.invalid -= total.counts.accepted
    if short is not None:
        _add_short_runs(total, short, expected_valid)
    has_short_runs = short is not None and short.runs > 0

    checklist = _Checklist()
    _check_execution([*entries, *baseline], missing, checklist)
    _check_baseline(baseline, checklist)
    if expected_valid or has_short_runs:
        _check_verdicts(gate, total, expected_valid, checklist)
    if expected_valid:
        _check_successes(gate, total, expected_valid, checklist)
        _check_recovery(gate, total, expected_valid, checklist)
        _check_fault_effects(gate, total, expected_valid, checklist)
        _check_outages(gate, expected_valid, checklist)
        _check_convergence(gate, total, expected_valid, checklist)
        _check_leader_changes(gate, expected_valid, checklist)
        _check_byzantine_identified(gate, expected_valid, checklist)
    if entries:
        for key, why in _unmeasured_criteria(gate, total, expected_valid, is_partial=is_partial).items():
            text = f"no run measured {key}: {why}; remove `{key}` from the pass criteria if that is intended"
            checklist.add(f"{key} measured", text, met=False, code=UNKNOWN)
    _check_known_failures(gate, known, checklist)
    for cell in expected_failure_results(entries):
        checklist.add(f"{cell.name} caught", describe(cell), met=cell.caught, code=INVALID)
    # Only hunts have such limitations. Unconfirmed failures share a name, even if found after preparation.
    for limitation in having(limitations, Effect.INCONCLUSIVE):
        if limitation.kind is Kind.UNCONFIRMED:
            checklist.add("failures during preparation", limitation.line, met=False, code=UNKNOWN)
        else:
            checklist.add("all work done", limitation.text, met=False, code=UNKNOWN)
    if not entries and not has_short_runs:
        checklist.add("something ran", "no runs were executed", met=False, code=UNKNOWN)
    return checklist.judgement(limitations)


def _add_short_runs(total: Figures, short: ShortRuns, entries: Sequence[Entry]) -> None:
    """Add a hunt's short runs to ``total``, except the few that have an entry and so are already counted."""
    counted = [entry for entry in entries if entry.group == SHORT]
    counted_invalid = [entry for entry in counted if entry.standing == "invalid"]
    total.runs += max(0, short.runs - len(counted))
    total.invalid += max(0, short.invalid - short.accepted - len(counted_invalid))
    total.unknown += short.unknown


def _check_execution(entries: Sequence[Entry], missing: int, checklist: _Checklist) -> None:
    """Check that every run was executed, could start, and met no internal error."""
    internal_errors = sum(entry.failed for entry in entries)
    if internal_errors:
        text = f"{english.count(internal_errors, 'run')} failed because of a bug in splitbrain"
        checklist.add("sound harness", text, met=False, code=FAILED)
    not_started = sum(entry.refused for entry in entries)
    if not_started:
        text = f"{english.count(not_started, 'run')} could not start or finish"
        checklist.add("all runs could start", text, met=False, code=USAGE)
    if missing:
        checklist.add(
            "all runs made", f"{english.count(missing, 'run')} not executed", met=False, code=FAILED
        )


def _check_baseline(baseline: Sequence[Entry], checklist: _Checklist) -> None:
    for entry in baseline:
        if entry.verdict == "valid" or entry.is_accepted or entry.has_error:
            continue
        subject = f"{entry.system} {entry.workload}"
        checklist.add(
            f"without faults {subject}",
            f"{subject} is {entry.verdict} without faults",
            met=False,
            code=VERDICT_CODES[entry.verdict],
            violating=[entry],
        )


def _check_verdicts(gate: Gate, total: Figures, entries: Sequence[Entry], checklist: _Checklist) -> None:
    for verdict, count, maximum, code in (
        ("invalid", total.invalid, gate.invalid, INVALID),
        ("unknown", total.unknown, gate.unknown, UNKNOWN),
    ):
        name = f"{verdict} runs"
        checklist.add(
            name,
            f"{name}: {count} of {total.runs:,} (maximum {maximum})",
            met=count <= maximum,
            code=code,
            violating=[entry for entry in entries if entry.standing == verdict and not entry.has_error],
        )


def _check_successes(gate: Gate, total: Figures, entries: Sequence[Entry], checklist: _Checklist) -> None:
    minimum = gate.min_ok_fraction
    if minimum is None:
        return
    checklist.add(
        "operations that succeeded",
        f"fraction of operations that succeeded: {total.ok_fraction:.3f} (minimum {minimum:g})",
        met=total.ok_fraction >= minimum,
        code=UNKNOWN,
        violating=(entry for entry in entries if entry.ok < minimum * entry.operations),
    )


def _check_recovery(gate: Gate, total: Figures, entries: Sequence[Entry], checklist: _Checklist) -> None:
    maximum_s = gate.max_recovery_s
    if maximum_s is None or total.max_recovery_s is None:
        return
    checklist.add(
        "longest recovery",
        f"longest recovery: {total.max_recovery_s:.3f} s (maximum {maximum_s:g} s)",
        met=total.max_recovery_s <= maximum_s,
        code=INVALID,
        violating=(entry for entry in entries if (entry.max_recovery_s or 0) > maximum_s),
    )


def _check_fault_effects(gate: Gate, total: Figures, entries: Sequence[Entry], checklist: _Checklist) -> None:
    """Check that enough faults of each type took effect. A single number applies to every type that occurred."""
    if isinstance(gate.min_effective, dict):
        minimum_by_type = gate.min_effective
    else:
        minimum_by_type = dict.fromkeys(total.fault_effects, gate.min_effective)
    for fault_type, minimum in sorted(minimum_by_type.items()):
        fraction = total.effective_fraction(fault_type)
        measured = "none injected" if fraction is None else f"{fraction:.3f}"
        with_faults = [entry for entry in entries if fault_type in entry.fault_effects]
        checklist.add(
            f"faults of {fault_type} that bit",
            f"fraction of {fault_type} faults that took effect: {measured} (minimum {minimum:g})",
            met=fraction is not None and fraction >= minimum,
            code=UNKNOWN,
            violating=[entry for entry in with_faults if entry.fault_effects[fault_type].ineffective],
        )


def _check_outages(gate: Gate, entries: Sequence[Entry], checklist: _Checklist) -> None:
    """Check the time without service against its own limit, or else against ``gate.min_ok_fraction``."""
    outages = [entry.outage_fraction for entry in entries if entry.outage_fraction is not None]
    if not outages:
        return
    if gate.max_outage_fraction is not None:
        maximum = gate.max_outage_fraction
        name = "largest fraction of a run without service"
        checklist.add(
            name,
            f"{name}: {max(outages):.3f} (maximum {maximum:g})",
            met=max(outages) <= maximum,
            code=INVALID,
            violating=(entry for entry in entries if (entry.outage_fraction or 0) > maximum),
        )
    elif gate.min_ok_fraction is not None:
        minimum = gate.min_ok_fraction
        served = 1 - fmean(outages)
        name = "fraction of the time with service"
        text = f"{name}: {served:.3f} (minimum {minimum:g}, from min_ok_fraction)"
        if served < minimum:
            text += "; set `max_outage_fraction: 1` in the pass criteria to allow any outage"
        checklist.add(
            name,
            text,
            met=served >= minimum,
            code=UNKNOWN,
            violating=(entry for entry in entries if 1 - (entry.outage_fraction or 0) < minimum),
        )


def _check_convergence(gate: Gate, total: Figures, entries: Sequence[Entry], checklist: _Checklist) -> None:
    """Check replication lag against ``gate.max_convergence_s``. If no lag was measured, check for stale reads."""
    maximum_s = gate.max_convergence_s
    if maximum_s is None:
        return
    if total.max_convergence_s is not None:
        checklist.add(
            "longest convergence",
            f"longest convergence: {total.max_convergence_s:.3f} s (maximum {maximum_s:g} s)",
            met=total.max_convergence_s <= maximum_s,
            code=INVALID,
            violating=(entry for entry in entries if (entry.max_convergence_s or 0) > maximum_s),
        )
    elif _checked_for_stale_reads(entries):
        stale = [entry for entry in entries if "convergence:too-late" in entry.anomalies]
        checklist.add(
            "runs with reads that were too old",
            f"runs in which a read was more than {maximum_s:g} s out of date: {len(stale)} (maximum {gate.invalid})",
            met=len(stale) <= gate.invalid,
            code=INVALID,
            violating=stale,
        )


def _checked_for_stale_reads(entries: Sequence[Entry]) -> bool:
    """Return whether the checker ``convergence`` ran in any of these runs."""
    return any(entry.compared for entry in entries)


def _check_leader_changes(gate: Gate, entries: Sequence[Entry], checklist: _Checklist) -> None:
    """Check that the number of leader changes in each run is within the bounds set in ``gate``."""
    changes = [entry.leader_changes or 0 for entry in entries]
    minimum = gate.min_leader_changes
    if minimum is not None:
        checklist.add(
            "fewest leader changes in a run",
            f"lowest number of leader changes in any run: {min(changes)} (at least {minimum} required)",
            met=min(changes) >= minimum,
            code=UNKNOWN,
            violating=(entry for entry in entries if (entry.leader_changes or 0) < minimum),
        )
    maximum = gate.max_leader_changes
    if maximum is not None and _saw_a_leader(entries):
        checklist.add(
            "most leader changes in a run",
            f"highest number of leader changes in any run: {max(changes)} (at most {maximum} allowed)",
            met=max(changes) <= maximum,
            code=INVALID,
            violating=(entry for entry in entries if (entry.leader_changes or 0) > maximum),
        )


def _saw_a_leader(entries: Sequence[Entry]) -> bool:
    return any(entry.leader_changes is not None for entry in entries)


def _check_byzantine_identified(gate: Gate, entries: Sequence[Entry], checklist: _Checklist) -> None:
    """Check that each run with Byzantine faults has proof against all of its Byzantine nodes, and no others."""
    if not gate.identify_byzantine:
        return
    runs = _byzantine_runs(entries)
    if not runs:
        return
    missed = [run for run in runs if not _identified_its_byzantine_nodes(run)]
    name = "runs that identified every Byzantine node"
    text = f"{name}: {len(runs) - len(missed)} of {len(runs)}"
    checklist.add(name, text, met=not missed, code=UNKNOWN, violating=missed)


def _identified_its_byzantine_nodes(run: Entry) -> bool:
    identified_nodes = run.identified
    byzantine_nodes = run.byzantine
    if not identified_nodes:  # Both lists are empty if the checker ``accountability`` did not run.
        return False
    return identified_nodes == byzantine_nodes


def _byzantine_runs(entries: Sequence[Entry]) -> list[Entry]:
    return [entry for entry in entries if any(variant.startswith("byzantine:") for variant in entry.shapes)]


def _unmeasured_criteria(
    gate: Gate, total: Figures, entries: Sequence[Entry], *, is_partial: bool
) -> dict[str, str]:
    """Return the criteria that are set but that no run measured, each with the reason.

    ``entries`` are the runs that are expected to be valid. If only some groups were selected (``is_partial``), they
    may lack the runs or faults that a criterion needs. Such a criterion is left out, as other groups may measure it.
    """
    defaults = Gate()
    stated = [key for key in Gate.__struct_fields__ if getattr(gate, key) != getattr(defaults, key)]
    to_measure = [key for key in stated if key not in VERDICT_COUNTS]
    if not entries:
        if is_partial:
            return {}
        return dict.fromkeys(to_measure, "it applies only to runs that are expected to be valid")
    reasons = {}
    if total.max_recovery_s is None:
        reasons["max_recovery_s"] = "no healed fault was followed by a success before the next fault"
    if total.max_convergence_s is None and not _checked_for_stale_reads(entries):
        reasons["max_convergence_s"] = "these workloads do not compare replicas"
    if all(entry.outage_fraction is None for entry in entries):
        reasons["max_outage_fraction"] = "no requests were sent"
    if not _saw_a_leader(entries):
        reasons["max_leader_changes"] = "no node reported that it leads"
    if not is_partial:
        # A minimum for a named fault type is never unmeasured: it is not met if no such fault was injected.
        has_overall_minimum = not isinstance(gate.min_effective, dict) and gate.min_effective > 0
        if has_overall_minimum and not total.fault_effects:
            reasons["min_effective"] = "no faults were injected"
        if not _byzantine_runs(entries):
            reasons["identify_byzantine"] = "no Byzantine faults were injected"
    return {key: reasons[key] for key in to_measure if key in reasons}


def _check_known_failures(gate: Gate, statuses: Sequence[Recurrence], checklist: _Checklist) -> None:
    """Check the failures that were known, and the new ones that only the reruns of those have shown."""
    # A failure counts against the campaign only if the campaign requires its configuration to pass.
    covered = [failure for failure in statuses if failure.counts]
    returned = [failure for failure in covered if failure.state == "returned"]
    if returned or any(failure.is_fixed for failure in covered):
        text = f"fixed failures that returned: {len(returned)} (maximum 0)"
        checklist.add("fixed failures stay fixed", text, met=not returned, code=INVALID, violating=returned)
    still_open = [one for one in covered if one.state in ("again", "gone", "untried") and not one.is_fixed]
    if still_open:
        recurred = [failure for failure in still_open if failure.state == "again"]
        checklist.add(
            "known failures that show again",
            f"known failures that recurred: {len(recurred)} (maximum {gate.invalid})",
            met=len(recurred) <= gate.invalid,
            code=INVALID,
            violating=recurred,
        )
    new_in_reruns = [failure for failure in covered if failure.state == "new" and failure.is_only_in_reruns]
    if new_in_reruns:
        checklist.add(
            "other failures beside known ones",
            f"other failures in the runs that tried known ones: {len(new_in_reruns)} (maximum {gate.invalid})",
            met=len(new_in_reruns) <= gate.invalid,
            code=INVALID,
        )
