"""Shrinks a failure on a real cluster, where runs are slow and a failure does not recur every time.

Candidates run side by side. The first that fails becomes the best run, the runs that could not beat it are stopped,
and its own record yields the next candidates. The best run is repeated, to learn how often it fails.
In the deterministic guest a repetition would show nothing, so a candidate is tried again only with another timing.
"""

from __future__ import annotations

import math
import shutil
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import NamedTuple

from harness.diagnosis.identity import Identity
from harness.diagnosis.severity import timing_signatures
from harness.executing.entries.starved_failures import is_overloaded, is_timing
from harness.executing.executor import Executor
from harness.executing.jobs import Batch, Metered
from harness.live.cut_off import cut_off_when
from harness.live.leftovers import scratch_prefix
from harness.planning.guest import with_timing
from harness.planning.plan import is_valid
from harness.planning.spec import RunSpec
from harness.running.recording.resource_use import ResourceMeter
from harness.running.replay import recorded_results
from harness.shrinking.delta_debugging import FEW_FAULTS
from harness.shrinking.other_failures import OtherFailures
from harness.shrinking.real_candidates import Failure, proof_of, size
from harness.storage import run_reader
from harness.storage.shrunk import Shrunk

REPEATS, PERSISTENT = 3, 8
"""how often a candidate with fewer faults is tried; and how often any is, until the best run is a small one"""
RERUNS = 5
"""how often the best run is repeated"""
RETRY_AFTER = 4
"""a candidate is tried again after this many less promising ones"""
SMALL_S = 2.0
"""a run is small if it has few faults, and takes half as long as the original or at most this long"""
MISSED = 0.05
"""a regression test repeats its run often enough to miss the failure with this probability"""

Shown = list[str] | None
"""the signs that a run has in common with the failure; None if it has no result"""
Fails = Callable[[Identity, Path | None, RunSpec], Shown]
"""executes a run, and keeps its files in the folder if it fails"""


@dataclass
class Step:
    """A run that failed, the ``folder`` with its files, its ``signs``, and those of each repetition."""

    spec: RunSpec
    folder: Path
    signs: list[str]
    candidates: list[RunSpec]
    overhead_s: float
    """the time that it took outside its main phase"""
    begun: Counter[int] = field(default_factory=Counter)
    """the attempts of each candidate by its position; under -1, the reruns"""
    reruns: list[list[str]] = field(default_factory=list)
    elapsed_s: float = 0.0

    def recurred(self, sign: str) -> int:
        return sum(sign in shown for shown in self.reruns)


class _Attempt(NamedTuple):
    spec: RunSpec
    step: Step
    folder: Path
    began: float

    def stop(self) -> None:
        self.folder.with_suffix(".stop").touch()


