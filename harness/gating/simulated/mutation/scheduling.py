"""Divides the hunts of mutants among workers."""

from __future__ import annotations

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
from harness.gating.simulated.mutation.operators import Mutant
from harness.gating.simulated.mutation.outcomes import MutantResult, outcome_of
from harness.gating.simulated.mutation.search import FIRST_REPLAYS, Search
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
    on_outcome: Callable[[Mutant, MutantResult], None] = lambda *_: None
    """is told of each hunt that ends"""
    unmutated_failures: set[str] = field(default_factory=set)
    """the anomalies that the hunts have ignored, because the unmutated code has them too"""

    def run(self, mutants: Sequence[Mutant], jobs: int) -> dict[Mutant, MutantResult]:
        outcomes = {mutant: outcome_of(mutant, self.sightings[mutant.trigger], None) for mutant in mutants}
        workers = [Worker() for _ in range(jobs)]
        idle = list(workers)

        def hunt(mutant: Mutant) -> tuple[Mutant, Search]:
            worker = idle.pop()
            search = self._hunted(worker, self._begun(mutant, scratch))
            idle.append(worker)
            return mutant, search

        triggered = (mutant for mutant in mutants if self.sightings[mutant.trigger].is_met)
        batches = (Batch("a mutant", partial(hunt, mutant), self.space.base) for mutant in triggered)
        with TemporaryDirectory(prefix="splitbrain-mutants-") as scratch, ExitStack() as closing:
            for worker in workers:
                closing.callback(worker.close)
            executor = closing.enter_context(Executor(jobs, local=Supervisors(jobs), is_isolated=True))
            for worker in workers:  # as after Ctrl-C
                closing.callback(worker.stop)
            for _, (mutant, search), *_ in executor.results(partial(next, batches, None)):
                self.unmutated_failures |= search.ignored
                outcomes[mutant] = outcome_of(mutant, self.sightings[mutant.trigger], search)
                self.on_outcome(mutant, outcomes[mutant])
        return outcomes

    def _hunted(self, worker: Worker, search: Search) -> Search:
        """Hunt in slices of CPU time, so that a mutant which hangs is noticed soon."""
        usual_hang_s = HANG_S + HANG_RUNS * self.short.cpu_s / max(1, self.short.runs)
        while search.cpu_s < self.cpu_s and not (search.is_over or worker.is_stopped):
            hang_s = usual_hang_s * (1 if all(spec.short_ns for spec in search.replays) else LONG_FACTOR)
            slice_s = max(SLICE_S, search.cpu_s / 2)
            search = worker.advanced(search, min(self.cpu_s, search.cpu_s + slice_s), hang_s)
        return search

    def _begun(self, mutant: Mutant, scratch: str) -> Search:
        root = root_of(source_of(self.space.base))
        tree = Path(mkdtemp(dir=scratch), "tree").resolve()
        files = {file: file.read_bytes() for file in entry_files(self.space.base)}
        mirror(root, tree, files | {Path(mutant.trigger.file): mutant.source()})
        replays = _replays(self.sightings[mutant.trigger].witnesses)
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
