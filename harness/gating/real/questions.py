"""Asks the gate's questions about one system on real clusters, within its budget.

``RealQuestions.ask`` has the steps, and the methods after it follow their order. README.md explains that order.
The *subject* is the system with its two versions, and the *bench* is the state that the questions share.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from harness.campaigns.dask.project_copies import Copies, CopyPool
from harness.errors import UsageError, as_usage_error, one_line
from harness.executing.admission import Admission
from harness.executing.entries.starved_failures import is_timing
from harness.gating.answers import Answer
from harness.gating.budget import REAL_COSTS_SHARE, Budget
from harness.gating.known_failures import BaseHistory
from harness.gating.real.asking import change_coverage, costs, setup_check
from harness.gating.real.asking.correctness import RealHunt
from harness.gating.real.asking.deployment import Deployments
from harness.gating.real.asking.removed_syncs import SyncComparison
from harness.gating.real.asking.smoke_runs import FirstRuns
from harness.gating.real.executing.runs import PAIR, RealRun, Runs
from harness.gating.real.shared_state import Bench
from harness.gating.real.versions.system_and_budget import Subject
from harness.gating.results import skipped
from harness.gating.results.decision import CHECKED, CORRECT, DEPLOYABLE, SLOWER, STATEMENTS, TESTED, Section
from harness.gating.versions import acceptance
from harness.gating.versions.dask_versions import Remote
from harness.hunting.preparing.preparation import Prepared, prepare
from harness.hunting.search_space import load
from harness.hunting.search_space.space import SearchSpace
from harness.hunting.search_space.workload_ranking import telling
from harness.limitations import Kind, Limitation
from harness.planning.system_registry import under_test
from harness.planning.upgrades import is_upgrade
from harness.planning.versions import is_stack
from harness.storage.provenance import own_files
from nemeses.types.upgrade import NEW
from splitbrain_io.console import say

FIRST_RUN_S = 3600.0
"""The base's first run may take this long, because Compose builds its images in it."""


