"""Collects what a campaign or a hunt lacks. Its console output, summary, report and JUnit XML all show this list."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from checkers import labels, scope
from checkers.liveness.availability import MOSTLY_DOWN
from checkers.runs.antithesis import never_held
from harness.campaigns.results.hunt_coverage import SHORT, Tried
from harness.diagnosis.repeated_lines import ERRORS_MAX, LoggedError
from harness.diagnosis.run_limitations import of_logged_error
from harness.executing.entries.journal_entry import CONTROL, Entry, by_workload
from harness.executing.entries.workload_totals import WorkloadTotals, overall
from harness.limitations import Effect, Kind, Limitation, having
from harness.planning.traits import traits_of
from splitbrain_io.english import count, listing

ROUTINE_SHARE = 0.05
"""A hunt makes extreme runs on purpose. It warns of those that tested little only above this share of its runs."""
TOLERATED_MAX = 8
"""how many kinds of tolerated things a summary describes in full"""
LONG_FAULT_SHARE = 0.1
"""A hunt warns if it checked availability during a fault in less than this share of the runs that could have."""
LONGER_FAULTS = "give one a length, as in `kill:one:30s`"
"""the remedy for runs that were stored before 0.9.0"""


def limitations(entries: Sequence[Entry], tried: Tried | None = None) -> list[Limitation]:
    """Return what limits a campaign, or a hunt that has ``tried`` this much.

    A hunt's notes on its coverage are not included, because its outputs list them beside that coverage.
    """
    if tried is None:
        total = overall(by_workload(entries))
        return [
            *_logged_errors(entries),
            *_short_faults(entries),
            *_uncredited(entries),
            *_of_runs(entries),
            *_unchecked(total, entries),
            *tolerated(total),
        ]
    long = [entry for entry in entries if entry.group != SHORT]
    total = overall(tried.by_workload or by_workload(long))
    telling = _without_routine_outages(long, tried)
    return [
        *_logged_errors(long),
        *_of_hunt(tried),
        *_few_long_faults(long),
        *_of_runs(telling),
        *_unchecked(total, long),
        *tolerated(total, is_hunt=True),
    ]


def tolerated(total: WorkloadTotals, *, is_hunt: bool = False) -> Iterator[Limitation]:
    """Yield each kind of thing that the runs tolerated. A hunt is made stricter by flags, a campaign in its file."""
    stricter = scope.declaration if is_hunt else scope.setting
    for number, one in enumerate(total.tolerated):
        if number < TOLERATED_MAX:
            extent = scope.extent(one.tolerated, f" in {count(one.runs, 'run')}")
            yield Limitation(
                Kind.TOLERATED, one.tolerated.what, scope.advice(stricter(one.tolerated)), extent
            )
        else:
            yield Limitation(Kind.TOLERATED, one.tolerated.what)


def _without_routine_outages(entries: Sequence[Entry], tried: Tried) -> Sequence[Entry]:
    """Leave out a hunt's runs that served hardly any request, unless there are many."""
    others = [entry for entry in entries if entry.reason != MOSTLY_DOWN]
    runs = len(entries) + (tried.short.runs if tried.short else 0)
    return entries if len(entries) - len(others) > ROUTINE_SHARE * runs else others


def _of_hunt(tried: Tried) -> Iterator[Limitation]:
    yield from (Limitation(Kind.UNCONFIRMED, failure) for failure in tried.unconfirmed)
    yield from having(tried.limitations, Effect.INCONCLUSIVE, Effect.WARNING)
    if tried.starvation:
        yield Limitation(Kind.STARVED, tried.starvation.summary)
    for why in dict.fromkeys(tried.skipped.values()):
        names = tuple(name for name, reason in tried.skipped.items() if reason == why)
        noun = "workload" if len(names) == 1 else "workloads"
        yield Limitation(Kind.UNTRIED, f"skipped the {noun} {', '.join(names)}: {why}", names=names)
    if tried.short and tried.short.unknown > ROUTINE_SHARE * tried.short.runs:
        commonest = max(tried.short.unknowns.values(), key=lambda reason: reason.runs)
        runs = count(commonest.runs, "short run")
        yield Limitation(Kind.CHECKER_WARNING, f"{runs} unknown, such as: {commonest.why}")


def _logged_errors(entries: Sequence[Entry]) -> Iterator[Limitation]:
    """Yield each lasting error in the logs of valid runs. The rarest come first, as routine ones recur."""
    by_template: dict[str, list[tuple[str, LoggedError]]] = {}
    for entry in entries:
        for error in entry.logged_errors:
            by_template.setdefault(error.template, []).append((entry.folder, error))
    for runs in sorted(by_template.values(), key=len)[:ERRORS_MAX]:
        directory, error = runs[0]
        yield of_logged_error(error, f"in {count(len(runs), 'valid run')} (first seen in {directory}): ")
    if (omitted := len(by_template) - ERRORS_MAX) > 0:
        subject = f"valid runs logged {count(omitted, 'more error')}"
        yield Limitation(Kind.LASTING_ERROR, subject, "each run's report quotes its own")


