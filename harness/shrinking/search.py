"""Minimizes a failing run by executing smaller candidates in parallel.

The result and a regression test are written to the ``shrunk/`` subfolder of the original run.

If more than two faults remain, the search also tries short runs with other seeds.
"""

from __future__ import annotations

import math
import shutil
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

import msgspec
from msgspec.structs import replace

from checkers.history import Op, read
from checkers.result import Anomaly
from harness.diagnosis.identity import Identity, identities
from harness.diagnosis.severity import worst_first
from harness.errors import HarnessError, UsageError
from harness.executing.admission import Admission
from harness.executing.executor import Ended, Executor
from harness.executing.jobs import Batch, JobError
from harness.live.leftovers import run_scratch
from harness.planning.plan import make_plan
from harness.planning.rounds import rounds_of
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.report import run_report
from harness.running import run as running
from harness.running.replay import SCHEDULE_FILE, load_spec, recorded_failures
from harness.shrinking.delta_debugging import (
    FEW_FAULTS,
    fewer_faults,
    focused,
    pinned,
    reseeded,
    shrunk,
    struck_singly,
)
from harness.shrinking.experiments import experiment
from harness.shrinking.real_search import RealSearch, Shown
from harness.shrinking.regression import FILE, regression
from harness.shrinking.steps import fewest_steps, written_down
from harness.storage import node_data
from harness.storage.experiments import EXPERIMENTS_FILE
from harness.storage.messages_file import ALTERED_FILE, MESSAGES_FILE
from harness.storage.shrunk import SHRUNK_FILE, Shrunk, directory_name
from harness.storage.steps_file import STEPS_FILE
from harness.storage.store import write_atomic
from harness.storage.trace_file import TraceFile
from nemeses.schedule import Schedule
lazy from harness.inspecting.inspection import activities

TRIES = 1_000
SEEDS = 20
"""The number of seeds tried when reproducing a real cluster's failure in simulation."""


@contextmanager
def _executed(spec: RunSpec) -> Iterator[tuple[running.Outcome, Path]]:
    """Execute a run in a temporary folder, and yield its outcome and that folder."""
    with run_scratch() as scratch:
        yield running.execute(spec, Path(scratch), report=False), Path(scratch)


def shown(spec: RunSpec) -> list[str]:
    """Execute a run in a temporary folder. Return the anomalies, as ``checker:type``."""
    with _failures(spec, needs_files=False) as (failures, _):
        return [sign for failure in failures for sign in failure.signs]


@contextmanager
def _failures(spec: RunSpec, *, needs_files: bool) -> Iterator[tuple[Sequence[Identity], Path | None]]:
    """Execute a run, and yield its failures and its temporary directory. A short run can do without one."""
    if needs_files or not spec.short_ns:
        with _executed(spec) as (outcome, scratch):
            yield outcome.failures, scratch
        return
    recording = running.Recording(make_plan(spec), None)
    recording.make(None)
    yield identities(recording.results()), None


def fails(failure: Identity, kept: Path | None, spec: RunSpec) -> Shown:
    """Execute ``spec``, and return the anomaly with which it shows ``failure``; None if it cannot be run or checked.

    A simulated run must also keep the failure's worst anomaly, which is what its reader wants to see. If ``spec``
    enables a deliberate bug, an anomaly counts only if it does not occur without that bug. The files of a failed
    run replace ``kept``.
    """
    try:
        with _failures(spec, needs_files=kept is not None) as (failures, scratch):
            found = [sign for one in failures if (sign := _sign_in(one, failure, spec))]
            if found and spec.bug:
                without = shown(replace(spec, bug=None))
                found = [one for one in found if one not in without]
            has_failed = found if spec.bug else failures
            if has_failed and kept is not None and scratch is not None:
                shutil.rmtree(kept, ignore_errors=True)
                node_data.delete(scratch)  # the original run has its own
                shutil.copytree(scratch, kept)
            return found
    except UsageError, HarnessError:
        return None


def _sign_in(shown_failure: Identity, wanted: Identity, spec: RunSpec) -> str:
    """Return the anomaly with which a run's failure is the ``wanted`` one; "" if it is another."""
    is_same = shown_failure == wanted or (wanted.is_beside_accepted and shown_failure.includes(wanted.key))
    if is_same and wanted.sign in shown_failure.signs:
        return wanted.sign
    return shown_failure.sign if is_same and not spec.simulated else ""


def never() -> bool:
    """Return False: the search has no deadline."""
    return False


