"""Finds out which types of faults a simulated failure depends on, by replaying the run without each of them.

A type is dropped for good once the failure recurs without it. Removing a fault also shifts the timing of everything
after it, so a replay can pass by chance. Each type that remains is therefore removed again with other seeds.
If the failure came early in a long run, the replays end once they have lasted twice as long as it took.
"""

from __future__ import annotations

import math
import os
import time
from collections.abc import Collection, Iterator
from contextlib import suppress
from itertools import takewhile
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from checkers import history, lost_disks
from checkers.honest_trace import HonestTrace
from checkers.record import Record
from harness.diagnosis.case import of_run
from harness.diagnosis.faults import is_follow_up, type_name
from harness.diagnosis.findings import findings
from harness.diagnosis.nearby_faults import fault_types
from harness.diagnosis.sequence.anchors import moments
from harness.diagnosis.severity import signatures
from harness.errors import EarlyEndError, HarnessError, UsageError
from harness.planning.checker_options import options_of
from harness.planning.environment import Cluster, Environment
from harness.planning.plan import Plan, make_plan
from harness.planning.rounds import rounds_of
from harness.planning.spec import SECOND, RunSpec
from harness.running.replay import SCHEDULE_FILE, in_original_directory, load_spec
from harness.running.run import Recording
from harness.running.verdict.checking import run_checkers
from harness.running.verdict.cut_off_runs import cut_off_options, without_liveness
from harness.storage import run_reader
from harness.storage.experiments import Experiments, Replay, read_experiments, write_experiments
from harness.storage.shrunk import FOLDER, read_shrunk
from harness.storage.trace_file import TraceFile
from nemeses.fault import Fault, Trigger
from nemeses.schedule import Schedule
from nemeses.types.kill import NEVER_STARTS

BUDGET_VARIABLE = "SPLITBRAIN_EXPERIMENTS_S"
BUDGET_S = 5.0
"""the CPU time after which no further replay begins"""
SEEDS = 3
"""how many replays are made without a type of fault"""
SEEDS_IF_AMBIGUOUS = 6
"""the same while several types remain"""
REPLAY_S_MIN = 10
"""no replay is cut off before this simulated second"""
NEVER = Trigger("no such event")


class _CutOffError(EarlyEndError):
    """A replay has lasted long enough."""


def budget_s() -> float:
    """Return the CPU seconds for the replays of one failure. Raises UsageError if the variable is malformed."""
    given = os.environ.get(BUDGET_VARIABLE, "")
    with suppress(ValueError):
        if (seconds := float(given or BUDGET_S)) >= 0:
            return seconds
    raise UsageError(f"{BUDGET_VARIABLE}: expected a number of seconds, at least 0, got {given!r}")


def experiment(directory: Path) -> bool:
    """Replay a failed simulated run, or its minimized run, and store the results. Return whether there are new ones.

    This executes the system's code, so call it only for a run that this process has made or shrunk.
    """
    if read_shrunk(directory / FOLDER) is not None:
        directory /= FOLDER
    seconds = budget_s()
    if not seconds or read_experiments(directory) is not None:
        return False
    spec, made_by = load_spec(directory)
    if not spec.simulated or not (directory / SCHEDULE_FILE).is_file():
        return False
    if rounds_of(spec) is not None:  # a replay without its steps would lack the requests too
        return False
    case = of_run(run_reader.read(directory))
    if case.verdict != "invalid" or not signatures(case.results):
        return False
    found = findings(case, [])
    experiments = Experiments(
        sign=signatures(case.results)[0], types=fault_types(found.faults, found.incidents[0])
    )
    schedule = Schedule.load(directory / SCHEDULE_FILE)
    until = time.process_time() + seconds
    # A replay that the harness cannot execute or check says nothing about the failure.
    with in_original_directory(made_by), suppress(UsageError, HarnessError):
        enough_s = max(REPLAY_S_MIN, math.ceil(2 * moments(found)[-1] / SECOND))
        if enough_s < spec.time_limit and _shows(
            directory, make_plan(spec, schedule), experiments.sign, enough_s
        ):
            experiments.until_s = enough_s
        for kept, offset in _trials(experiments):
            if time.process_time() >= until:
                break
            seed = spec.seed + offset
            replay = _replay(replace(spec, seed=seed), schedule, kept, experiments)
            experiments.replays.append(replay)
    if experiments.replays:
        write_experiments(directory, experiments)
    return bool(experiments.replays)


def _shows(directory: Path, planned: Plan, sign: str, until_s: int) -> bool:
    """Return whether the stored run would have shown its failure if it had been cut off at ``until_s``."""

    def is_early(record: Any) -> bool:
        return bool(record.time < until_s * SECOND)

    ops = list(takewhile(is_early, history.read(directory / "history.jsonl")))
    events = list(takewhile(is_early, TraceFile(directory / "trace.jsonl")))
    options = options_of(planned) | cut_off_options(ops)
    record = Record(ops, HonestTrace(events), planned.spec.member_names(), options)
    checker = sign.rpartition(":")[0]
    results = run_checkers([checker], lost_disks.inputs(record, planned.workload.sees)(checker))
    return sign in signatures(without_liveness(results))


def _trials(experiments: Experiments) -> Iterator[tuple[list[str], int]]:
    """Yield the types to keep and the offset of the seed for each next replay, given the replays so far."""
    for offset in range(SEEDS_IF_AMBIGUOUS):
        if offset >= SEEDS and len(experiments.remaining) < 2:
            return
        # The types are listed nearest to the failure first. The others are more likely to be dispensable.
        for removed in reversed(experiments.remaining):
            yield [name for name in experiments.remaining if name != removed], offset


def _replay(spec: RunSpec, schedule: Schedule, kept: list[str], experiments: Experiments) -> Replay:
    planned = make_plan(spec, schedule)
    planned.schedule = Schedule(faults=[_unless_removed(fault, kept) for fault in planned.schedule.faults])
    if experiments.until_s is not None:
        planned.environment = _cutting_off(planned.environment, experiments.until_s)
    try:
        shown = signatures(Recording(planned, None).make_and_check(None))
    except _CutOffError:
        shown = []
    if experiments.sign in shown:
        return Replay(kept, spec.seed, "same failure")
    if shown:
        return Replay(kept, spec.seed, "other failure", shown[0])
    return Replay(kept, spec.seed, "no failure")


def _cutting_off(environment: Environment, until_s: int) -> Environment:
    """Return an environment whose runs raise ``_CutOffError`` at this simulated second."""

    async def cut_off(cluster: Cluster) -> None:
        await cluster.sleep_until(until_s * SECOND)
        raise _CutOffError("the replay has lasted long enough")

    def drive(*arguments: Any) -> dict[str, Any]:
        *others, main = arguments

        async def limited(cluster: Cluster) -> None:
            cluster.spawn(cut_off(cluster))
            await main(cluster)

        return environment.drive(*others, limited)  # type: ignore[call-arg]

    return replace(environment, drive=drive)


def _unless_removed(fault: Fault, kept: Collection[str]) -> Fault:
    """Return a fault of a kept type as it is, and any other as one that never fires.

    It stays in the schedule, because the position of a fault determines its random choices.
    """
    if type_name(fault.family, fault.shape) in kept or is_follow_up(fault.family, fault.shape):
        return fault
    shape = "one" if fault.shape == NEVER_STARTS else fault.shape
    return replace(fault, shape=shape, trigger=NEVER, permanent=False)
