"""Schedules the hunt of an application: a first pass of the likeliest faults, then the rest, then random mixtures."""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from statistics import median

from checkers.faults import faults
from checkers.history import read
from harness.campaigns.results.hunt_coverage import Tried
from harness.executing.entries.journal_entry import Entry
from harness.executing.jobs import Job
from harness.executing.planned_run import Planned
from harness.hunting.display import HuntProgress
from harness.hunting.preparing.preparation import Prepared
from harness.hunting.recipes.real.guest_runs import RECENT
from harness.hunting.recipes.real.service_runs import grouped, service_run
from harness.hunting.recipes.recipe import Generated
from harness.hunting.scheduling.scheduler import ANY_FAILURE, PLANNING_S, Bounds, Goal, Scheduler
from harness.hunting.scheduling.undecided_runs import UndecidedRuns, is_decided
from harness.hunting.search_space.earlier_hunts import PASSED, short_pass
from harness.hunting.search_space.space import tried
from harness.hunting.search_space.steering import NO_DETOUR
from harness.limitations import Limitation
from harness.planning.random_streams import Streams
from harness.planning.run_options import SETTLING_S
from harness.planning.spec import RunSpec

RECIPE = "services"
ENDING_S = 8.0
"""a guess at the time for a run's quiet period, its final calls and its removal"""
SEPARATING_RUNS = 2.5
"""To separate the faults of a failed run, shrinking gets the time of this many such runs."""
DRAWS = 20
"""how many random runs are drawn in search of one that ends in time"""


class ApplicationScheduler(Scheduler):
    """Chooses the runs of the hunt of a Compose stack. Each has several faults, which shrinking separates."""

    def __init__(
        self, prepared: Prepared, seed: int, bounds: Bounds, progress: HuntProgress, goal: Goal = ANY_FAILURE
    ) -> None:
        super().__init__(prepared, seed, bounds, progress, goal)
        space = self.space
        self._start_s = prepared.trials.start_s

        def passes(turns: list[str]) -> int:
            return min(prepared.earlier.tries[PASSED, turn] for turn in turns)

        whole_pass = grouped(space, space.turns[: space.first_pass])
        self._unfinished = short_pass(whole_pass, passes, always=1)
        """the faults of each run of the first pass that has not ended"""
        put_off = [names for names in whole_pass if names not in self._unfinished]
        later = [*put_off, *grouped(space, space.turns[space.first_pass :])]
        self._waiting = [*self._unfinished, *sorted(later, key=passes)]
        self._first_pass_faults = sum(map(len, self._unfinished))
        self._undecided = UndecidedRuns()
        self._names: dict[int, tuple[list[str], list[str]]] = {}
        """number of a run -> the names of its faults: each once, and for each entry of its schedule"""
        self._idle: set[str] = set()
        """the faults that had no effect, and that random runs leave out"""
        self._overheads_s: deque[float] = deque(maxlen=RECENT)
        """the time that recent runs without a failure spent outside their main phases"""
        self._failed_s = 0.0
        """how long the first failed run took"""
        run = service_run(space, self._waiting[0], seed)
        self.first = self._first_run(Generated(RECIPE, run.spec))
        if self._long_begun:
            self._names[self.first.number] = self._waiting.pop(0), run.names

    def new_work(self, search_s: float) -> Planned | None:
        """Return the first waiting run that would end in time, or else a random one that would."""
        if self._bounds.runs is not None and self._long_begun >= self._bounds.runs:
            return None
        seed = self._seed + self._long_begun
        detour = NO_DETOUR if self._waiting else self._detour()
        for names in [*self._waiting] or self._mixtures(seed, detour.left_out):
            run = service_run(self.space, names, seed)
            if self.expected_s(run.spec) <= search_s:
                with suppress(ValueError):
                    self._waiting.remove(names)
                planned = self._planned(Generated(RECIPE, run.spec))
                self._names[planned.number] = names, run.names
                self._left_out.update(detour.reasons)
                return planned
        return None

    def _mixtures(self, seed: int, left_out: frozenset[str]) -> list[list[str]]:
        draws = Streams(seed).stream("hunt")
        effective = [turn for turn in self.space.turns if turn not in self._idle] or self.space.turns
        allowed = [turn for turn in effective if left_out.isdisjoint(_ingredients([turn]))] or effective
        return [grouped(self.space, draws.shuffle(allowed))[0] for _ in range(DRAWS)]

    def _observe(self, job: Job, entry: Entry) -> None:  # noqa: ARG002
        self._steering.observe_named(_ingredients(entry.nemesis), entry.failures)

    def expected_s(self, spec: RunSpec) -> float:
        guess_s = self._start_s + ENDING_S + (SETTLING_S.of(spec) if spec.eventually else 0.0)
        return spec.time_limit + median(self._overheads_s or [guess_s])

    def repeating_s(self, spec: RunSpec, failed: Entry) -> float:
        """A failed run also waits for a recovery that does not come."""
        return max(self.expected_s(spec), failed.elapsed_s)

    def shrinking_s(self) -> float:
        return max(super().shrinking_s(), SEPARATING_RUNS * self._failed_s)

    def run_ended(self, job: Job, entry: Entry) -> bool:
        """Also name the run's faults in its entry: those that took effect, unless none did."""
        if entry.number in self._names:
            names, origins = self._names.pop(entry.number)
            if names in self._unfinished:
                if self._undecided.must_repeat(entry, names):
                    self._waiting.insert(0, names)
                else:
                    self._unfinished.remove(names)
            if is_decided(entry):
                self._tries.update((PASSED, name) for name in names)
            effective = _effective(Path(job.folder.removesuffix(job.relative)) / entry.folder, origins)
            entry.nemesis = [name for name in names if name in effective] or names
            self._idle = self._idle.union(names) - effective
            if entry.verdict == "invalid":
                self._failed_s = self._failed_s or entry.elapsed_s
            else:
                self._overheads_s.append(max(0.0, entry.elapsed_s - job.spec.time_limit))
        return super().run_ended(job, entry)

    def coverage(self, runs: list[Entry], *, is_final: bool) -> Tried:  # noqa: ARG002
        return tried(self.space, runs)

    def _is_first_pass_over(self) -> bool:
        return not self._unfinished

    def _first_pass_s(self) -> float:
        waiting = [names for names in self._unfinished if names in self._waiting]
        if not waiting:
            return -math.inf
        return self._runs_s(self._specs_of(waiting)) + PLANNING_S

    def _specs_of(self, runs: list[list[str]]) -> list[RunSpec]:
        return [service_run(self.space, names, self._seed).spec for names in runs]

    def _undone(self, runs: list[Entry]) -> Iterator[Limitation]:
        if self._unfinished:
            total = self._first_pass_faults
            progress = f"{total - sum(map(len, self._unfinished))} of its {total} faults were tried"
            shrinking_s = self.shrinking_s() if self.has_failed and self._bounds.shrink_s else 0.0
            yield self._unfinished_pass(progress, self._specs_of(self._unfinished), shrinking_s)
        yield from self._undecided.limitations(runs)


def _ingredients(turns: list[str]) -> list[str]:
    """Return faults on services, and their types."""
    return [name for turn in turns for name in (turn, turn.partition(":")[0])]


def _effective(directory: Path, origins: list[str]) -> set[str]:
    """Return the names of the faults that took effect in a run. ``origins`` names each entry of its schedule."""
    with suppress(OSError, ValueError):  # a run that ended with an error may have no history
        return {
            origins[fault.number]
            for fault in faults(list(read(directory / "history.jsonl")))
            if fault.took_effect
        }
    return set()