def _short_faults(entries: Sequence[Entry]) -> Iterator[Limitation]:
    """Warn of the cells in which no seed checked availability during a fault, once for each setting that helps.

    A hunt mixes short and long faults on purpose, so ``_few_long_faults`` judges it as a whole.
    """
    checked = {entry.cell for entry in entries if entry.scope.long_fault}
    by_field: dict[str, list[Entry]] = {}
    for entry in entries:
        if entry.expect == "valid" and entry.scope.short_faults and entry.cell not in checked:
            by_field.setdefault(entry.longer_faults.field if entry.longer_faults else "", []).append(entry)
    for runs in by_field.values():
        systems = list(dict.fromkeys(run.system for run in runs))
        has_others = any(entry.system not in systems for entry in entries)
        where = count(len(runs), "run") + (f" of {listing(systems, 3)}" if has_others else "")
        remedies = (run.longer_faults for run in runs if run.longer_faults)
        remedy = max(remedies, key=lambda one: one.seconds, default=LONGER_FAULTS)
        subject = f"in {where}, every fault was too short to check availability during it"
        yield Limitation(Kind.FAULTS_SHORT, subject, str(remedy))


def _few_long_faults(entries: Sequence[Entry]) -> Iterator[Limitation]:
    """Warn if hardly any of a hunt's runs on real clusters checked availability during a fault."""
    real = [entry for entry in entries if not traits_of(entry.env).is_simulated]
    short = [entry for entry in real if entry.scope.short_faults]
    checked = sum(entry.scope.long_fault for entry in real)
    runs = len(short) + checked
    if checked < LONG_FAULT_SHARE * runs:
        subject = (
            f"service during faults was {'hardly' if checked else 'not'} tested: in {len(short)} of "
            f"{count(runs, 'run')} whose faults left a quorum, none outlasted the recovery limit"
        )
        seconds = max((entry.longer_faults.seconds for entry in short if entry.longer_faults), default=30)
        remedy = (
            f"run `splitbrain test` with `--nemesis kill:one:{seconds}s`, or state a shorter --recovery-s"
        )
        yield Limitation(Kind.FAULTS_SHORT, subject, remedy)


def _uncredited(entries: Sequence[Entry]) -> Iterator[Limitation]:
    """Yield the expected failures that were not shown to need their faults."""
    if runs := [entry for entry in entries if entry.needs_no_fault]:
        first = runs[0]
        why = f"{first.system} {first.task} fails without faults too ({first.folder}/{CONTROL})"
        yield _no_credit(
            len(runs), why, "choose a workload and settings that pass without faults, or remove the faults"
        )
    if runs := [entry for entry in entries if entry.has_open_cause]:
        first = runs[0]
        why = (
            f"{first.folder} had no verdict without its faults ({first.control.why if first.control else ''})"
        )
        yield _no_credit(len(runs), why, "repeat the campaign once that is corrected")


def _no_credit(failures: int, why: str, remedy: str) -> Limitation:
    subject = f"no fault is credited with {count(failures, 'expected failure')}: {why}"
    return Limitation(Kind.CHECKER_WARNING, subject, remedy)


def _of_runs(entries: Sequence[Entry]) -> Iterator[Limitation]:
    """Yield each dismissed failure, late faults, the warnings of valid runs, and assertions that never held."""
    reasons: dict[str, list[Entry]] = {}
    held: dict[str, bool] = {}
    for entry in entries:
        held |= {message: holds or held.get(message, False) for message, holds in entry.held.items()}
        if entry.verdict == "valid" and entry.reason == "starved":
            yield Limitation(Kind.STARVED, entry.why)
        elif entry.verdict == "valid" and entry.why:
            reasons.setdefault(entry.reason, []).append(entry)
    if late := [entry.late_s for entry in entries if entry.late_s is not None]:
        subject = f"in {count(len(late), 'run')}, faults were injected up to {max(late):.0f} s late"
        yield Limitation(Kind.FAULTS_INEFFECTIVE, subject)
    for runs in reasons.values():
        where = f"in {count(len(runs), 'valid run')} (first seen in {runs[0].folder})"
        yield Limitation(Kind.CHECKER_WARNING, f"{where}: {runs[0].why}")
    if missed := never_held(held):
        yield Limitation(Kind.CHECKER_WARNING, f"in all runs together, {missed}")


def _unchecked(total: WorkloadTotals, entries: Sequence[Entry]) -> Iterator[Limitation]:
    # Convergence goes unchecked if only one node serves reads. That is usual for a single node, and for a leader.
    has_leader = any(entry.leader_changes is not None for entry in entries)
    moot = ["convergence"] if has_leader or {entry.nodes for entry in entries} == {1} else []
    missed = [name for name in total.never_checked if scope.is_about_responses(name) and name not in moot]
    guarantees = [labels.label(name) for name in missed]
    others = [labels.label(name) for name in total.never_checked if name not in missed]
    if guarantees:
        extent = "".join(f", {name}" for name in others)
        yield Limitation(Kind.NEVER_CHECKED, ", ".join(guarantees), extent=extent)
    elif others:
        yield Limitation(Kind.INAPPLICABLE, ", ".join(others))