class Search:
    """A callable that executes candidate runs side by side, and returns the first that fails.

    It always returns None after ``tries`` runs in total, or once ``ends()`` returns true.
    """

    def __init__(
        self,
        failure: Identity,
        executor: Executor,
        on_progress: Callable[[RunSpec, int], None],
        *,
        tries: int = TRIES,
        ends: Callable[[], bool] = never,
    ) -> None:
        """Prepare a search for runs that show ``failure``.

        ``on_progress`` is called after each run with the smallest failing run so far and the number of runs tried.
        """
        self._best: RunSpec | None = None
        self._fails = partial(fails, failure, None)
        self._executor = executor
        self._on_progress = on_progress
        self._tries = tries
        self._ends = ends
        self._outcomes: dict[bytes, Shown] = {}

    @property
    def tried(self) -> int:
        return len(self._outcomes)

    @property
    def over(self) -> bool:
        return self.tried >= self._tries or self._ends()

    def __call__(self, specs: Iterable[RunSpec]) -> RunSpec | None:
        """Run ``specs`` in parallel. Return the first to fail in input order, which timing cannot change, or None."""
        source, waiting = iter(specs), deque[tuple[RunSpec, bytes, Future[Ended] | None]]()
        while not self.over:
            while len(waiting) < self._executor.jobs and (spec := next(source, None)) is not None:
                key = msgspec.json.encode(spec)
                waiting.append((spec, key, None if key in self._outcomes else self._submit(spec)))
            if not waiting:
                return None
            spec, key, started = waiting.popleft()
            if key not in self._outcomes:
                self._outcomes[key] = self._fails(spec) if started is None else _shown_by(started.result())
            if self._outcomes[key]:
                self._best = spec
                for _, _, other in waiting:
                    if other is not None:
                        other.cancel()
            if self._best is not None:
                self._on_progress(self._best, self.tried)
            if self._outcomes[key]:
                return spec
        return None

    def _submit(self, spec: RunSpec) -> Future[Ended] | None:
        """Give a run to a worker, unless the runs execute one at a time in this process."""
        if self._executor.jobs == 1:
            return None
        [future] = self._executor.submit([Batch("a smaller run", partial(self._fails, spec), spec)])
        return future


def _shown_by(ended: Ended) -> Shown:
    if isinstance(ended.result, JobError):
        raise HarnessError(f"{ended.job.name}: {ended.result.message}")
    anomalies: Shown = ended.result
    return anomalies


def shrink(
    folder: Path,
    jobs: int,
    on_progress: Callable[[RunSpec, int], None],
    *,
    tries: int = TRIES,
    report: bool = True,
    until: float = math.inf,
    clusters: int | Admission | None = 1,
    failure: Identity | None = None,
) -> tuple[Path | None, Shrunk]:
    """Return a smaller failing run's folder (or None) and statistics. Raises UsageError if the run did not fail.

    ``jobs`` simulated runs execute at once, and ``clusters`` real ones. No run begins after the monotonic time
    ``until``, and those on real clusters are over by then. ``failure`` defaults to the run's worst.
    """
    spec, _ = load_spec(folder)
    failure = failure or next(iter(recorded_failures(folder)), None)
    if failure is None:
        raise UsageError(f"{folder}: this run has no violation, so there is nothing to shrink")
    sign, smallest = failure.sign, shrunk_directory(folder, failure)
    with Executor(jobs) as executor:
        search = Search(failure, executor, on_progress, tries=tries, ends=lambda: time.monotonic() > until)
        found = spec if spec.simulated else search(_simulated(spec, folder))
        best = None if found is None else _smallest(found, sign, search)
        outcome = Shrunk(sign=sign, tried=search.tried, complete=not search.over)
    if best is None:
        with run_scratch() as kept, Executor(jobs, clusters) as executor:
            real = RealSearch(as_played(spec, folder), folder, failure, Path(kept), until)
            real.run(fails, executor, on_progress, lambda: real.tried >= tries)
            if real.best.folder != folder:
                best = real.best.spec
                shutil.rmtree(smallest, ignore_errors=True)
                shutil.copytree(real.best.folder, smallest)
        outcome = real.outcome()
    if best is None or best == spec:
        if report:
            report_with_messages(folder)
        return None, outcome
    if best.simulated:
        smallest.mkdir(exist_ok=True)
        for outdated in (MESSAGES_FILE, ALTERED_FILE, STEPS_FILE, EXPERIMENTS_FILE):
            (smallest / outdated).unlink(missing_ok=True)
        running.execute(best, smallest, report=False)
        if outcome.complete:
            outcome.without = [_verdict_without(best, fault) for fault in range(len(best.faults))]
    write_atomic(smallest / SHRUNK_FILE, msgspec.json.encode(outcome))
    write_atomic(smallest / FILE, regression(best, outcome.sign, outcome.repeats))
    if report:
        report_with_messages(smallest)
    return smallest, outcome


def shrunk_directory(run: Path, failure: Identity) -> Path:
    """Return where the smallest run for one of a run's failures is kept."""
    failures = recorded_failures(run)
    return run / directory_name(failures.index(failure) if failure in failures else 0)


