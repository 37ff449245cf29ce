"""Answers "Is it still correct?" with a hunt on real clusters, which goes on past the failures of the base."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from threading import Event

from msgspec.structs import replace

from harness.campaigns.dask.project_copies import Copies, CopyPool
from harness.campaigns.output.html_report import campaign_report
from harness.executing.entries.journal_entry import Entry
from harness.executing.planned_run import Limits
from harness.gating.answers import Answer, Finding
from harness.gating.budget import FIRST_TURN_SHARE, QUESTION_S
from harness.gating.change_hunt import ChangeHunt, QuietProgress
from harness.gating.failure_findings import report_cases
from harness.gating.real.asking import tolerated_events
from harness.gating.real.asking.runtime_runs import runtime_runs
from harness.gating.real.executing.runs import RealRun
from harness.gating.real.shared_state import Bench
from harness.gating.results import skipped
from harness.gating.results.failed_runs import finding_of_run
from harness.gating.rounds import ALONE, USUAL_S
from harness.hunting.recipes.real.recipe_time_shares import OF_A_GATE
from harness.hunting.scheduling.application_scheduler import ApplicationScheduler
from harness.hunting.scheduling.real_scheduler import RealScheduler
from harness.hunting.scheduling.scheduler import USUAL_IN_A_GATE, Bounds, Goal
from harness.hunting.search_space.earlier_hunts import EarlierHunts
from harness.limitations import Kind, Limitation
from harness.planning.upgrades import is_upgrade
from nemeses import registry as nemeses
from splitbrain_io.console import console
from splitbrain_io.english import count, listing

RUNS_MIN = 2
"""However short the budget is, a pass needs this many runs that have a verdict and a fault that took effect."""
NEXT_RUN_MARGIN_S = 30.0
"""The next run is assumed to take at most twice as long as the last one, plus this many seconds."""


class RealHunt(ChangeHunt):
    """A hunt that ends at the first new failure that recurs. It uses the clusters that other questions leave."""

    def __init__(self, bench: Bench, seed: int, directory: Path, seconds: float) -> None:
        self.may_saturate = False
        """This becomes true once the other questions have their measurements, which a saturating run would spoil."""
        self.runs: list[RealRun] = []
        self.first_turn = Event()
        """This is set after ``FIRST_TURN_SHARE`` of the budget and ``RUNS_MIN`` runs, or when the hunt ends."""
        self._seed = seed
        self._until = time.monotonic() + seconds
        self._bench = bench
        self._limitations: list[Limitation] = []
        self.scheduler = self._create_scheduler(seconds)
        super().__init__(self.scheduler, bench.attribution, directory, Limits())

    def _create_scheduler(self, budget_s: float) -> ApplicationScheduler | RealScheduler:
        bench = self._bench
        marked_base = bench.subject.marked(bench.prepared.space.base)
        space = replace(bench.prepared.space, base=marked_base)
        known = bench.attribution.known
        earlier = EarlierHunts.read(known.known.store, known.setup).for_a_gate()
        prepared = replace(bench.prepared, space=space, earlier=earlier)
        bounds = Bounds(budget_s, clusters=bench.runs.admission)
        progress = QuietProgress(space, console(), budget_s)
        goal = Goal(may_saturate=lambda: self.may_saturate, usual_one_in=USUAL_IN_A_GATE)
        scheduler: ApplicationScheduler | RealScheduler
        is_application = bool(space.turns)  # Only an application has this list of faults on its services.
        if is_application:
            scheduler = ApplicationScheduler(prepared, self._seed, bounds, progress, goal)
        else:
            scheduler = RealScheduler(prepared, self._seed, bounds, progress, goal, recipes=OF_A_GATE)
        scheduler.examines_up_to_s = USUAL_S
        return scheduler

    def run(self, copies: Copies | None) -> None:
        bench = self._bench
        with bench.runs.stopping_on_error():
            try:
                if bench.subject.is_runtime and not bench.has_failed:
                    self._test_runtime()
                if not self.is_over():
                    self.take_turn(CopyPool(copies) if copies else 1)
            finally:
                self.first_turn.set()
            self.runner.finish()

    def _test_runtime(self) -> None:
        """Execute the fixed runs that precede the hunt if the change edits the runtime."""
        specs = dict(runtime_runs(self.scheduler.space, self._seed))
        for run in self._bench.runs.execute(specs, together=1):
            self.runs.append(run)
            self._bench.examine(run)
            if run.unknown and not self._bench.has_failed:
                subject = f"the run {run.directory.name} had no verdict"
                self._limitations.append(Limitation(Kind.NO_VERDICT, subject, "run the gate again"))

    def observed(self, entry: Entry) -> RealRun:
        self.runs.append(RealRun.of(entry, self.runner.folder))
        return self.runs[-1]

    def is_over(self) -> bool:
        return self._bench.has_failed or not self._bench.runs.has_time()

    def _examine(self, result: object) -> None:
        super()._examine(result)
        self._bench.stop_if_failed()
        has_had_time = self.hunted_s >= FIRST_TURN_SHARE * self._bench.subject.seconds
        if has_had_time and self._runs_that_tested_faults >= RUNS_MIN:
            self.first_turn.set()

    def extra_time(self) -> tuple[float, float]:
        """The hunt leaves enough of the gate's extra time to repeat a failure of its last run."""
        minimum_work = self._bench.subject.minimum_work
        lacks_runs = self._valid_runs < max(1, minimum_work.runs) or self._runs_that_tested_faults < RUNS_MIN
        lacks_work = lacks_runs or bool(self._untried_fault_types())
        last = self.runs[-1].entry if self.runs else None
        available_s = self._bench.runs.until - QUESTION_S / 2 - self._until
        next_run_s = 2 * (last.elapsed_s if last else 0) + NEXT_RUN_MARGIN_S
        return max(0.0, available_s) if lacks_work else 0.0, next_run_s

    @property
    def _valid_runs(self) -> int:
        """The number of runs that have passed, or had only accepted failures."""
        return sum(run.is_valid or bool(run.entry and run.entry.is_accepted) for run in self.runs)

    @property
    def _runs_that_tested_faults(self) -> int:
        """The number of runs that have a verdict, and in which a fault took effect."""
        entries = [run.entry for run in self.runs if run.entry and not run.unknown]
        return sum(_had_effective_fault(entry) for entry in entries)

    def _fault_types(self) -> list[str]:
        """Return the fault types that the hunt should try on this system.

        Upgrades are not among them, because they have their own question. Nor are an application's sweeps, because
        they have no end.
        """
        space = self.scheduler.space
        first_pass_of_application = space.turns[: space.first_pass]
        variants = first_pass_of_application or space.nemesis or space.faults
        fault_types = dict.fromkeys(_type_of(variant) for variant in variants)
        left_out = set(nemeses.SIMULATED)
        if tried := self.runner.state.tried:
            left_out.update(tried.dropped)
        return [name for name in fault_types if name not in left_out and not is_upgrade(name)]

    def _untried_fault_types(self) -> list[str]:
        """Return the fault types that fewer runs have tried than the minimum."""
        runs_by_type: Counter[str] = Counter()
        for run in self.runs:
            if run.entry:
                runs_by_type.update(_tried_types(run.entry))
        runs_min = self._bench.subject.minimum_work.fault_runs
        return [name for name in self._fault_types() if runs_by_type[name] < runs_min]

    def answer(self) -> Answer:
        """Return what the hunt and the attribution of all failures have shown."""
        bench = self._bench
        runs_with_verdict = sum(not run.unknown for run in self.runs)
        brief = f"No new failure in {count(runs_with_verdict, 'run')} on real clusters."
        answer = self.begin_answer(self._summary(), brief, may_pass=bench.is_rejected or not bench.has_failed)
        answer.report = str(campaign_report(self.runner.folder)) if self.runner.state.runs else ""
        answer.limitations += self._limitations
        if bench.is_rejected:
            answer.add_remark(skipped.EARLY_END)
        pairs = tolerated_events.paired(bench.runs.ended)
        paired_runs_of_change = [change for _base, change in pairs]
        answer.notable = list(tolerated_events.notable([*self.runs, *paired_runs_of_change], pairs))
        if bench.base_failure:
            answer.findings.append(_base_failure_finding(bench.base_failure))
        report_cases(
            self.attribution, [case for case in self.attribution.cases if case.arms == ALONE], answer
        )
        return answer

    def _summary(self) -> str:
        if self.runs:
            verdicts = Counter(_verdict_of(run) for run in self.runs)
            counts = ", ".join(f"{number} {verdict}" for verdict, number in verdicts.most_common())
            return f"The search for failures made {count(len(self.runs), 'run')}: {counts}."
        if self._bench.has_failed:
            return "The change failed before the search for failures began."
        return "The search for failures made no run."

    def _below_minimum_work(self) -> Iterator[Limitation]:
        """Yield a limitation for each part of the minimum work that the hunt has not done."""
        minimum_work = self._bench.subject.minimum_work
        if (tested := self._runs_that_tested_faults) < RUNS_MIN:
            subject = f"{count(tested, 'run')} tested faults, and a pass needs {RUNS_MIN}"
            yield minimum_work.shortfall(subject, tested / RUNS_MIN, self.hunted_s)
        if untried := self._untried_fault_types():
            share_done = 1 - len(untried) / len(self._fault_types())
            runs = (
                f"fewer than {count(minimum_work.fault_runs, 'run')}"
                if minimum_work.fault_runs > 1
                else "no run"
            )
            subject = f"{runs} tried {listing(untried)}"
            yield minimum_work.shortfall(subject, share_done, self.hunted_s)
        yield from minimum_work.lack_of_runs(self._valid_runs, self.hunted_s)

    def lacks(self) -> Iterator[Limitation]:
        """Of the parts of the minimum work, the one that needs the largest budget comes first."""
        reasons_for_no_verdict = [run.unknown for run in self.runs if run.unknown]
        if len(reasons_for_no_verdict) > len(self.runs) / 2:
            example = reasons_for_no_verdict[0]
            yield Limitation(Kind.NO_VERDICT, f"most runs had no verdict, such as: {example}")
        yield from sorted(self._below_minimum_work(), key=lambda lack: lack.minutes or 0, reverse=True)
        if not self._valid_runs:
            yield Limitation(Kind.NO_VERDICT, "no run was valid in the search for failures")


