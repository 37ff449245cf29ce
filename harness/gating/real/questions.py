"""Asks the gate's questions about one system on real clusters, within its budget."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from harness.campaigns.dask.project_copies import Copies, CopyPool
from harness.campaigns.executing.cluster_concurrency import most_clusters
from harness.errors import UsageError, as_usage_error, one_line
from harness.gating.answers import Answer, Finding, Inquiry
from harness.gating.real.asking import costs, setup_check, tested
from harness.gating.real.asking.correctness import RealHunt
from harness.gating.real.asking.deployment import Deployments
from harness.gating.real.asking.first_runs import FirstRuns
from harness.gating.real.asking.syncs import SyncComparison
from harness.gating.real.bench import Bench
from harness.gating.real.executing.runs import CLUSTERS_MAX, PAIR, Runs, Workers
from harness.gating.real.failures.repetitions import Attribution
from harness.gating.real.versions.subject import HUNT_SHARE, Subject
from harness.gating.results import skipped
from harness.gating.results.decision import CHECKED, CORRECT, DEPLOYABLE, SLOWER, STATEMENTS, TESTED, Section
from harness.gating.versions import acceptance
from harness.gating.versions.dask_versions import Remote
from harness.hunting.preparing.preparation import Prepared, prepare
from harness.hunting.search_space import load
from harness.hunting.search_space.space import SearchSpace
from harness.hunting.search_space.workload_ranking import telling
from harness.limitations import Kind, Limitation
from harness.planning.upgrades import is_upgrade
from harness.planning.versions import is_stack
from harness.storage.provenance import own_files
from nemeses.types.upgrade import NEW
from splitbrain_io.console import say

COSTS_SHARE, COSTS_BESIDE_SHARE = 0.2, 0.4
"""the most of the budget for costs that do not look worse; the second if the hunt has most clusters meanwhile"""
FIRST_RUN_S = 3600.0
"""the limit on the base's first run, in which Compose builds its images"""