def _verdict_without(spec: RunSpec, fault: int) -> str:
    """Return the verdict of a simulated run without one of its faults."""
    rest = replace(spec, faults=[*spec.faults[:fault], *spec.faults[fault + 1 :]])
    with suppress(UsageError, HarnessError), _executed(rest) as (outcome, _):
        return outcome.verdict
    return "unknown"


def report_with_messages(folder: Path, ends: Callable[[], bool] | None = None) -> Path:
    """Write the report of a failed run after experiments, with its messages unless ``ends()`` is true first."""
    with suppress(UsageError):
        activities(folder, ends)
    experiment(folder)
    return run_report(folder)


class _Record(msgspec.Struct):
    """A failed run's fault schedule, history and anomaly, and the time at which the anomaly was observed."""

    planned: Schedule
    history: list[Op]
    proof: Anomaly
    until_ms: int


def _record(spec: RunSpec, sign: str) -> _Record:
    with _executed(spec) as (outcome, again):
        planned, history = Schedule.load(again / SCHEDULE_FILE), list(read(again / "history.jsonl"))
        proof = next((a for r, a in worst_first(outcome.results) if f"{r.checker}:{a.type}" == sign), None)
        if proof is None:
            raise UsageError(
                f"the replay did not reproduce {sign}, because the run was recorded by a different build"
            )
        return _Record(planned, history, proof, _seen_ms(proof, history, again / "trace.jsonl"))


def _smallest(spec: RunSpec, sign: str, search: Search) -> RunSpec:
    """Return the smallest version of the simulated run ``spec`` that still shows the anomaly ``sign``.

    Some faults are triggered by an event that may not occur in a shorter run. Each round therefore replaces triggers
    with the times at which they fired in the previous round.
    """
    if rounds_of(spec) is not None:
        record = _record(spec, sign)
        written = search([written_down(spec, record.history)])
        return spec if written is None else fewest_steps(written, record.until_ms, search)
    original = True
    while not search.over:
        record = _record(spec, sign)
        best = search(_starting_points(spec, record))
        if best is None or (best == spec and not best.operations):
            break
        if best.operations:
            best = fewer_faults(best, search)
            if any(fault.parameters.get("times", 1) != 1 for fault in best.faults):
                singles = search([struck_singly(best, _record(best, sign).history)])
                best, original = (fewer_faults(singles, search), False) if singles else (best, original)
            if original and not search.over and len(best.faults) > FEW_FAULTS and not spec.operations:
                short = search(reseeded(spec, record.planned, record.until_ms, FEW_FAULTS))
                if short is not None:
                    spec, original = short, False
                    continue
            best = shrunk(best, search)
            if best == spec or all(fault.trigger is None for fault in best.faults):
                return best
        spec, original = best, False
    return spec


def _starting_points(spec: RunSpec, record: _Record) -> Iterator[RunSpec]:
    """Yield initial candidates for minimizing a failed run, most promising first.

    The order is: replays with the faults as they actually occurred, the truncated ones first; short runs with other
    seeds; and replays with the faults as they were scheduled.
    """
    recorded = pinned(spec, record.planned, record.history)
    planned = replace(recorded, faults=record.planned.faults)
    yield from focused(recorded, record.history, record.proof, record.until_ms)
    yield recorded
    if not spec.operations:
        yield from reseeded(spec, record.planned, record.until_ms)
    yield from focused(planned, record.history, record.proof, record.until_ms)
    yield planned


def _seen_ms(proof: Anomaly, history: Sequence[Op], trace: Path) -> int:
    """Return the time in ms of the last operation or trace event that the anomaly cites."""
    times = [op.time for op in history if op.index in proof.op_indexes]
    wanted = frozenset(proof.trace_indexes)
    if wanted and trace.is_file():
        times += [event.time for event in TraceFile(trace) if event.index in wanted]
    return max(times, default=history[-1].time) // 1_000_000 + 1


def as_played(spec: RunSpec, folder: Path) -> RunSpec:
    """Return ``spec`` with the schedule saved in ``folder``. Targets like ``leader`` still resolve at run time."""
    faults = Schedule.load(folder / SCHEDULE_FILE).faults
    return replace(spec, nemesis=[], swarm=0, faults=faults)


def _simulated(spec: RunSpec, folder: Path) -> Iterator[RunSpec]:
    """Yield simulated versions of a run on a real cluster, with several seeds, if the system can be simulated."""
    if not under_test(spec).can_simulate:
        return
    options = {
        name: value for name, value in spec.options.items() if name in ("workload", "config", "checker")
    }
    played = replace(as_played(spec, folder), env="sim", transport="stdio", hosts=None, options=options)
    for offset in range(SEEDS):
        yield replace(played, seed=spec.seed + offset)
