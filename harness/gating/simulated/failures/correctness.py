"""Answers the gate's question "Is it still correct?" with a hunt that is directed at the change."""

from __future__ import annotations

import dataclasses
import os
import time
from collections.abc import Iterator
from pathlib import Path

from msgspec.structs import replace

from harness.campaigns.failures.reruns import is_rerun
from harness.campaigns.output.html_report import campaign_report
from harness.campaigns.results.counts import run_counts
from harness.errors import HarnessError, UsageError
from harness.executing.entries.journal_entry import Entry
from harness.executing.entries.verdict_counts import RunTally
from harness.executing.jobs import attempt, standalone_job
from harness.executing.planned_run import Limits
from harness.gating.answers import Answer, Finding, numbered_lines
from harness.gating.attribution import Attribution, FailureCase
from harness.gating.change_hunt import ChangeHunt, QuietProgress
from harness.gating.failure_findings import finding_of, report_cases
from harness.gating.known_failures import KnownFailures
from harness.gating.results.failed_runs import describe_anomaly
from harness.gating.results.minimum_work import MinimumWork
from harness.gating.rounds import CHANGE, ObservedRun
from harness.gating.simulated.cause import explanation
from harness.gating.simulated.failures.repetitions import SimulatedBackend, signatures_of
from harness.gating.simulated.failures.settings_read_by_change import read_settings
from harness.gating.simulated.inquiry import Inquiry
from harness.hunting.preparing.preparation import prepare
from harness.hunting.scheduling.scheduler import USUAL_IN_A_GATE, Bounds, Goal
from harness.hunting.scheduling.simulated_scheduler import SimulatedScheduler
from harness.hunting.search_space.varied_settings import open_settings
from harness.hunting.simulating.execute_short_runs import ABORTED
from harness.inspecting.inspection import record_blame, record_steps
from harness.limitations import Kind, Limitation
from harness.planning.other_version import in_version
from harness.planning.random_settings import drawn_settings
from harness.planning.spec import RunSpec
from harness.report import run_report
from harness.running.replay import load_spec
from harness.shrinking.search import shrink
from harness.storage.steps_file import Blame
from splitbrain_io.console import console, say
from splitbrain_io.english import count, listing

RUNS_MIN = 50
"""A hunt with fewer valid runs than this is inconclusive, however short its time budget was."""
BATCH_S = 5.0
"""A batch of runs takes about this long. A hunt that lacks runs gets extra time once it has less than this left."""
DIFFERING_MIN = 10
"""If fewer runs than this differed from the base, each case of the change that no run had gets a warning."""
CPU_SHARE_MIN = 0.5
"""The report says so if the runs got less than this share of the CPU time that they asked for."""
LONG_RUN_LIMITS = Limits(real_s=180)
"""A long run that exceeds these limits is aborted."""
SHRINK_S = 12.0
"""A new failure is minimized for at most this many seconds."""
EXPLAIN_S = 30.0
"""The search for the edit that causes a new failure takes at most this many seconds."""