class RealSearch:
    """A search from the failed run of ``spec`` in ``folder``, which ends at the monotonic time ``until``.

    ``best`` has the result. Its files stay in ``scratch``.
    """

    def __init__(self, spec: RunSpec, folder: Path, failure: Identity, scratch: Path, until: float) -> None:
        self._failure = failure
        self._others = OtherFailures(folder)
        self._scratch, self._until = scratch, until
        self._is_exact = spec.traits.has_seeded_timing
        self._steps = [_step(spec, folder, [failure.sign])]
        self._timing = timing_signatures(recorded_results(folder))
        self._is_starved = False
        """whether the other runs may have caused the anomaly of one, by overloading the machine"""
        self._running: dict[str, _Attempt] = {}
        self._numbered = self.tried = 0
        self._overhead_s = 0.0
        """the time that the latest attempt took outside its main phase, which follows the machine's load"""
        self.complete = True

    @property
    def best(self) -> Step:
        return self._steps[-1]

    def run(
        self,
        fails: Fails,
        executor: Executor,
        on_progress: Callable[[RunSpec, int], None],
        ends: Callable[[], bool],
    ) -> None:
        """Search until no candidate is left, no more runs fit in the time, or ``ends()``."""

        def next_job() -> Batch | None:
            if ends() or (spec := self._next()) is None:
                return None
            self._numbered += 1
            name = str(self._numbered)
            attempt = self._running[name] = _Attempt(spec, self.best, self._scratch / name, time.monotonic())
            run = partial(fails, self._failure, attempt.folder, spec)
            return Batch(name, partial(_work, run, attempt.folder, self._until), spec)

        def show_progress() -> None:
            on_progress(self.best.spec, self.tried)

        for ended in executor.results(next_job, waiting=show_progress, patience_s=1.0):
            attempt = self._running.pop(ended.job.name)
            if isinstance(ended.result, Metered):
                shown, use = ended.result
                if shown and ended.shared and is_overloaded(use):
                    self._is_starved |= is_timing(shown[0], attempt.spec.eventually, self._timing)
                self._ended(attempt, shown)
            elif time.monotonic() > self._until:
                self._cut_off(attempt)
            show_progress()
        self.complete &= not ends()

    def outcome(self) -> Shrunk:
        """Describe the result by the anomaly that recurred most often."""
        best = self.best
        sign, reruns = max(best.signs, key=best.recurred), len(best.reruns)
        passing = (reruns - best.recurred(sign) + 1) / (reruns + 2)
        repeats = max(REPEATS, math.ceil(math.log(MISSED, passing)))
        return Shrunk(
            sign=sign,
            tried=self.tried,
            repeats=repeats,
            reruns=reruns,
            recurred=best.recurred(sign),
            complete=self.complete,
            run_s=round(self._expected_s(best.spec, max(best.overhead_s, self._overhead_s)), 1),
            starved=self._is_starved,
            others=self._others.kept,
        )

    def _is_small(self, spec: RunSpec) -> bool:
        return len(spec.faults) <= FEW_FAULTS and spec.time_limit <= max(
            SMALL_S, self._steps[0].spec.time_limit / 2
        )

    def _next(self) -> RunSpec | None:
        """Return the run to begin, or None. Reruns come last, unless there would be no time for them then."""
        best, left_s = self.best, self._until - time.monotonic()
        is_small, overhead_s = self._is_small(best.spec), max(best.overhead_s, self._overhead_s)
        waiting = [
            number
            for number, one in enumerate(best.candidates)
            if best.begun[number]
            < (PERSISTENT if not is_small else REPEATS if _has_fewer(one, best.spec) else 1)
        ]
        waiting.sort(key=lambda number: number + RETRY_AFTER * best.begun[number])
        if best.begun[-1] < RERUNS and not self._is_exact:
            rounds = left_s / (best.spec.time_limit + overhead_s)
            is_urgent = len(self._steps) > 1 and rounds < (RERUNS if is_small else 2)
            waiting.insert(0 if is_urgent else len(waiting), -1)
        for number in waiting:
            spec = best.spec if number < 0 else best.candidates[number]
            if self._expected_s(spec, overhead_s) < left_s:
                best.begun[number] += 1
                return (
                    with_timing(spec, self._numbered) if self._is_exact and best.begun[number] > 1 else spec
                )
            self.complete = False
        return None

    def _expected_s(self, spec: RunSpec, overhead_s: float) -> float:
        if self._is_exact:  # a guest is faster or slower than real time
            return self.best.elapsed_s * min(1.0, spec.time_limit / self.best.spec.time_limit)
        return spec.time_limit + overhead_s

    def _ended(self, attempt: _Attempt, shown: list[str]) -> None:
        self.tried += 1
        self._others.look_at(attempt.folder)
        best, spec = self.best, attempt.spec
        self._overhead_s = time.monotonic() - attempt.began - spec.time_limit
        if spec is attempt.step.spec:
            attempt.step.reruns.append(shown)
            self._undo_if_rare()
        elif shown and (attempt.step is best or size(spec) < size(best.spec)):
            self._steps.append(_step(spec, attempt.folder, shown))
            for other in self._running.values():
                if size(other.spec) >= size(spec):
                    other.stop()
            return
        shutil.rmtree(attempt.folder, ignore_errors=True)

    def _cut_off(self, attempt: _Attempt) -> None:
        """Note that time ran out during an attempt, which would have taken at least as long as it had."""
        self.complete = False
        self._overhead_s = max(self._overhead_s, time.monotonic() - attempt.began - attempt.spec.time_limit)

    def _undo_if_rare(self) -> None:
        """Go back one step if it only trimmed a run that was small already, and most reruns have passed."""
        if len(self._steps) > 2 and 2 * self.best.reruns.count([]) > RERUNS:
            before = self._steps[-2]
            if self._is_small(before.spec) and not _has_fewer(self.best.spec, before.spec):
                before.candidates, before.begun[-1] = [], len(before.reruns)
                self._steps.pop()
                for other in self._running.values():
                    other.stop()


def _step(spec: RunSpec, folder: Path, signs: list[str]) -> Step:
    candidates = list(filter(is_valid, Failure(spec, folder, proof_of(folder, signs[0])).candidates()))
    elapsed_s = float(run_reader.read(folder).summary.get("elapsed_s", 0.0))
    return Step(spec, folder, signs, candidates, max(0.0, elapsed_s - spec.time_limit), elapsed_s=elapsed_s)


def _has_fewer(spec: RunSpec, than: RunSpec) -> bool:
    return len(spec.faults) < len(than.faults)


def _work(run: Callable[[], Shown], folder: Path, until: float) -> Metered | None:
    """Execute an attempt, perhaps in another process. Return None if it is stopped, or has no result."""
    with (
        cut_off_when(lambda: time.monotonic() > until or folder.with_suffix(".stop").exists()),
        ResourceMeter(scratch_prefix()) as meter,
    ):
        shown = run()
    return None if shown is None else Metered(shown, meter.use)
