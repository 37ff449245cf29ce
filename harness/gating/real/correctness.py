"""Answers "Is it still correct?" with a hunt on real clusters, which goes on past the failures of the base."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterator
from functools import partial

from msgspec.structs import replace

from harness.campaigns.html_report import campaign_report
from harness.campaigns.jobs import Batch, Job
from harness.campaigns.journal_entry import Entry
from harness.campaigns.limits import Limits
from harness.gating import skipped
from harness.gating.answers import Answer, Inquiry
from harness.gating.correctness import QuietProgress
from harness.gating.real.bench import Bench
from harness.gating.real.runs import Run
from harness.gating.real.runtime_runs import runtime_runs
from harness.hunting.application_scheduler import ApplicationScheduler
from harness.hunting.orchestration import open_runner
from harness.hunting.real_recipes import OF_A_GATE
from harness.hunting.real_scheduler import RealScheduler
from harness.hunting.scheduler import Bounds, Goal
from harness.storage.store import Store
from nemeses.phrases import count
from splitbrain_io.console import console

RUNS_MIN = 2
"""how many runs with effective faults need a verdict"""


class RealHunt:
    """A hunt that ends at the first new failure. The time that attribution takes is added to it."""

    def __init__(self, inquiry: Inquiry, bench: Bench) -> None:
        self._inquiry = inquiry
        self._bench = bench
        self.runs: list[Run] = []
        self._weak: list[str] = []
        space = bench.prepared.space
        space = replace(space, base=bench.subject.marked(space.base))
        bounds = Bounds(inquiry.left_s(), clusters=bench.subject.choices.clusters)
        progress = QuietProgress(space, console(), bounds.seconds)
        goal = Goal(is_wanted=lambda _spec, _sign: False, stops=self._stops)
        kind = ApplicationScheduler if space.turns else partial(RealScheduler, recipes=OF_A_GATE)
        self.scheduler = kind(replace(bench.prepared, space=space), inquiry.seed, bounds, progress, goal)
        self._runner = open_runner(self.scheduler, Store(inquiry.directory), [], Limits())

    def run(self) -> None:
        if self._bench.subject.is_runtime and not self._bench.has_failed:
            for run in self._bench.runs.execute(dict(runtime_runs(self.scheduler.space, self._inquiry.seed))):
                self._add(run)
                if run.unknown:
                    self._weak.append(f"the run {run.directory.name} had no verdict")
        if self._bench.has_failed or not self._bench.runs.has_time():
            self._runner.finish()
            return
        try:
            self._runner.run(1)
        except KeyboardInterrupt:
            self._runner.finish()
            raise

    def _stops(self, _job: Job | Batch, result: object) -> bool:
        if isinstance(result, Entry):
            self._add(Run.of(result, self._runner.folder))
        return self._bench.has_new_failure or not self._bench.runs.has_time()

    def _add(self, run: Run) -> None:
        self.runs.append(run)
        began = time.monotonic()
        self._bench.examine(run)
        now = time.monotonic()
        # Half of the time that is left stays free for attributing the last failures.
        spare_s = (self._bench.runs.until - now) / 2 - self.scheduler.within_s()
        self.scheduler.extend(max(0.0, min(now - began, spare_s)))

    def answer(self) -> Answer:
        if self._bench.is_rejected and not self._bench.cases:
            return skipped.after_failure()
        state = self._runner.state
        verdicts = Counter(
            "unknown" if r.unknown else "invalid" if r.anomalies else "valid" for r in self.runs
        )
        counts = ", ".join(f"{number} {verdict}" for verdict, number in verdicts.most_common())
        if counts:
            summary = f"The hunt made {count(len(self.runs), 'run')}: {counts}."
        elif self._bench.has_new_failure:
            summary = "The change failed before the hunt began."
        else:
            summary = "The hunt made no run."
        answer = Answer(
            summary=summary, report=str(campaign_report(self._runner.folder)) if state.runs else ""
        )
        if not self._bench.has_new_failure:
            answer.undecided = next(self._doubts(), "")
        answer.weak += self._weak
        if state.tried and state.tried.first_pass:
            answer.weak.append("the hunt had no time for its first pass over the faults")
        if not verdicts["valid"]:
            answer.weak.append("no run of the hunt was valid")
        self._bench.attribution.report(self._bench.cases, answer)
        return answer

    def _doubts(self) -> Iterator[str]:
        if self._bench.is_rejected:
            yield "the change has already failed another question"
        state = self._runner.state
        yield from (entry.why for entry in state.runs if entry.failed or entry.refused)
        yield from state.tried.unconfirmed if state.tried else ()
        unknown = [run.unknown for run in self.runs if run.unknown]
        if 2 * len(unknown) > len(self.runs):
            yield f"most runs had no verdict, such as: {unknown[0]}"
        entries = [run.entry for run in self.runs if run.entry and not run.unknown]
        checked = sum(any(one.effective for one in entry.bite.values()) for entry in entries)
        if checked < RUNS_MIN:
            yield f"allow more --minutes: {count(checked, 'run')} tested faults, and a pass needs {RUNS_MIN}"