class ChangeHunter(ChangeHunt):
    """A hunt in simulation that ends at the first failure which the change has introduced."""

    def __init__(self, inquiry: Inquiry) -> None:
        """Prepare a hunt that favours the changed code. Without a base of its own, every unknown failure is new."""
        prepared = prepare(inquiry.spec, inquiry.until)
        self.read_settings = read_settings(inquiry.changed, open_settings(prepared.space))
        """The changed code reads the protocol's settings with these names."""
        focused_settings = drawn_settings(prepared.space.system).intersection(self.read_settings)
        space = replace(prepared.space, focused_settings=tuple(sorted(focused_settings)))
        prepared = replace(prepared, space=space)

        self.minimum = MinimumWork()
        """The hunt must do this much work. There is no minimum until ``resume`` begins its second turn."""
        self._aborted_run = ""
        self._first_deadline = inquiry.until
        bounds = Bounds(inquiry.left_s(), first=True)
        progress = QuietProgress(space, console(), bounds.seconds)
        goal = Goal(inquiry.base or None, usual_one_in=USUAL_IN_A_GATE)
        self.scheduler = SimulatedScheduler(prepared, inquiry.seed, bounds, progress, goal)
        self.short = self.scheduler.short
        """This counts the results of the short runs. The runner has an entry for each long run."""
        backend = SimulatedBackend(inquiry.base, has_base=inquiry.has_base)
        known = KnownFailures(space.base, inquiry.history)
        attribution = Attribution(backend, known, inquiry.budget, inquiry.directory, inquiry.note)
        super().__init__(self.scheduler, attribution, inquiry.directory, LONG_RUN_LIMITS)

    def run(self, inquiry: Inquiry) -> None:
        """Hunt until the time is up, a new failure is found, or a run is aborted. Then give each failure files."""
        self.take_turn(inquiry.pool() or inquiry.jobs)
        for case in self.attribution.cases:
            if not case.run.has_files:
                job = standalone_job(case.run.spec, inquiry.directory, f"failure-{case.failure.id}")
                attempt(job)
                case.shown[CHANGE] = dataclasses.replace(case.run, directory=Path(job.folder))

    def resume(self, inquiry: Inquiry, minimum: MinimumWork) -> None:
        """Continue the hunt until the new inquiry's deadline, or longer if it needs that to reach the ``minimum``."""
        self.minimum = minimum
        self.scheduler.extend(inquiry.until - self._first_deadline)
        self.run(inquiry)

    @property
    def new_failure(self) -> FailureCase | None:
        """The first failure that the change has introduced."""
        return next(filter(self.attribution.is_new, self.attribution.cases), None)

    @property
    def aborted(self) -> str:
        """If a run was aborted, this says which one and why."""
        short_run = self.short.unknowns.get(ABORTED)
        return f"seed {short_run.seed}: {short_run.why}" if short_run else self._aborted_run

    @property
    def tally(self) -> RunTally:
        """The runs so far, without the retries of known failures."""
        return run_counts(
            (entry for entry in self.runner.entries.values() if not is_rerun(entry.number)), self.short
        )

    @property
    def passed_runs(self) -> int:
        tally = self.tally
        return tally.valid + tally.accepted

    def observed(self, entry: Entry) -> ObservedRun:
        directory = self.runner.folder / entry.folder
        has_ended_unchecked = entry.verdict == "unknown" and not entry.undecided
        if has_ended_unchecked and not (is_rerun(entry.number) and entry.has_error):
            self._aborted_run = f"{directory}: {entry.why}"
        spec = _spec_of(directory) if entry.failures else self.scheduler.space.base
        unknown = entry.brief if entry.verdict == "unknown" else ""
        return ObservedRun(spec, directory, entry.failures, unknown, entry.why)

    def is_over(self) -> bool:
        return bool(self.aborted) or self.attribution.is_decided

    def extra_time(self) -> tuple[float, float]:
        return self.minimum.extra_s if self.passed_runs < self.minimum.runs else 0.0, BATCH_S

    def lacks(self) -> Iterator[Limitation]:
        if self.aborted:
            yield Limitation(Kind.NO_VERDICT, f"a node may hang ({self.aborted})")
        yield from self.minimum.lack_of_runs(self.passed_runs, self.hunted_s, at_least=RUNS_MIN)
        # The invalid runs do not count against the change, because the base has their failures too.
        if self.tally.unknown > self.passed_runs:
            yield Limitation(Kind.NO_VERDICT, "most runs could not be checked; the report says why")


def hunt(inquiry: Inquiry) -> ChangeHunter:
    """Retry the known failures, then hunt until the time is up or a new failure is found."""
    hunter = ChangeHunter(inquiry)
    hunter.run(inquiry)
    return hunter


def answer(inquiry: Inquiry, hunter: ChangeHunter, *, remembers: bool = True) -> Answer:
    """Return the answer of a finished hunt, and add its failures to the store's if it ``remembers``.

    A new failure is first minimized, and traced to the changed code.
    """
    hunter.runner.finish()
    new_failure, tally = hunter.new_failure, hunter.tally
    brief = f"No new failure in {count(tally.runs - tally.unknown, 'simulated run')} with faults."
    found = hunter.begin_answer(_summary(hunter), brief, may_pass=new_failure is None)
    if new_failure:
        found.findings.append(_investigate_new_failure(inquiry, hunter, new_failure))
    else:
        found.limitations += _warnings(hunter, inquiry.jobs)
    report_cases(
        hunter.attribution, (case for case in hunter.attribution.cases if case is not new_failure), found
    )
    if remembers:
        hunter.attribution.remember()
    else:
        found.findings = [replace(finding, may_be_old=False) for finding in found.findings]
    found.report = str(campaign_report(hunter.runner.folder))
    return found


