"""Answers "Is it still correct?" with a hunt on real clusters, which goes on past the failures of the base."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor, wait
from functools import partial
from itertools import islice
from threading import Event

from msgspec.structs import replace

from harness.campaigns.dask.project_copies import Copies, CopyPool
from harness.campaigns.defining.run_limits import Limits
from harness.campaigns.executing.jobs import Batch, Job
from harness.campaigns.output.html_report import campaign_report
from harness.campaigns.results.journal_entry import Entry
from harness.gating.answers import Answer, Inquiry
from harness.gating.real.asking import tolerated
from harness.gating.real.asking.runtime_runs import runtime_runs
from harness.gating.real.bench import Bench
from harness.gating.real.executing.runs import PAIR, RealRun
from harness.gating.real.failures.rare_failures import USUAL_S
from harness.gating.real.versions.subject import HUNT_SHARE
from harness.gating.results import skipped
from harness.gating.results.failed_runs import finding_of_run
from harness.gating.results.minimum_work import FIRST_TURN_SHARE, ExtraTime
from harness.gating.simulated.failures.correctness import QuietProgress, tolerated_by, warnings_of
from harness.hunting.orchestration import open_runner
from harness.hunting.recipes.real.table import OF_A_GATE
from harness.hunting.scheduling.application_scheduler import ApplicationScheduler
from harness.hunting.scheduling.real_scheduler import RealScheduler
from harness.hunting.scheduling.scheduler import Bounds, Goal
from harness.limitations import Kind, Limitation
from harness.planning.upgrades import is_upgrade
from harness.storage.store import Store
from nemeses import registry as nemeses
from splitbrain_io.console import console
from splitbrain_io.english import count, listing

RUNS_MIN = 2
"""how many runs with effective faults need a verdict, however short the budget is"""
WAITING_MAX = 256
"""how many failed runs can wait for their repetitions, each in a thread"""
START_S = 30.0
"""the next run may take this much longer than twice the last"""


class RealHunt:
    """A hunt that ends at the first new failure. It uses the clusters that attribution and other questions leave."""

    def __init__(self, inquiry: Inquiry, bench: Bench) -> None:
        self.may_saturate = False
        """whether the other questions have their measurements"""
        self._had_first_turn = Event()
        self._inquiry = inquiry
        self._bench = bench
        self.runs: list[RealRun] = []
        self._limitations: list[Limitation] = []
        self._waited_s = 0.0
        """for how long it was left without a cluster"""
        space = bench.prepared.space
        space = replace(space, base=bench.subject.marked(space.base))
        bounds = Bounds(inquiry.left_s(), clusters=bench.subject.choices.clusters)
        progress = QuietProgress(space, console(), bounds.seconds)
        goal = Goal(
            is_wanted=lambda _spec, _signature: False,
            stops=self._stops,
            may_saturate=lambda: self.may_saturate,
        )
        kind = ApplicationScheduler if space.turns else partial(RealScheduler, recipes=OF_A_GATE)
        self.scheduler = kind(replace(bench.prepared, space=space), inquiry.seed, bounds, progress, goal)
        self.scheduler.examines_up_to_s = USUAL_S
        self._runner = open_runner(self.scheduler, Store(inquiry.directory), [], Limits())
        self._extra_time = ExtraTime(self.scheduler)
        self._began = time.monotonic()
        self._until = inquiry.until
        self._spare_s = max(0.0, bounds.seconds - HUNT_SHARE * bench.subject.seconds)
        """how much longer it may be left without a cluster before it is extended"""
        self._examiner = ThreadPoolExecutor(WAITING_MAX, "splitbrain-attribution")
        self._examined: list[Future[None]] = []
        machine = self._runner.machine = bench.runs.machine
        machine.limit, machine.on_wait = self.scheduler.clusters.limit, self._make_up_for

    def run(self, copies: Copies | None) -> None:
        """Hunt, and wait until the failures are attributed."""
        with self._examiner, self._bench.runs.stopping_on_error():
            try:
                self._hunt(copies)
            finally:
                self._had_first_turn.set()
            self._bench.runs.machine.count(0)
            for examined in self._examined:
                examined.result()

    def await_first_turn(self) -> None:
        """In another thread, wait until the hunt has had its first turn, and its failures are attributed."""
        self._had_first_turn.wait()
        wait(tuple(self._examined))

    def _hunt(self, copies: Copies | None) -> None:
        if self._bench.subject.is_runtime and not self._bench.has_failed:
            specs = dict(runtime_runs(self.scheduler.space, self._inquiry.seed))
            for run in self._bench.runs.execute(specs, PAIR, 1):
                self._add(run)
                if run.unknown and not self._bench.has_failed:
                    subject = f"the run {run.directory.name} had no verdict"
                    self._limitations.append(Limitation(Kind.RUN_MISSING, subject, "run the gate again"))
        if self._bench.has_failed or not self._bench.runs.has_time():
            self._runner.finish()
            return
        try:
            self._runner.run(CopyPool(copies) if copies else 1)
        except KeyboardInterrupt:
            self._runner.finish()
            raise

    def _make_up_for(self, waited_s: float) -> None:
        """Extend the hunt so that it keeps its share. A quarter of the extra time stays for attribution."""
        self._waited_s += waited_s
        owed_s, self._spare_s = waited_s - self._spare_s, max(0.0, self._spare_s - waited_s)
        latest = self._bench.runs.until - self._bench.subject.floor.extra_s / 4
        added_s = max(0.0, min(owed_s, latest - self._until))
        self._until += added_s
        self.scheduler.extend(added_s)

    def _stops(self, _job: Job | Batch, result: object) -> bool:
        if isinstance(result, Entry):
            self._add(RealRun.of(result, self._runner.folder))
            self._extra_time.adjust(self._wanted_s(), 2 * result.elapsed_s + START_S)
        first_turn_s = FIRST_TURN_SHARE * self._bench.subject.seconds
        if self._checked >= RUNS_MIN and time.monotonic() - self._began >= first_turn_s:
            self._had_first_turn.set()
        return self._bench.has_failed or not self._bench.runs.has_time()

    def _wanted_s(self) -> float:
        """Return the extra time for work without which the change cannot pass. A quarter stays for attribution."""
        floor = self._bench.subject.floor
        is_below_floor = (floor.requires_fault_runs and self._untried()) or self._valid < floor.runs
        if self._valid and self._checked >= RUNS_MIN and not is_below_floor:
            return 0.0
        own_s = self.scheduler.within_s() - self._extra_time.granted_s
        return max(0.0, self._bench.runs.until - time.monotonic() - own_s - floor.extra_s / 4)

    @property
    def _valid(self) -> int:
        return sum(run.is_valid for run in self.runs)

    @property
    def _checked(self) -> int:
        entries = [run.entry for run in self.runs if run.entry and not run.unknown]
        return sum(any(one.effective for one in entry.bite.values()) for entry in entries)

    def _fault_types(self) -> list[str]:
        """Return the types that apply to the system. Upgrades have their own question, and sweeps no end."""
        space, tried = self.scheduler.space, self._runner.state.tried
        names = space.turns[: space.first_pass] or space.nemesis or space.faults
        types = dict.fromkeys(name.partition(":")[0] for name in names)
        left_out = {*nemeses.SIMULATED, *(tried.dropped if tried else ())}
        return [name for name in types if name not in left_out and not is_upgrade(name)]

    def _untried(self) -> list[str]:
        runs = Counter(name for run in self.runs if run.entry for name in _tried_types(run.entry))
        return [name for name in self._fault_types() if runs[name] < self._bench.subject.floor.fault_runs]

    def _add(self, run: RealRun) -> None:
        """Have a failed run attributed."""
        self.runs.append(run)
        if run.anomalies:
            self._examined.append(self._examiner.submit(self._examine, run))

    def _examine(self, run: RealRun) -> None:
        with self._bench.runs.stopping_on_error():
            self._bench.examine(run)

    def answer(self) -> Answer:
        state = self._runner.state
        verdicts = Counter(
            "unknown" if r.unknown else "invalid" if r.anomalies else "valid" for r in self.runs
        )
        counts = ", ".join(f"{number} {verdict}" for verdict, number in verdicts.most_common())
        if counts:
            summary = f"The search for failures made {count(len(self.runs), 'run')}: {counts}."
        elif self._bench.has_failed:
            summary = "The change failed before the search for failures began."
        else:
            summary = "The search for failures made no run."
        answer = Answer(
            summary=summary,
            brief=f"No new failure in {count(len(self.runs) - verdicts['unknown'], 'run')} on real clusters.",
            report=str(campaign_report(self._runner.folder)) if state.runs else "",
        )
        if self._bench.is_rejected:
            skipped.add_early_end(answer)
            answer.limitations += islice(self._doubts(), 1)
        elif not self._bench.has_failed:
            answer.limitations += islice(self._doubts(), 1)
            answer.limitations += self._below_floor()
            answer.limitations += warnings_of(state.runs, state.tried)
        answer.limitations += self._limitations
        answer.tolerated = tolerated_by(state.tried)
        pairs = tolerated.paired(self._bench.runs.ended)
        answer.notable = [*tolerated.notable([*self.runs, *(change for _, change in pairs)], pairs)]
        if base := self._bench.base_failure:
            nodes = count(base.spec.nodes, "node")
            text = f"The base fails without faults, on {nodes}, so the change was tested alone."
            finding = finding_of_run(base.directory, "".join(base.anomalies[:1]), text, base.why)
            answer.findings.append(replace(finding, level="warning", cause=""))
        self._bench.attribution.report(self._bench.cases, answer)
        return answer

    @property
    def _hunted_s(self) -> float:
        return time.monotonic() - self._began - self._waited_s

    def _below_floor(self) -> Iterator[Limitation]:
        floor = self._bench.subject.floor
        if untried := self._untried():
            share = 1 - len(untried) / len(self._fault_types())
            runs = f"fewer than {count(floor.fault_runs, 'run')}" if floor.fault_runs > 1 else "no run"
            what = f"{runs} tried {listing(untried)}"
            yield floor.shortfall(what, share, self._hunted_s, is_required=floor.requires_fault_runs)
        yield from floor.lack_of_runs(self._valid, self._hunted_s)

    def _doubts(self) -> Iterator[Limitation]:
        state = self._runner.state
        yield from (Limitation(Kind.NO_VERDICT, run.why) for run in state.runs if run.failed or run.refused)
        unconfirmed = state.tried.unconfirmed if state.tried else []
        yield from (Limitation(Kind.UNCONFIRMED, failure) for failure in unconfirmed)
        unknown = [run.unknown for run in self.runs if run.unknown]
        if 2 * len(unknown) > len(self.runs):
            yield Limitation(Kind.NO_VERDICT, f"most runs had no verdict, such as: {unknown[0]}")
        if self._checked < RUNS_MIN:
            what = f"{count(self._checked, 'run')} tested faults, and a pass needs {RUNS_MIN}"
            yield self._bench.subject.floor.shortfall(what, self._checked / RUNS_MIN, self._hunted_s)
        if not self._valid:
            yield Limitation(Kind.NO_VERDICT, "no run was valid in the search for failures")


def _tried_types(entry: Entry) -> set[str]:
    """Return the fault types that a run has tried. One that cannot take effect does not apply, so it counts too."""
    if entry.verdict == "valid" or entry.undecided == "bite":
        return {name.partition(":")[0] for name in entry.nemesis}.union(entry.bite)
    return {name for name, faults in entry.bite.items() if faults.effective and entry.verdict == "invalid"}
