"""Divides the hunts of mutants among workers, in slices of CPU time."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory, mkdtemp

from harness.campaigns.results.hunt_coverage import ShortRuns
from harness.executing.executor import Executor
from harness.executing.jobs import Batch
from harness.gating.simulated.cause.mixtures import entry_files, mirror
from harness.gating.simulated.mutation.outcomes import MutantResult, outcome_of
from harness.gating.simulated.mutation.search import FIRST_REPLAYS, Search
from harness.gating.simulated.mutation.selection import Target
from harness.gating.simulated.mutation.worker import Supervisors, Worker
from harness.hunting.search_space.space import SearchSpace
from harness.planning.spec import RunSpec
from harness.planning.versions import root_of, source_of
from harness.sim.triggers import Sightings, Trigger, Witness

SLICE_S = 0.75
HANG_S, HANG_RUNS = 5.0, 50
"""A run hangs if it takes this many CPU-seconds more than this many average short runs."""
LONG_FACTOR = 4
"""how many times as long the replay of a long run may take"""
SEED_OFFSET = 1 << 40
"""keeps the new runs of mutants apart from those that the unmutated code has had"""


@dataclass
class MutantHunts:
    """Hunts mutants, given the ``short`` runs, ``failures`` and ``sightings`` of a hunt of the unmutated code."""

    space: SearchSpace
    short: ShortRuns
    failures: set[str]
    sightings: Mapping[Trigger, Sightings]
    seed: int
    cpu_s: float
    """the limit for each mutant"""
    on_outcome: Callable[[Target, MutantResult], None] = lambda *_: None
    """is told of each hunt that ends"""
    unmutated_failures: list[tuple[RunSpec, str]] = field(default_factory=list)
    """as in ``Search``"""

    def run(self, targets: Sequence[Target], jobs: int) -> dict[Target, MutantResult]:
        outcomes = {target: self._outcome(target, None) for target in targets}
        waiting: deque[tuple[Target, Search | None]] = deque(
            (target, None) for target in targets if self.sightings[target.mutant.trigger].is_met
        )
        workers = [Worker() for _ in range(jobs)]
        idle = list(workers)

        def advance(worker: Worker, target: Target, search: Search | None) -> tuple[Worker, Target, Search]:
            return worker, target, self._advanced(worker, search or self._begun(target, scratch))

        def next_slice() -> Batch | None:
            if not (waiting and idle):
                return None
            return Batch("a mutant", partial(advance, idle.pop(), *waiting.popleft()), self.space.base)

        with TemporaryDirectory(prefix="splitbrain-mutants-") as scratch, ExitStack() as closing:
            for worker in workers:
                closing.callback(worker.close)
            executor = closing.enter_context(Executor(jobs, local=Supervisors(jobs), is_isolated=True))
            for worker in workers:  # as after Ctrl-C
                closing.callback(worker.stop)
            for ended in executor.results(next_slice):
                worker, target, search = ended.result
                idle.append(worker)
                outcomes[target] = self._outcome(target, search)
                if search.is_over or search.cpu_s >= self.cpu_s:
                    self.on_outcome(target, outcomes[target])
                else:
                    waiting.appendleft((target, search))
        return outcomes

    def _outcome(self, target: Target, search: Search | None) -> MutantResult:
        return outcome_of(target.mutant, self.sightings[target.mutant.trigger], search)

    def _advanced(self, worker: Worker, search: Search) -> Search:
        hang_s = HANG_S + HANG_RUNS * self.short.cpu_s / max(1, self.short.runs)
        if not all(spec.short_ns for spec in search.replays):
            hang_s *= LONG_FACTOR
        slice_s = max(SLICE_S, search.cpu_s / 2)
        search = worker.advanced(search, min(self.cpu_s, search.cpu_s + slice_s), hang_s)
        self.unmutated_failures += search.unmutated_failures
        search.unmutated_failures = []
        return search

    def _begun(self, target: Target, scratch: str) -> Search:
        root = root_of(source_of(self.space.base))
        tree = Path(mkdtemp(dir=scratch), "tree").resolve()
        files = {file: file.read_bytes() for file in entry_files(self.space.base)}
        mirror(root, tree, files | {Path(target.mutant.trigger.file): target.mutant.source()})
        replays = _replays(self.sightings[target.mutant.trigger].witnesses)
        return Search(self.space, str(tree), str(root), replays, self.seed + SEED_OFFSET, set(self.failures))


def _replays(witnesses: Sequence[Witness]) -> list[RunSpec]:
    """Order the runs by their cost, but put off those that share a seed, because they begin alike.

    Long runs only make up for a lack of short ones.
    """
    specs = [one.spec for one in sorted(witnesses, key=lambda one: one.steps)]
    cheapest = {spec.seed: spec for spec in reversed(specs) if spec.short_ns}
    short = sorted((one for one in specs if one.short_ns), key=lambda one: cheapest[one.seed] is not one)
    long = [spec for spec in specs if not spec.short_ns]
    return short + long[: max(0, FIRST_REPLAYS - len(short))]