@dataclass
class RealQuestions:
    """Asks all questions about the two versions of one real system."""

    subject: Subject
    seed: int
    directory: Path
    """The runs are stored in this directory."""
    accepting: Collection[acceptance.Acceptance]
    """These checked-in lines can accept a finding about this change."""
    note: Callable[[str], None]
    """This function shows a line of progress."""
    remote: Remote | None = None
    """With ``--dask``, the runs are made on these workers."""
    history: BaseHistory = field(default_factory=BaseHistory)

    def __post_init__(self) -> None:
        self._budget = Budget(self.subject.seconds)
        self._seconds_by_question: dict[str, float] = {}
        self._copies: Copies | None = None
        """With ``--dask``, these are the workers' copies of both versions."""
        self._remarks = Answer(summary="")
        """The steps that have no question of their own add to this, and the hunt's answer gets it."""

    def ask(self, tolerances: Mapping[str, float], *, require_tested: bool) -> list[Section]:
        """Make all runs, and return the answers. Raises UsageError if the base cannot be run."""
        subject = self.subject
        name = subject.spec.name
        with self._new_runs() as runs, ExitStack() as closing:
            bench = self._set_up_bench(runs)
            accepted_keys = {line.key for line in self.accepting if line.protocol == name}
            deployments = Deployments(bench, accepted_keys)
            self._try_heavy_load(bench)
            self._send_versions_to_workers(bench, closing)
            with self._asking(CORRECT):
                seconds = min(self._budget.hunting_s(), runs.until - time.monotonic())
                hunt = RealHunt(bench, self.seed, self.directory, max(1.0, seconds))
                costs_answer = self._hunt_and_compare(hunt, bench, deployments, tolerances)
        bench.observe([*bench.runs.ended, *hunt.runs])
        bench.attribution.remember()

        answers = {CORRECT: hunt.answer()}
        answers[CORRECT].findings += self._remarks.findings
        answers[CORRECT].limitations += self._remarks.limitations
        if subject.evidence and subject.evidence.of_test():  # The change edits the client or the checks.
            answers[CHECKED] = change_coverage.of_edited_tests(subject.evidence)
        if bench.base_failure:
            answers[DEPLOYABLE] = skipped.base_fails()
        elif not subject.is_runtime:  # For the runtime, each built-in protocol has its own answer.
            runs_without_upgrade = [run for run in bench.runs.ended if not _has_upgrade(run)]
            answers[DEPLOYABLE] = deployments.answer([*runs_without_upgrade, *hunt.runs])
        answers[SLOWER] = costs_answer
        answers[TESTED] = self._answer_whether_tested(bench, hunt, required=require_tested)
        return [
            Section(name, question, answer, self._seconds_by_question.get(question, 0.0))
            for question, answer in answers.items()
        ]

    def _new_runs(self) -> Runs:
        admission = Admission(self.subject.choices.clusters, under_test(self.subject.spec))
        return Runs(admission, self.directory / "runs", time.monotonic() + FIRST_RUN_S)

    def _set_up_bench(self, runs: Runs) -> Bench:
        """Find the system's workloads and faults, make the first runs, and return what the questions share."""
        subject = self.subject
        name = subject.spec.name
        # Compose builds a stack's images in its first runs, and builds do not count.
        with self._budget.outside() if is_stack(subject.spec) else nullcontext():
            self.note(f"{name}: finding its workloads and faults")
            prepared = self._prepare_for_change()
            bench = Bench.of(subject, prepared, runs, self.history, self._budget, self._note_indented)
            self.note(f"{name}: running both versions without faults")
            FirstRuns(bench, self.seed, self._note_indented).run()
            self._remarks.findings += setup_check.findings(bench)
        self._set_up_breakpoints(bench)
        runs.until = self._budget.until + subject.minimum_work.extra_s
        return bench

    def _prepare_for_change(self) -> Prepared:
        """Return the workloads, faults and recovery time for runs of the change."""
        subject = self.subject
        explaining_errors = subject.evidence.naming_ignored_files() if subject.evidence else nullcontext()
        with explaining_errors, as_usage_error(UsageError, "gate: "):
            prepared = self._find_workloads()
        space = prepared.space
        stated_fields = subject.choices.stated
        if "nodes" in space.system.run_defaults:
            stated_fields = stated_fields.union({"nodes"})
        space_of_change = replace(space, base=subject.unmarked(space.base), stated=stated_fields)
        return replace(prepared, space=space_of_change)

    def _find_workloads(self) -> Prepared:
        """Prepare on the base, so that a workload which the change breaks is not left out as unsupported.

        A Compose stack is prepared on the change, because the faults are aimed at its current services and
        connections. The change is also used if preparing on the base fails, as when the base needs another
        command. Its client file can still choose that command by ``place.old_version``.
        The hunt follows up the failures of a preparation only if they are the change's.
        """
        spec = self.subject.spec
        choices = self.subject.choices
        prepare_on = partial(
            prepare, say=self._note_indented, workload=choices.workloads, nemesis=choices.nemesis
        )
        if is_stack(spec) or self.subject.base is None:
            return prepare_on(spec, self._budget.until + FIRST_RUN_S)
        try:
            prepared = prepare_on(replace(spec, version=self.subject.base), self._budget.until)
            return replace(prepared, space=replace(prepared.space, observed_failures=[]))
        except UsageError as error:
            self._note_indented(one_line(f"trying the change, because this failed on the base: {error}"))
        if not choices.workloads:
            lack = "the workloads were found on the change, so one that it breaks may be left out"
            self._remarks.limitations.append(Limitation(Kind.NOT_COMPARED, lack, "use --workload"))
        return prepare_on(spec, self._budget.until)

    def _set_up_breakpoints(self, bench: Bench) -> None:
        """Set breakpoints that show which changed lines of compiled code run, and try the nodes with them."""
        subject = self.subject
        if subject.evidence is None or bench.has_failed:
            return
        with self._budget.outside():
            subject.watch.prepare(subject.spec, subject.evidence.by_nodes[NEW], self.directory / "lines")
        if not subject.watch.is_active:
            return
        spec = costs.cost_run(bench.prepared.space, self.seed, counts_syncs=False)
        brief_spec = replace(spec, time_limit=1.0)
        [run] = bench.runs.execute({"traced": subject.marked(brief_spec)})
        if any(not (failure.crash or is_timing(failure.sign, spec.eventually)) for failure in run.failures):
            bench.examine(run)  # Tracing may delay or end a node, but it does not explain a wrong result.
        elif not run.is_valid:
            bench.runs.ended.remove(run)
            subject.watch.give_up("a run did not pass while its nodes were traced")

    def _try_heavy_load(self, bench: Bench) -> None:
        """Look for a failure that needs no fault, which is cheapest to attribute in a brief run without any."""
        space = bench.prepared.space
        if _gets_heavy_load(space) and _is_worth_comparing(bench):
            best_workload = telling(space.workloads)[0]
            spec = load.load_run(space, self.seed, best_workload, load.FIRST_S)
            [run] = bench.runs.execute({"load": spec})
            bench.examine(run)

    def _send_versions_to_workers(self, bench: Bench, closing: ExitStack) -> None:
        """Give the versions to the Dask workers, now that the first runs have shown what they import."""
        subject = self.subject
        if self.remote is None or bench.has_failed:
            return
        if not subject.builds:
            self._note_indented("a Compose stack runs only on this machine")
            return
        if subject.watch.is_active:
            subject.watch.give_up("compiled code is not observed on Dask workers", "omit --dask")
        beside_client = {Path(name).resolve() for name in own_files(subject.spec)}
        modules = subject.evidence.by_client - beside_client if subject.evidence else set()
        with self._budget.outside():
            self._copies = closing.enter_context(self.remote.copies(modules, builds=subject.builds))
            bench.runs.pool.remote = closing.enter_context(CopyPool(self._copies))
        bench.runs.until = self._budget.until + subject.minimum_work.extra_s

    def _hunt_and_compare(
        self, hunt: RealHunt, bench: Bench, deployments: Deployments, tolerances: Mapping[str, float]
    ) -> Answer:
        """Hunt while another thread compares upgrades, costs and syncs, and return the answer about costs."""
        runs = bench.runs
        fits_beside_hunt = runs.admission.at_once(self.subject.spec) > PAIR

        def compare_versions() -> Answer:
            with runs.stopping_on_error():
                if not fits_beside_hunt:
                    hunt.first_turn.wait()
                self._run_upgrades(bench, deployments)
                upgrade_failed = self._stops_change(deployments.answer([]))
                costs_answer = (
                    skipped.after_failure() if upgrade_failed else self._compare_costs(bench, tolerances)
                )
                hunt.may_saturate = True
                if upgrade_failed:
                    say("Found a failed upgrade.")
                elif self._stops_change(costs_answer):
                    say("Found a slowdown.")
                elif self._stops_change(self._compare_syncs(bench)):
                    say("Found that a sync has vanished.")
                else:
                    return costs_answer
                hunt.first_turn.wait()
                bench.is_rejected = True
                bench.stop_if_failed()
            return costs_answer

        with ThreadPoolExecutor(1, "splitbrain-questions") as thread, runs.stopping_on_error():
            comparison = thread.submit(compare_versions)
            hunt.run(self._copies)
            return comparison.result()

    def _run_upgrades(self, bench: Bench, deployments: Deployments) -> None:
        subject = self.subject
        if not _gets_heavy_load(bench.prepared.space) and _is_worth_comparing(bench):
            # In place of the heavy load, the first pair for costs looks for a failure that needs no fault.
            costs.add_pair(bench, self.seed)
        if subject.base and not subject.is_runtime and _is_worth_comparing(bench):
            with self._asking(DEPLOYABLE):
                deployments.run(self.seed)

    def _compare_costs(self, bench: Bench, tolerances: Mapping[str, float]) -> Answer:
        space = bench.prepared.space
        if bench.base_failure:
            return skipped.base_fails()
        if space.system.is_application and not space.base.drivers:
            summary = "Without drivers there are no operations to measure; add some with --checks."
            lack = Limitation(Kind.NO_VERDICT, "no requests were sent", "add drivers with --checks")
            return Answer(summary=summary, skipped=True, limitations=[lack])
        with self._asking(SLOWER):
            until = time.monotonic() + self._seconds_for_costs(bench)
            return costs.answer(bench, self.seed, until, tolerances, self.accepting)

    def _seconds_for_costs(self, bench: Bench) -> float:
        usual_s = REAL_COSTS_SHARE * self.subject.seconds
        hunt_keeps_half = bench.runs.admission.at_once(self.subject.spec) >= 2 * PAIR
        return max(usual_s, min(self._budget.left_s, 2 * usual_s)) if hunt_keeps_half else usual_s

    def _compare_syncs(self, bench: Bench) -> Answer:
        subject = self.subject
        if subject.base and not (subject.is_runtime or bench.base_failure or bench.has_failed):
            self.note(f"{subject.spec.name}: comparing the syncs of both versions")
            comparison = SyncComparison(bench, self.seed)
            self._remarks.findings += comparison.findings()
            self._remarks.limitations += comparison.limitations
        return self._remarks

    def _stops_change(self, answer: Answer) -> bool:
        """Mark the findings that a checked-in line accepts, and return whether a failure remains."""
        for finding in answer.findings:
            acceptance.accept(self.accepting, self.subject.spec.name, finding)
        return answer.verdict == "invalid"

    def _answer_whether_tested(self, bench: Bench, hunt: RealHunt, *, required: bool) -> Answer:
        if bench.has_failed:
            return skipped.after_failure()
        runs = [*hunt.runs, *bench.runs.ended]
        runs_of_change = [run for run in runs if run.spec.upgrade_from is None]
        entries = [run.entry for run in runs_of_change if run.entry]
        tried = hunt.scheduler.coverage(entries, is_final=True)
        return change_coverage.answer(self.subject, tried, runs, self.directory, required=required)

    @contextmanager
    def _asking(self, question: str) -> Iterator[None]:
        """Announce a question, and record how long the block takes."""
        began = time.monotonic()
        self.note(
            f"{self.subject.spec.name}: {STATEMENTS[question]}? ({max(0, self._budget.left_s):.0f} s left)"
        )
        yield
        self._seconds_by_question[question] = time.monotonic() - began

    def _note_indented(self, text: str) -> None:
        self.note(f"  {text}")


def _gets_heavy_load(space: SearchSpace) -> bool:
    """Return whether the gate makes a run under heavy load. It makes none if the user has chosen the faults."""
    return load.is_possible(space) and not space.nemesis


def _is_worth_comparing(bench: Bench) -> bool:
    """Return whether the base works, and the change has no new failure so far."""
    return not (bench.base_failure or bench.has_new_failure)


def _has_upgrade(run: RealRun) -> bool:
    return any(is_upgrade(name) for name in run.spec.disturbances())