def _verdict_of(run: RealRun) -> str:
    if run.unknown:
        return "unknown"
    return "invalid" if run.failures else "valid"


def _base_failure_finding(base: RealRun) -> Finding:
    """Return the warning that the base has failed in this run, which had no faults."""
    nodes = count(base.spec.nodes, "node")
    text = f"The base fails without faults, on {nodes}, so the change was tested alone."
    signature = base.failures[0].sign if base.failures else ""
    finding = finding_of_run(base.directory, signature, text, base.why)
    return replace(finding, level="warning")


def _had_effective_fault(entry: Entry) -> bool:
    return any(faults.effective for faults in entry.fault_effects.values())


def _tried_types(entry: Entry) -> set[str]:
    """Return the fault types that a run has tried.

    If the run did not fail, a type counts even if it took no effect, because it then does not apply to the system.
    """
    only_lacks_effect = entry.undecided == "bite"
    if entry.verdict == "valid" or only_lacks_effect:
        planned_types = {_type_of(variant) for variant in entry.nemesis}
        return planned_types.union(entry.fault_effects)
    if entry.verdict == "invalid":
        return {name for name, faults in entry.fault_effects.items() if faults.effective}
    return set()


def _type_of(variant: str) -> str:
    """Return the fault type in a name of the form ``type`` or ``type:variant``."""
    return variant.partition(":")[0]