def _investigate_new_failure(inquiry: Inquiry, hunter: ChangeHunter, case: FailureCase) -> Finding:
    """Minimize a new failure, look for the edit that causes it, write the run's report, and return the finding."""
    run, failure = case.run.directory, case.failure
    entries = (
        entry for entry in hunter.runner.entries.values() if hunter.runner.folder / entry.folder == run
    )
    meaning = next((entry.meaning for entry in entries if entry.sign == failure.sign), "")
    say(f"Found a new failure: {meaning or describe_anomaly(failure.sign)}.")
    inquiry.note("minimizing the failure and looking for its cause")
    minimized = _minimize(run, inquiry.jobs)
    if minimized is None:
        record_steps(run)
    finding = finding_of(hunter.attribution, case)

    if inquiry.has_base:
        # Minimizing may have led to a run that fails on the base too. Such a run cannot show which edit is harmful.
        explained_run = run
        if minimized is not None and not signatures_of(in_version(_spec_of(minimized), inquiry.base)):
            explained_run = minimized
        deadline = time.monotonic() + EXPLAIN_S
        cause = explanation.explain(
            _spec_of(explained_run), failure.sign, inquiry.base, inquiry.changed, deadline
        )
        cause_lines = cause.lines()
        finding.proof = cause_lines[0]
        finding.details += cause_lines
        finding.places = cause.places
        finding.functions = cause.names
        has_marked_step = _mark_harmful_step(explained_run, cause)
        run_in_report = run if minimized is None else minimized
        if has_marked_step and explained_run == run_in_report:
            finding.steps = str(run / "report.html")
    else:
        finding.proof = "The base cannot be run without this change, so the failure counts as new."
        finding.details.append(finding.proof)
    run_report(run)
    return finding


def _minimize(run: Path, jobs: int) -> Path | None:
    """Shrink a failed run, and return the directory of the smaller run, or None if there is none."""
    deadline = time.monotonic() + SHRINK_S
    try:
        minimized, _ = shrink(run, jobs, lambda *_: None, until=deadline)
    except UsageError, HarnessError:
        return None  # The original run is still evidence.
    return minimized


def _spec_of(run: Path) -> RunSpec:
    return load_spec(run)[0]


def _mark_harmful_step(run: Path, cause: explanation.Cause) -> bool:
    """Mark the harmful step in a run's sequence diagram, and return whether there was one to mark."""
    divergence = cause.divergence
    if divergence is None:
        return False
    harmful_edit, _effect_of_reverting, *step_details = cause.lines()
    blame = Blame(divergence.node, divergence.step, harmful_edit, step_details, numbered_lines(cause.places))
    return record_blame(run, blame)


def _summary(hunter: ChangeHunter) -> str:
    """Return the sentences that say what a hunt has checked."""
    sentences = []
    # A known failure that was retried has either occurred "again" or is "gone".
    retried = [failure for failure in hunter.runner.state.known if failure.state in ("again", "gone")]
    if retried:
        sentences.append(f"Retried {count(len(retried), 'known failure')}.")
    tally, short = hunter.tally, hunter.short.runs
    sentences.append(
        f"Made {count(tally.runs, 'run')} with faults ({tally.runs - short:,} long, {short:,} short): {tally}."
    )
    if hunter.scheduler.differing:
        differing = count(hunter.scheduler.differing, "run")
        sentences.append(f"In at least {differing}, a node behaved differently from the base.")
    elif hunter.new_failure is None and hunter.attribution.backend.has_base:
        sentences.append("No node was seen to send or store anything that the base would not.")
    return " ".join(sentences)


def _warnings(hunter: ChangeHunter, jobs: int) -> Iterator[Limitation]:
    unvaried = [setting for setting in hunter.read_settings if setting in hunter.short.unvaried]
    if unvaried:
        subject = f"no short run varied {listing(unvaried)}, which the change reads"
        yield Limitation(Kind.UNTRIED, subject, "add it to `tuned` or `small`", names=tuple(unvaried))
    # If the user has asked for more workers than there are cores, they wait for each other even on an idle machine.
    cores = os.cpu_count() or 1
    workers_per_core = max(1.0, jobs / cores)
    cpu_share = hunter.scheduler.cpu_share * workers_per_core
    if cpu_share < CPU_SHARE_MIN:
        subject = f"the runs got only {int(cpu_share * 100)}% of their CPU time"
        yield Limitation(Kind.STARVED, subject)
