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
from collections.abc import Callable, Container
from concurrent.futures import FIRST_COMPLETED, Future, wait
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from harness.diagnosis.identity import Identity
from harness.live import cut_off
from harness.live.cut_off import CutOffError, cut_off_when
from harness.planning.guest import with_timing
from harness.planning.plan import is_valid
from harness.planning.spec import RunSpec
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
Work = Callable[[float], Shown]
"""waits so many seconds, and then does that for one run"""


class Clusters:
    """Executes runs on real clusters one at a time, in this process. A subclass executes them side by side."""

    starved = False
    """whether the other runs may have caused the anomaly of one, by overloading the machine"""
    timing: Container[str] = ()
    """the signs of the original run that a slow machine can cause"""
    _is_busy = False

    def has_room(self) -> bool:
        return not self._is_busy

    def begin(self, work: Work) -> Future[Any]:
        future, self._is_busy = Future[Any](), True
        future.set_result(work(0.0))
        return future

    def ended(self, future: Future[Any]) -> Shown:
        self._is_busy = False
        result: Shown = future.result()
        return result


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
        self._running: dict[Future[Any], _Attempt] = {}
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
        clusters: Clusters,
        on_progress: Callable[[RunSpec, int], None],
        ends: Callable[[], bool],
    ) -> None:
        """Search until no candidate is left, no more runs fit in the time, or ``ends()``."""
        while True:
            while clusters.has_room() and not ends() and (spec := self._next()) is not None:
                self._numbered += 1
                attempt = _Attempt(spec, self.best, self._scratch / str(self._numbered), time.monotonic())
                run = partial(fails, self._failure, attempt.folder, spec)
                self._running[clusters.begin(partial(_work, run, attempt.folder, self._until))] = attempt
            if not self._running:
                break
            for future in wait(self._running, 1.0, FIRST_COMPLETED).done:
                if (shown := clusters.ended(future)) is not None:
                    self._ended(self._running[future], shown)
                elif time.monotonic() > self._until:
                    self._cut_off(self._running[future])
                del self._running[future]
            on_progress(self.best.spec, self.tried)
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


def _work(run: Callable[[], Shown], folder: Path, until: float, delay_s: float) -> Shown:
    """Execute an attempt, perhaps in another process, unless it is stopped."""
    with cut_off_when(lambda: time.monotonic() > until or folder.with_suffix(".stop").exists()):
        try:
            cut_off.sleep(delay_s)
        except CutOffError:
            return None
        return run()
