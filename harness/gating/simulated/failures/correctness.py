"""Answers the gate's question "Is it still correct?" with a hunt that is directed at the change."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from msgspec.structs import replace

from harness.campaigns.defining.run_limits import Limits
from harness.campaigns.executing.jobs import Batch, Job
from harness.campaigns.failures.known_failures import FIRST, of_systems, remember
from harness.campaigns.output.html_report import campaign_report
from harness.campaigns.results import caveats
from harness.campaigns.results.hunt_coverage import SHORT, Tried
from harness.campaigns.results.journal_entry import Entry
from harness.campaigns.results.workload_totals import overall
from harness.campaigns.runner import TREND_FILE
from harness.errors import HarnessError, UsageError
from harness.gating.answers import Answer, Finding, Inquiry, numbered_lines
from harness.gating.attribution import OLD_FAILURES
from harness.gating.results.failed_runs import SUBJECT, describe_anomaly, finding_of_run
from harness.gating.results.minimum_work import ExtraTime, MinimumWork
from harness.gating.simulated.cause import explanation
from harness.gating.simulated.failures.read_settings import read_settings
from harness.gating.simulated.failures.repetitions import Origins
from harness.gating.versions.edits import Edit
from harness.hunting.display import HuntProgress
from harness.hunting.orchestration import open_runner
from harness.hunting.preparing.preparation import prepare
from harness.hunting.scheduling.scheduler import Bounds, Goal
from harness.hunting.scheduling.simulated_scheduler import SimulatedScheduler
from harness.hunting.search_space.varied_settings import open_settings
from harness.hunting.simulating.execute_short_runs import ABORTED
from harness.limitations import LESS_LOAD, SEED, Effect, Kind, Limitation, having
from harness.planning.random_settings import drawn_settings
from harness.report import run_report
from harness.running.replay import load_spec
from harness.shrinking.inspection import record_blame, record_steps
from harness.shrinking.search import shrink
from harness.storage.steps_file import Blame
from harness.storage.store import Store, utc_now
from splitbrain_io.console import console, say
from splitbrain_io.english import count, listing

RUNS_MIN = 50
"""with fewer valid runs than this, a hunt without a failure says too little even for a weak pass"""
BATCH_S = 5.0
"""below its floor, a hunt gets extra time once it has less than this"""
DIFFERING_MIN, CPU_SHARE_MIN = 10, 0.5
"""a pass is weak if fewer runs reached a difference from the base, or if the runs got less of their CPU time"""
LONG_LIMITS = Limits(real_s=180)
SHRINK_S, EXPLAIN_S = 12.0, 30.0
"""the most time that a new failure takes after the hunt"""


class ChangeHunter:
    """A hunt that ends at the first failure that the base does not have too."""

    def __init__(
        self,
        inquiry: Inquiry,
        store: Store,
        *,
        base_is_complete: bool,
        is_new: bool,
        changed: Sequence[Edit] = (),
    ) -> None:
        """Known failures come from ``store``.

        Without ``base_is_complete``, every failure counts as new. With ``is_new``, the base lacks the protocol.
        """
        prepared = prepare(inquiry.spec, inquiry.until)
        space = prepared.space
        self.settings = read_settings(changed, open_settings(space))
        """the settings that the change reads"""
        focused = tuple(sorted(drawn_settings(space.system).intersection(self.settings)))
        prepared = replace(prepared, space=replace(space, focused_settings=focused))
        self.origins = Origins(inquiry.base, base_is_complete=base_is_complete and not is_new)
        self.is_new = is_new
        self.aborted = ""
        """why a run was aborted, if one was"""
        known = [
            replace(failure, spec=replace(failure.spec, checks_from=inquiry.spec.checks_from))
            for failure in of_systems(store, [prepared.space.base])
            if failure.spec.simulated and not (failure.spec.version or failure.spec.upgrade_from)
        ]
        self.new: Entry | None = None
        """the first run with a new failure"""
        self.old: dict[str, Entry] = {}
        """a run for each kind of failure that the base has too"""
        bounds = Bounds(inquiry.left_s(), first=True)
        progress = QuietProgress(prepared.space, console(), bounds.seconds)
        goal = Goal(None if is_new else inquiry.base, self.origins.is_new, self._stops)
        self.scheduler = SimulatedScheduler(prepared, inquiry.seed, bounds, progress, goal)
        self.short = self.scheduler.short
        self.runner = open_runner(self.scheduler, Store(inquiry.directory), known, LONG_LIMITS)
        self.floor = MinimumWork()
        self.hunted_s = 0.0
        self._began = time.monotonic()
        self._extra_time = ExtraTime(self.scheduler)
        self._until = inquiry.until

    def run(self, inquiry: Inquiry) -> None:
        try:
            self.runner.run(inquiry.pool() if inquiry.copies else inquiry.jobs)
        except KeyboardInterrupt:
            self.runner.finish()
            raise

    def resume(self, inquiry: Inquiry, floor: MinimumWork) -> None:
        """Go on from where the hunt has paused, until the new time is up and the ``floor`` is reached."""
        self.floor = floor
        self._began = time.monotonic() - self.hunted_s
        self.scheduler.extend(inquiry.until - self._until)
        self._adjust_time()
        (self.runner.folder.parent / TREND_FILE).unlink()  # or both parts would count as hunts
        self.run(inquiry)

    @property
    def valid(self) -> int:
        long = (entry for entry in self.runner.entries.values() if entry.group != SHORT)
        return self.short.valid + sum(entry.verdict == "valid" for entry in long)

    def _stops(self, job: Job | Batch, result: object) -> bool:
        if reason := self.short.unknowns.get(ABORTED):
            self.aborted = f"seed {reason.seed}: {reason.why}"
        if isinstance(result, Entry) and result.verdict == "unknown" and not result.undecided:
            self.aborted = f"{self.runner.folder / result.folder}: {result.why}"
        if isinstance(result, Entry) and result.verdict == "invalid":
            if self.origins.is_new(job.spec, result.sign):
                self.new = self.new or result
            else:
                self.old.setdefault(result.sign, result)
        self.hunted_s = time.monotonic() - self._began
        self._adjust_time()
        return bool(self.aborted or self.new)

    def _adjust_time(self) -> None:
        needed = self.floor.runs if self.floor.requires_runs else min(self.floor.runs, RUNS_MIN)
        self._extra_time.adjust(self.floor.extra_s if self.valid < needed else 0.0, BATCH_S)


class QuietProgress(HuntProgress):
    """Does not announce failures, because it is not yet known whether they are new."""

    def finished(self, entry: Entry, remaining: int) -> None:
        self._printed.add(entry.sign or entry.why)
        super().finished(entry, remaining)


def hunt(
    inquiry: Inquiry,
    store: Store,
    *,
    base_is_complete: bool,
    is_new: bool = False,
    changed: Sequence[Edit] = (),
) -> ChangeHunter:
    """Retry the known failures in ``store``, then hunt until the time is up or a new failure is found."""
    hunter = ChangeHunter(inquiry, store, base_is_complete=base_is_complete, is_new=is_new, changed=changed)
    hunter.run(inquiry)
    return hunter


def answer(inquiry: Inquiry, hunter: ChangeHunter, changed: Sequence[Edit], store: Store) -> Answer:
    """Minimize and explain what a hunt has found, and add it to the known failures in ``store``."""
    findings = [] if hunter.new is None else [_new_failure(inquiry, hunter, hunter.new, changed)]
    for signature, entry in hunter.old.items():
        directory = hunter.runner.folder / entry.folder
        text = "The base has this failure too, so it does not stop the change."
        if signature in hunter.origins.undecided:
            text = "The base has this failure too, but perhaps less often."
        finding = finding_of_run(directory, signature, text)
        finding.level, finding.is_undecided = "warning", signature in hunter.origins.undecided
        findings.append(finding)
    remember(store, hunter.runner.folder, hunter.runner.state.runs, hunter.runner.state.known, utc_now())
    page = campaign_report(hunter.runner.folder)
    valid = hunter.valid
    found = Answer(
        summary=_summary(hunter, valid),
        brief=f"No new failure in {count(valid + _invalid(hunter), 'simulated run')} with faults.",
        findings=findings,
        report=str(page),
        tolerated=tolerated_by(hunter.runner.state.tried),
    )
    if hunter.new is None:
        doubt = _doubt(hunter, valid)
        found.limitations += [doubt] if doubt else hunter.floor.lack_of_runs(valid, hunter.hunted_s)
        found.limitations += _weaknesses(hunter, inquiry.jobs)
        found.limitations += warnings_of(hunter.runner.state.runs, hunter.runner.state.tried)
    return found


def warnings_of(runs: Sequence[Entry], tried: Tried | None) -> list[Limitation]:
    """Return the warnings of a hunt, except those that a gate words in its own way."""
    warnings = having(caveats.limitations(runs, tried), Effect.WARNING) if tried else []
    return [one for one in warnings if one.kind not in (Kind.TOLERATED, Kind.UNTRIED)]


def tolerated_by(tried: Tried | None) -> list[str]:
    """Return the lines that say what the runs of a hunt tolerated."""
    return [one.line for one in caveats.tolerated(overall(tried.by_workload), is_hunt=True)] if tried else []


def _weaknesses(hunter: ChangeHunter, jobs: int) -> Iterator[Limitation]:
    if hunter.old:
        yield OLD_FAILURES
    if unvaried := [name for name in hunter.settings if name in hunter.short.unvaried]:
        subject = f"no short run varied {listing(unvaried)}, which the change reads"
        yield Limitation(Kind.NOT_EXERCISED, subject, "add it to `tuned` or `small`", names=tuple(unvaried))
    workers_per_core = max(1.0, jobs / (os.cpu_count() or 1))
    share = hunter.scheduler.cpu_share * workers_per_core
    if share < CPU_SHARE_MIN:
        yield Limitation(
            Kind.BUSY_MACHINE, f"the runs got only {int(share * 100)}% of their CPU time", LESS_LOAD
        )


def _summary(hunter: ChangeHunter, valid: int) -> str:
    known = sum(one.state in ("again", "gone") for one in hunter.runner.state.known)
    retried = f"Retried {count(known, 'known failure')}. " if known else ""
    text = f"{retried}{_verdicts(hunter, valid)}"
    if hunter.scheduler.differing:
        runs = count(hunter.scheduler.differing, "run")
        return f"{text} In at least {runs}, a node behaved differently from the base."
    if hunter.new is None and hunter.origins.base_is_complete:
        return f"{text} No node was seen to send or store anything that the base would not."
    return text


def _invalid(hunter: ChangeHunter) -> int:
    long = (entry for entry in hunter.runner.state.runs if entry.group != SHORT)
    return hunter.short.invalid + sum(entry.verdict == "invalid" for entry in long)


def _verdicts(hunter: ChangeHunter, valid: int) -> str:
    """Account for every run. The lines of progress count long and short runs apart, so name both numbers."""
    invalid = _invalid(hunter)
    runs = hunter.scheduler.runs + sum(
        number <= FIRST for number in hunter.runner.entries
    )  # with the retries
    rest = {"invalid": invalid, "unknown": runs - valid - invalid}
    others = "".join(f", {number:,} {verdict}" for verdict, number in rest.items() if number > 0)
    lengths = f"{runs - hunter.short.runs:,} long, {hunter.short.runs:,} short"
    return f"Of {count(runs, 'run')} with faults ({lengths}), {valid:,} were valid{others}."


def _doubt(hunter: ChangeHunter, valid: int) -> Limitation | None:
    """Return why a hunt without a new failure is no pass, whatever its floor."""
    if hunter.aborted:
        return Limitation(Kind.NO_VERDICT, f"a node may hang ({hunter.aborted})")
    broken = (entry for entry in hunter.runner.entries.values() if entry.failed or entry.refused)
    if entry := next((one for one in broken if one.number > FIRST), None):
        return Limitation(Kind.NO_VERDICT, f"{entry.why} ({hunter.runner.folder / entry.folder})")
    if hunter.origins.undecided:
        subject = "a failure may be more frequent than on the base"
        return Limitation(Kind.PERHAPS_MORE_FREQUENT, subject, f"try another {SEED}")
    if hunter.origins.has_new:
        subject = "a run failed, but not when it was repeated; the protocol is probably not deterministic"
        return Limitation(Kind.UNATTRIBUTED, subject)
    needed = max(RUNS_MIN, hunter.floor.runs if hunter.floor.requires_runs else 0)
    if valid < RUNS_MIN:
        what = f"only {count(valid, 'run')} could be checked, and a pass needs {needed}"
        return hunter.floor.shortfall(what, valid / needed, hunter.hunted_s)
    if 2 * valid < hunter.scheduler.runs - _invalid(hunter):  # the base has these failures too
        return Limitation(Kind.NO_VERDICT, "most runs could not be checked; the report says why")
    return None


def _new_failure(inquiry: Inquiry, hunter: ChangeHunter, entry: Entry, changed: Sequence[Edit]) -> Finding:
    directory = hunter.runner.folder / entry.folder
    say(f"Found a new failure: {entry.meaning or describe_anomaly(entry.sign)}.")
    inquiry.note("minimizing the failure and looking for its cause")
    smallest = None
    with suppress(UsageError, HarnessError):  # the run is evidence even if it cannot be made smaller
        smallest, _ = shrink(directory, inquiry.jobs, lambda *_: None, until=time.monotonic() + SHRINK_S)
    if smallest is None:
        record_steps(directory)
    finding = finding_of_run(directory, entry.sign, f"New failure: {SUBJECT}.", entry.why)
    if hunter.origins.base_is_complete:
        shown = (
            smallest if smallest and not hunter.origins.fails_on_base(load_spec(smallest)[0]) else directory
        )
        until = time.monotonic() + EXPLAIN_S
        cause = explanation.explain(load_spec(shown)[0], entry.sign, inquiry.base, changed, until)
        finding.proof = cause.lines()[0]
        finding.details += cause.lines()
        finding.places, finding.functions = cause.places, cause.names
        if _mark_step(shown, cause) and shown == (
            smallest or directory
        ):  # a report opens with the smallest run
            finding.steps = str(directory / "report.html")
    else:
        finding.proof = "The base cannot be run without this change, so the failure counts as new."
        finding.details.append(finding.proof)
    run_report(directory)
    return finding


def _mark_step(run: Path, cause: explanation.Cause) -> bool:
    """Mark the harmful step in a run's sequence diagram, and return whether it has one."""
    if cause.divergence is None:
        return False
    first, _, *rest = cause.lines()
    blame = Blame(cause.divergence.node, cause.divergence.step, first, rest, numbered_lines(cause.places))
    return record_blame(run, blame)
