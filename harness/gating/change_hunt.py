"""The loop that pulls runs from a hunt, and attributes their failures until one decides against the change."""

from __future__ import annotations

import time
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import closing
from itertools import islice
from pathlib import Path

from msgspec.structs import replace

from harness.campaigns.failures.campaign_failures import CampaignFailures
from harness.campaigns.failures.reruns import is_rerun
from harness.campaigns.results import campaign_limitations
from harness.campaigns.results.hunt_coverage import SHORT, Tried
from harness.diagnosis.identity import Identity
from harness.executing.entries.journal_entry import Entry
from harness.executing.entries.workload_totals import overall
from harness.executing.planned_run import Limits
from harness.executing.worker_pool import WorkerPool
from harness.gating.answers import Answer
from harness.gating.attribution import Attribution
from harness.gating.rounds import ObservedRun
from harness.hunting.display import HuntProgress
from harness.hunting.orchestration import open_runner
from harness.hunting.scheduling.scheduler import Scheduler
from harness.hunting.simulating.execute_short_runs import Made
from harness.limitations import Effect, Kind, Limitation, having
from harness.storage.store import Store


class ChangeHunt(ABC):
    """A hunt on the change, which begins with the reproducers of fixed failures. It waits while runs are compared."""

    def __init__(
        self, scheduler: Scheduler, attribution: Attribution, directory: Path, limits: Limits
    ) -> None:
        self.attribution = attribution
        self.hunted_s = 0.0
        """The hunt has run for this long, without its pauses."""
        known = attribution.known
        failures = CampaignFailures(known.known, [known.setup], is_hunt=True, retries=False)
        failures.reruns = known.reruns(scheduler.space.base)
        self.runner = open_runner(scheduler, Store(directory), failures, limits)
        self._scheduler = scheduler
        self._entries_seen = 0
        self._extra_s = 0.0
        """The hunt's time limit is currently postponed by this much."""

    @abstractmethod
    def observed(self, entry: Entry) -> ObservedRun:
        """Return what a run with files has shown. This is called once for each."""

    @abstractmethod
    def is_over(self) -> bool:
        """Return whether further runs are of no use."""

    @abstractmethod
    def extra_time(self) -> tuple[float, float]:
        """Return the extra time that the hunt may have for work that a pass needs, and the time of its next run."""

    @abstractmethod
    def lacks(self) -> Iterator[Limitation]:
        """Yield the work that a pass needs and the hunt has not done, the most important first."""

    def take_turn(self, workers: int | WorkerPool) -> None:
        """Hunt until the scheduler's time limit, or until the hunt ``is_over``."""
        self._extend_for_minimum_work()
        try:
            with closing(self.runner.results(workers)) as results:
                resumed = time.monotonic()
                for result in results:
                    self.hunted_s += time.monotonic() - resumed
                    self._examine(result)
                    resumed = time.monotonic()
                    self._extend_for_minimum_work()
            self._examine(None)  # Doubtful runs that were never repeated enter the journal last.
        except KeyboardInterrupt:
            self.runner.finish()
            raise

    def _examine(self, result: object) -> None:
        for run, is_repetition in self._runs_of(result):
            self.attribution.examine(run, is_repetition=is_repetition)
        self._scheduler.has_failed = self.is_over()
        self._scheduler.is_stopped = self.is_over()

    def _runs_of(self, result: object) -> Iterator[tuple[ObservedRun, bool]]:
        """Yield the runs that have ended since the last call, and whether each only repeats an earlier one."""
        if isinstance(result, Made):
            self.attribution.runs += result.totals.valid
            yield from ((ObservedRun(run.spec, failures=failures), False) for run, failures in result.failed)
        entries = list(islice(self.runner.entries.values(), self._entries_seen, None))
        self._entries_seen += len(entries)
        for entry in entries:
            yield self.observed(entry), entry.group == SHORT or is_rerun(entry.number)

    def _extend_for_minimum_work(self) -> None:
        """Postpone the time limit for as long as the hunt lacks work, and its next run would not end in time."""
        extra_s, next_run_s = self.extra_time()
        if self._scheduler.within_s() - self._extra_s >= next_run_s:
            extra_s = 0.0
        self._scheduler.extend(extra_s - self._extra_s)
        self._extra_s = extra_s

    def begin_answer(self, summary: str, brief: str, *, may_pass: bool) -> Answer:
        """Return the answer of a finished hunt, without the failures. Only one that ``may_pass`` has limitations."""
        state = self.runner.state
        answer = Answer(summary=summary, brief=brief, tolerated=tolerated_by(state.tried))
        if may_pass:
            answer.limitations += islice(self._doubts(), 1)
        if may_pass and state.tried:
            lacks = having(
                campaign_limitations.limitations(state.runs, state.tried), Effect.WARNING, Effect.NOTE
            )
            # Steering around an old failure is scope. The usual runs drop nothing, and a reviewer cannot help it.
            steered = list(self._scheduler.less_tested())
            answer.limitations += [
                replace(lack, kind=Kind.UNREACHED) if lack in steered else lack
                for lack in lacks
                if lack.kind is not Kind.TOLERATED
            ]
        return answer

    def _doubts(self) -> Iterator[Limitation]:
        """Yield the reasons why the hunt cannot vouch for the change, even without a new failure. One suffices."""
        state = self.runner.state
        for entry in state.runs:
            if entry.failed or entry.refused:  # The harness had an error, or the run did not start.
                yield Limitation(Kind.NO_VERDICT, f"{entry.why} ({self.runner.folder / entry.folder})")
        yield from self.runner.failures.lapsed()
        for failure in state.tried.unconfirmed if state.tried else ():
            yield Limitation(Kind.UNCONFIRMED, failure)
        yield from self.lacks()


class QuietProgress(HuntProgress):
    """Shows a hunt's progress, but does not announce failures, because it is not yet known whether they are new."""

    def announce(self, entry: Entry, failure: Identity | None) -> None:
        pass


def tolerated_by(tried: Tried | None) -> list[str]:
    """Return the lines that say what the runs of a hunt tolerated."""
    if tried is None:
        return []
    totals = overall(tried.by_workload)
    return [tolerated.line for tolerated in campaign_limitations.tolerated(totals, is_hunt=True)]
