"""Finds when a failure in the guest became inevitable, by giving the kernel other seeds from some moment on.

The faults and the operations stay the same. Only the timing of threads and disks, and the random numbers, change.
"""

from __future__ import annotations

import math
import time
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Event

from checkers.history import read
from harness.diagnosis.severity import signatures
from harness.errors import UsageError
from harness.live.cut_off import CutOffError, cut_off_when
from harness.planning.plan import Plan
from harness.planning.spec import SECOND
from harness.running.recording.resource_use import cores
from harness.running.replay import recorded_plan, recorded_results
from harness.storage import guest_file
from harness.storage.guest_file import Branching
from harness.vm import copies, runs
from harness.vm.messages import Order

SEEDS = 4
"""the most that are tried at one moment"""
HALVINGS = 5


def find_turning_point(folder: Path, until: float = math.inf) -> list[Branching]:
    """Branch a failed run by bisection, add what that showed to its record, and return it. Raises UsageError.

    It ends early at the monotonic time ``until``.
    """
    record, sign = guest_file.read(folder), next(iter(signatures(recorded_results(folder))), None)
    if record is None or sign is None:
        raise UsageError(f"{folder}: only a run that failed with `--env vm` can be branched")
    planned = recorded_plan(folder)
    avoidable_s, inevitable_s = 0.0, max(op.time for op in read(folder / "history.jsonl")) / SECOND
    found = []
    try:
        with cut_off_when(lambda: time.monotonic() > until):
            if not _fails(planned, sign, copies.order_of(planned)):
                raise UsageError(
                    f"{folder}: the run no longer fails; `splitbrain replay` names what has changed"
                )
            found.append(_branch(planned, sign, 0.0))
            for _ in range(0 if found[0].is_inevitable else HALVINGS):
                found.append(_branch(planned, sign, round((avoidable_s + inevitable_s) / 2, 3)))
                if found[-1].is_inevitable:
                    inevitable_s = found[-1].time_s
                else:
                    avoidable_s = found[-1].time_s
    except CutOffError:
        pass
    record.branchings = sorted(found, key=lambda one: one.time_s)
    guest_file.write(folder, record)
    return record.branchings


def _branch(planned: Plan, sign: str, time_s: float) -> Branching:
    """Try seeds from a moment on, until one of them avoids the failure. Runs without a verdict do not count."""
    at_once = max(1, min(SEEDS, int(cores())))
    outcomes: list[bool | None] = []
    is_over = Event()
    with ThreadPoolExecutor(at_once) as threads, cut_off_when(is_over.is_set):
        try:
            while len(outcomes) < SEEDS and False not in outcomes:
                seeds = range(len(outcomes), min(SEEDS, len(outcomes) + at_once))
                attempts = [partial(_fails, planned, sign, _order(planned, time_s, seed)) for seed in seeds]
                futures = [threads.submit(copy_context().run, attempt) for attempt in attempts]
                outcomes += [future.result() for future in futures]
        finally:
            is_over.set()  # guests get no Ctrl-C
    if set(outcomes) == {None}:
        raise CutOffError("no branch had a verdict")
    return Branching(time_s, len(outcomes) - outcomes.count(None), outcomes.count(True))


def _order(planned: Plan, time_s: float, number: int) -> Order:
    """Return the order for another seed from a moment on. At 0 that includes the cluster's start, and the disks."""
    own = copies.order_of(planned)
    seed = own.seed + 1 + number
    return own._replace(branch_ns=int(time_s * SECOND), branch_seed=seed) if time_s else Order(seed)


def _fails(planned: Plan, sign: str, order: Order) -> bool | None:
    """Return whether a run has the failure; None if it has no verdict."""
    with TemporaryDirectory(prefix="splitbrain-branch-") as scratch:
        outcome = runs.execute(planned, Path(scratch), order)
    return None if outcome.verdict == "unknown" else sign in signatures(outcome.results)