@dataclass
class RealQuestions:
    """``directory`` receives the runs. ``accepting`` are the checked-in lines that count for this change."""

    subject: Subject
    seed: int
    directory: Path
    accepting: Collection[acceptance.Acceptance]
    note: Callable[[str], None]
    remote: Remote | None = None

    def __post_init__(self) -> None:
        self._until = time.monotonic() + self.subject.seconds
        self._seconds: dict[str, float] = {}
        self._limitations: list[Limitation] = []
        self._copies: Copies | None = None
        self._about_setup: list[Finding] = []
        self._about_syncs: list[Finding] = []

    def ask(self, tolerances: Mapping[str, float], *, require_tested: bool) -> list[Section]:
        """Return the answers. Raises UsageError if the base cannot be run."""
        subject, most = self.subject, most_clusters(self.subject.spec)
        with Workers(min(subject.choices.clusters or most, most)) as pool, ExitStack() as closing:
            bench = self._bench(pool)
            accepted = {line.key for line in self.accepting if line.protocol == subject.spec.name}
            deployments = Deployments(bench, accepted)
            self._try_load(bench)
            self._send_versions(bench, closing)
            hunt_s = max(self._until - time.monotonic(), HUNT_SHARE * subject.seconds)
            with self._asking(CORRECT, min(hunt_s, bench.runs.until - time.monotonic())) as inquiry:
                hunt = RealHunt(inquiry, bench)
                slower = self._beside(hunt, bench, deployments, tolerances)
        bench.observe([*bench.runs.ended, *hunt.runs])
        answers = {CORRECT: hunt.answer()}
        answers[CORRECT].limitations += self._limitations
        answers[CORRECT].findings += [*self._about_setup, *self._about_syncs]
        if subject.evidence and subject.evidence.of_test():
            answers[CHECKED] = tested.of_edited_tests(subject.evidence)
        if bench.base_failure:
            answers[DEPLOYABLE] = skipped.base_fails()
        elif not subject.is_runtime:  # each built-in protocol has its own answer
            unmixed = [run for run in bench.runs.ended if not any(map(is_upgrade, run.spec.disturbances()))]
            answers[DEPLOYABLE] = deployments.answer([*unmixed, *hunt.runs])
        answers[SLOWER] = slower
        answers[TESTED] = self._tested(bench, hunt, required=require_tested)
        name = subject.spec.name
        return [Section(name, asked, one, self._seconds.get(asked, 0.0)) for asked, one in answers.items()]

    def _beside(
        self, hunt: RealHunt, bench: Bench, deployments: Deployments, tolerances: Mapping[str, float]
    ) -> Answer:
        """Hunt while another thread asks about deployment, costs and syncs, and return the answer about costs."""
        runs = bench.runs
        at_once = max(PAIR, min(CLUSTERS_MAX, runs.machine.limit // 2))
        has_room = runs.machine.limit > at_once
        # The hunt's runs are long, so it must leave room from the start: for a pair, and for the upgrades.
        release_first = runs.machine.reserve(at_once if has_room else 0)

        def compare() -> Answer:
            with runs.stopping_on_error():
                if not has_room:
                    hunt.await_first_turn()
                with runs.machine.reserving(PAIR):
                    with runs.machine.reserving(at_once - PAIR):
                        release_first()
                        self._deploy(bench, deployments, at_once)
                    is_broken = self._stops(deployments.answer([]))
                    slower = skipped.after_failure() if is_broken else self._costs(bench, tolerances)
                    hunt.may_saturate = True
                    if not (is_broken or self._stops(slower)):
                        self._compare_syncs(bench)
                if is_broken or self._stops(slower):
                    say(f"Found {'a failed upgrade' if is_broken else 'a slowdown'}.")
                    hunt.await_first_turn()
                    bench.is_rejected = True
                    bench.stop_if_failed()
            return slower

        with ThreadPoolExecutor(1, "splitbrain-questions") as thread, runs.stopping_on_error():
            compared = thread.submit(compare)
            hunt.run(self._copies)
            return compared.result()

    def _try_load(self, bench: Bench) -> None:
        """Look for a failure that needs no fault, which is cheapest to attribute in a brief run without any."""
        space = bench.prepared.space
        if _has_load(space) and not (bench.base_failure or bench.has_new_failure):
            spec = load.load_run(space, self.seed, telling(space.workloads)[0], load.FIRST_S)
            [run] = bench.runs.execute({"load": spec})
            bench.examine(run)

    def _send_versions(self, bench: Bench, closing: ExitStack) -> None:
        """Give the versions to the Dask workers, now that the first runs have shown what they import."""
        subject, began = self.subject, time.monotonic()
        if self.remote is None or bench.has_failed:
            return
        if not subject.builds:
            self._indented("a Compose stack runs only on this machine")
            return
        if subject.watch.is_active:
            subject.watch.give_up("compiled code is not observed on Dask workers", "omit --dask")
        beside_client = {Path(name).resolve() for name in own_files(subject.spec)}
        modules = subject.evidence.by_client - beside_client if subject.evidence else set()
        self._copies = closing.enter_context(self.remote.copies(modules, builds=subject.builds))
        bench.runs.pool.remote = closing.enter_context(CopyPool(self._copies))
        building_s = time.monotonic() - began  # the budget is without builds
        self._until += building_s
        bench.runs.until += building_s

    def _deploy(self, bench: Bench, deployments: Deployments, at_once: int) -> None:
        subject = self.subject
        if not (_has_load(bench.prepared.space) or bench.base_failure or bench.has_new_failure):
            costs.add_pair(bench, self.seed)  # in place of the load
        if subject.base and not (subject.is_runtime or bench.base_failure or bench.has_new_failure):
            with self._asking(DEPLOYABLE, subject.seconds) as inquiry:
                deployments.run(inquiry, at_once)

    def _compare_syncs(self, bench: Bench) -> None:
        subject = self.subject
        if subject.base and not (subject.is_runtime or bench.base_failure or bench.has_failed):
            self.note(f"{subject.spec.name}: comparing the syncs of both versions")
            self._about_syncs = SyncComparison(bench, self.seed).findings()

    def _stops(self, answer: Answer) -> bool:
        """Return whether an answer has a failure that no line accepts."""
        for finding in answer.findings:
            acceptance.accept(self.accepting, self.subject.spec.name, finding)
        return answer.verdict == "invalid"

    def _costs(self, bench: Bench, tolerances: Mapping[str, float]) -> Answer:
        space = bench.prepared.space
        if bench.base_failure:
            return skipped.base_fails()
        if space.system.is_application and not space.base.drivers:
            summary = "Without drivers there are no operations to measure; add some with --checks."
            lack = Limitation(Kind.RUN_MISSING, "no requests were sent", "add drivers with --checks")
            return Answer(summary=summary, skipped=True, limitations=[lack])
        seconds = COSTS_SHARE * self.subject.seconds
        if bench.runs.machine.limit >= 2 * PAIR:
            left_s = self._until - time.monotonic()
            seconds = max(seconds, min(left_s, COSTS_BESIDE_SHARE * self.subject.seconds))
        with self._asking(SLOWER, seconds) as inquiry:
            return costs.answer(inquiry, bench, tolerances, self.accepting)

    def _tested(self, bench: Bench, hunt: RealHunt, *, required: bool) -> Answer:
        if bench.has_failed:
            return skipped.after_failure()
        runs = [*hunt.runs, *bench.runs.ended]
        of_change = [run for run in runs if run.spec.upgrade_from is None]
        tried = hunt.scheduler.coverage([run.entry for run in of_change if run.entry], is_final=True)
        return tested.answer(self.subject, tried, runs, self.directory, required=required)

    def _bench(self, pool: Workers) -> Bench:
        subject = self.subject
        self.note(f"{subject.spec.name}: finding its workloads and faults")
        runs = Runs(pool, self.directory / "runs", time.monotonic() + FIRST_RUN_S)
        accepted = acceptance.old_failures(self.accepting, subject.spec.name)
        bench = Bench(subject, self._prepared(), runs, Attribution(subject, runs, accepted, self._indented))
        self.note(f"{subject.spec.name}: running both versions without faults")
        FirstRuns(bench, self.seed, self._indented).run()
        self._about_setup = setup_check.findings(bench)
        self._watch_lines(bench)
        if is_stack(subject.spec):  # its images have been built by now
            self._until = time.monotonic() + subject.seconds
        runs.until = self._until + subject.floor.extra_s
        return bench

    def _watch_lines(self, bench: Bench) -> None:
        """Find the breakpoints for a compiled change, and try whether the nodes work with them."""
        subject, began = self.subject, time.monotonic()
        if subject.evidence is None or bench.has_failed:
            return
        subject.watch.prepare(subject.spec, subject.evidence.by_nodes[NEW], self.directory / "lines")
        self._until += time.monotonic() - began  # like the builds, this is outside the budget
        if subject.watch.is_active:
            spec = replace(
                costs.cost_run(bench.prepared.space, self.seed, counts_syncs=False), time_limit=1.0
            )
            [run] = bench.runs.execute({"traced": subject.marked(spec)})
            if not run.is_valid:
                bench.runs.ended.remove(run)
                subject.watch.give_up("a run did not pass while its nodes were traced")

    def _find_workloads(self) -> Prepared:
        """Prepare on the base, so that a workload which the change breaks is not left out as unsupported.

        A stack is prepared as it is now, because the faults are aimed at its services and connections. So is a
        system whose base does not run with the new command: its client file may choose by ``place.old_version``.
        """
        spec, choices = self.subject.spec, self.subject.choices
        attempt = partial(prepare, say=self._indented, workload=choices.workloads, nemesis=choices.nemesis)
        if is_stack(spec) or self.subject.base is None:
            return attempt(spec, self._until + FIRST_RUN_S)
        try:
            return attempt(replace(spec, version=self.subject.base), self._until)
        except UsageError as e:
            self._indented(one_line(f"trying the change, because this failed on the base: {e}"))
        subject = "the workloads were found on the change, so one that it breaks may be left out"
        self._limitations.append(Limitation(Kind.NOT_SEPARATED, subject, "use --workload"))
        return attempt(spec, self._until)

    def _prepared(self) -> Prepared:
        """Return the workloads, faults and recovery time for runs of the change."""
        subject, choices = self.subject, self.subject.choices
        explained = subject.evidence.naming_ignored_files() if subject.evidence else nullcontext()
        with explained, as_usage_error(UsageError, "gate: "):
            prepared = self._find_workloads()
        space = prepared.space
        stated = choices.stated | ({"nodes"} & space.system.run_defaults.keys())
        observed = space.observed_failures if is_stack(subject.spec) else []
        return replace(
            prepared,
            space=replace(
                space, base=subject.unmarked(space.base), stated=stated, observed_failures=observed
            ),
        )

    @contextmanager
    def _asking(self, question: str, seconds: float) -> Iterator[Inquiry]:
        subject, began = self.subject, time.monotonic()
        self.note(f"{subject.spec.name}: {STATEMENTS[question]}? ({max(0, self._until - began):.0f} s left)")
        until = began + max(1.0, seconds)
        yield Inquiry(subject.spec, subject.base or "", self.seed, 1, self.directory, until, self._indented)
        self._seconds[question] = time.monotonic() - began

    def _indented(self, text: str) -> None:
        self.note(f"  {text}")


def _has_load(space: SearchSpace) -> bool:
    return load.is_possible(space) and not space.nemesis
