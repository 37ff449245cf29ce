"""Prepares a hunt: finds the workloads that the system serves, its recovery time, and what a cluster costs."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress

import msgspec
from msgspec.structs import replace

from checkers.history import Op
from checkers.liveness.streaks import BAD_REQUESTS
from checkers.result import Result, merge
from checkers.runs.stats import error_code
from harness.campaigns.calibration.failover_trial import FailoverTrial, Recovery
from harness.campaigns.calibration.observed_failures import ObservedFailure
from harness.campaigns.calibration.recovery_time import planned_s, trial_plan
from harness.campaigns.defining.run_limits import SpentError, within
from harness.diagnosis.run_summary import why as failure_in_words
from harness.errors import UsageError, one_line
from harness.hunting.preparing import large_value_trial
from harness.hunting.preparing.workload_trials import Trials, contained, try_on_one_cluster
from harness.hunting.search_space.service_faults import aimed
from harness.hunting.search_space.space import (
    LIVE_NODES,
    SearchSpace,
    calibrated,
    measured,
    search_space,
    with_failure,
    with_writers,
    without_power_losses,
)
from harness.hunting.search_space.workload_ranking import telling
from harness.hunting.simulating.execute_short_runs import LIMITS
from harness.live.cluster import LiveCluster
from harness.live.cut_off import CutOffError, cut_off_when
from harness.live.leftovers import scratch_prefix
from harness.planning.plan import Plan, make_plan
from harness.planning.promises import with_fresh_reads
from harness.planning.spec import RunSpec
from harness.planning.system_registry import with_groups
from harness.running.recording.resource_use import ResourceMeter, Use
from harness.running.run import Recording
from nemeses import registry as nemeses
from nodes.systems import SYSTEMS
from splitbrain_loader import UserFileError
from workloads import registry as workloads

COMPARISON = "convergence"
CALIBRATION_SHARE = 0.25
"""the share of a hunt's time that the measurement of the recovery time may take"""
TRIALS_SHARE = 0.25
"""after this share of a hunt's time, the remaining trials are put off, once a workload is known to work"""
OVERTIME_S = 120.0
"""how far the first trial and the first run may exceed a hunt's time, so that even a short hunt tests something"""
WAITING_SHARE = 0.9
"""the share of that in which the measurement waits for the cluster; the rest is for healing its last fault"""
GROWTH_HUNT_S, GROWTH_HUNT_RECOVERIES, GROWTH_HUNT_RUNS = 150.0, 40, 20
"""a hunt with fewer seconds, fewer recovery times or fewer runs never gets to one that grows the data"""
LARGE_VALUES_SHARE = 0.1
"""the share of a hunt's time that the trial of large values may take"""
MEASURING = "measuring the recovery time (--recovery-s skips this)"


class Prepared(msgspec.Struct, frozen=True):
    """The result of a hunt's preparation.

    The ``pending`` workloads of ``trials`` are not in ``space`` yet; the hunt tries them during its runs. ``use`` is
    what its real clusters used. ``skipped`` has the reason for each workload that could not be checked.
    ``large_values_s`` is the time for the trial of large values, if that is left to the hunt too.
    """

    space: SearchSpace
    trials: Trials = msgspec.field(default_factory=lambda: Trials(pending=[]))
    use: Use | None = None
    skipped: dict[str, str] = {}
    large_values_s: float = 0.0


class _Budget:
    """The seconds that are left for calibration, which may take more than one cluster."""

    def __init__(self, left_s: float) -> None:
        self._left_s = left_s

    @contextmanager
    def spending(self) -> Iterator[float]:
        """Yield how long the block may wait for a cluster, and cut it off when nothing is left."""
        end = time.monotonic() + self._left_s
        try:
            with cut_off_when(lambda: time.monotonic() > end):
                yield WAITING_SHARE * self._left_s
        finally:
            self._left_s = end - time.monotonic()


def prepare(
    base: RunSpec,
    until: float = math.inf,
    say: Callable[[str], None] = lambda _: None,
    on_step: Callable[[str], None] = lambda _: None,
    *,
    workload: Sequence[str] = (),
    nemesis: Sequence[str] = (),
    runs: int | None = None,
    defers: bool = False,
) -> Prepared:
    """Prepare a hunt of ``base`` before the monotonic time ``until``. Raises UsageError.

    ``on_step`` receives the current step, and ``say`` the findings. ``workload``, ``nemesis`` and ``runs`` limit
    the hunt. If it ``defers``, the trials that its first runs do not need are made beside later runs.
    """
    on_step("detecting which workloads and faults the system supports")
    space = search_space(base, workload, nemesis)
    must_try = "requests" not in space.system.stated
    if base.simulated:
        is_open = base.system not in SYSTEMS and not workload
        failures: dict[str, ObservedFailure] = {}
        skipped = _rejected(space, failures) if is_open else {}
        space = _without(space, skipped)
        space = measured(space) if space.system.recovery_s is None else space
        skipped |= _inconclusive(space, failures) if is_open else {}
        space = _with_fresh_reads(_without(space, skipped))
        return Prepared(_with_failures(space, failures.values()), skipped=skipped)
    trials = Trials(pending=[])
    time_s = until - time.monotonic()
    budget = _Budget(CALIBRATION_SHARE * time_s)
    trials_until = time.monotonic() + TRIALS_SHARE * time_s
    until += OVERTIME_S
    with (
        suppress(CutOffError),
        ResourceMeter(scratch_prefix()) as meter,
        cut_off_when(lambda: time.monotonic() > until),
    ):
        if must_try:
            space, trials = _tried(space, say, on_step, budget, trials_until, defers=defers)
        if base.bin and not trials.wrote_files:
            space = without_power_losses(space)
        on_step(MEASURING)
        with budget.spending() as waiting_s:
            space = measured(space, say, time.monotonic() + waiting_s)
    if time.monotonic() > until:
        raise UsageError("hunt: --minutes: time ran out during preparation; allow more minutes")
    if not space.writers:  # the recovery time was not measured
        space = with_writers(space, trials.writers)
    least_s = max(GROWTH_HUNT_S, GROWTH_HUNT_RECOVERIES * (space.base.recovery_s or 0.0))
    is_long = least_s <= time_s < math.inf and (runs is None or runs >= GROWTH_HUNT_RUNS)
    large_values_s = LARGE_VALUES_SHARE * time_s if is_long and large_value_trial.is_wanted(space) else 0.0
    if large_values_s and not defers:
        on_step("trying large values")
        why = large_value_trial.obstacle(space.base, large_values_s, trials.start_s)
        space = large_value_trial.with_outcome(space, why, say)
        large_values_s = 0.0
    has_run = must_try or base.recovery_s is None
    space = _with_failures(_with_fresh_reads(space, trials.pending), trials.observed_failures)
    use = meter.use if has_run else None
    return Prepared(space, replace(trials, observed_failures=[], logs={}), use, large_values_s=large_values_s)


def _with_fresh_reads(space: SearchSpace, pending: Sequence[str] = ()) -> SearchSpace:
    """Demand as much of sets and counters, which may still be ``pending``, as of the registers that are served."""
    later = [name for name in pending if "linearizability" not in workloads.get(name).checkers]
    base = with_fresh_reads(space.base, space.system, [*space.workloads, *later])
    return replace(space, base=base)


def _with_failures(space: SearchSpace, of_trials: Iterable[ObservedFailure]) -> SearchSpace:
    """Add the failures of the trials of the hunt's workloads, and give all runs the recovery time that is known.

    An outage has its own, and comes first because it may correct that of the hunt.
    """
    for failure in of_trials:
        if failure.spec.workload in space.workloads:
            space = with_failure(space, failure)
    timed = [
        replace(
            failure, spec=replace(failure.spec, recovery_s=failure.spec.recovery_s or space.base.recovery_s)
        )
        for failure in space.observed_failures
    ]
    return replace(space, observed_failures=timed)


def _without(space: SearchSpace, skipped: dict[str, str]) -> SearchSpace:
    return replace(space, workloads=[name for name in space.workloads if name not in skipped])


def _rejected(space: SearchSpace, failures: dict[str, ObservedFailure]) -> dict[str, str]:
    """Return the workloads whose requests the protocol rejects even without faults, each with the reason.

    The protocol's default workload is kept, and so are all if it rejects all. The hunt then reports the error.
    """
    usual = space.system.defaults.get("workload")
    sound = replace(space, base=replace(space.base, bug=None))
    rejected = {
        name: why for name in space.workloads if name != usual and (why := _rejection(sound, name, failures))
    }
    return rejected if len(rejected) < len(space.workloads) else {}


def _rejection(space: SearchSpace, workload: str, failures: dict[str, ObservedFailure]) -> str:
    """Return how the protocol rejects the workload in a trial; "" if it does not, or if a node crashes."""
    try:
        history, results = _trial(space, workload, failures)
    except UsageError as e:
        return one_line(str(e))
    refused = [op for op in history if error_code(op.error) in BAD_REQUESTS]
    # If some node serves the request, the others may reject it only because it is not their job.
    refusing = {(op.f, op.node) for op in refused}
    served = {op.f for op in history if op.type == "ok" and (op.f, op.node) not in refusing}
    crashed = any(result.checker == "startup" and result.verdict == "invalid" for result in results)
    op = next((op for op in refused if op.f not in served), None)
    return (
        "" if op is None or crashed else f"{op.node} responded to `{op.f}` with error {error_code(op.error)}"
    )


def _inconclusive(space: SearchSpace, failures: dict[str, ObservedFailure]) -> dict[str, str]:
    """Return the workloads that compare the nodes' reads although only one node serves reads, each with the reason.

    A workload is kept if it sends a request that no other does, as its other checkers may still find a failure.
    """
    comparing = [name for name in space.workloads if COMPARISON in workloads.get(name).checkers]
    sent = {f for name in space.workloads if name not in comparing for f in workloads.get(name).requests}
    return {
        name: f"only one node serves reads, so the {COMPARISON} checker has nothing to compare"
        for name in comparing
        if sent.issuperset(workloads.get(name).requests) and _one_node_serves(space, name, failures)
    }


def _one_node_serves(space: SearchSpace, workload: str, failures: dict[str, ObservedFailure]) -> bool:
    """Return whether just one of several nodes serves the final reads of a brief, fault-free run."""
    with suppress(UsageError):
        _, results = _trial(space, workload, failures)
        alone = any(r.checker == COMPARISON and r.coverage.get("nodes") == 1 for r in results)
        return alone and space.base.nodes > 1 and merge(results) != "invalid"
    return False


def _trial(
    space: SearchSpace, workload: str, failures: dict[str, ObservedFailure]
) -> tuple[Sequence[Op], list[Result]]:
    """Return the history and results of a brief, fault-free run. Raises UsageError if its setup is rejected.

    If the run is invalid, it is noted in ``failures`` under its workload.
    """
    base = space.base
    spec = replace(
        base,
        upgrade_from=None,
        workload=workload,
        nemesis=[],
        nodes=base.nodes if base.groups else min(base.nodes, max(LIVE_NODES, space.system.nodes_min)),
        time_limit=1.0,
        rate=100.0,
    )
    try:
        with within(LIMITS):
            recording = Recording(make_plan(spec), None)
            recording.make(None)
            results = recording.results()
    except (Exception, SpentError) as e:  # the hunt's own runs report any other error
        if type(e) is UsageError:
            raise
        return [], []
    if merge(results) == "invalid":
        text = one_line(f"in the trial of {workload} without faults, {failure_in_words(results, 'invalid')}")
        failures[workload] = ObservedFailure(why=text, spec=spec, history=recording.history, results=results)
    return recording.history, results


def trial_lines(trials: Trials) -> list[str]:
    """Describe which workloads the system serves."""
    later = f"; to be tried later: {', '.join(trials.pending)}" if trials.pending else ""
    left_out = (one_line(f"  skipped {name}: {why}") for name, why in trials.left_out.items())
    return [f"workloads: {', '.join(trials.served)}{later}", *left_out]


def _tried(
    space: SearchSpace,
    say: Callable[[str], None],
    on_step: Callable[[str], None],
    budget: _Budget,
    until: float,
    *,
    defers: bool,
) -> tuple[SearchSpace, Trials]:
    """Try the workloads, and return the search space with those that the system serves.

    Stop as soon as the most telling workloads are known if the hunt ``defers`` the others, or if clusters start
    slowly, because each failure needs a new cluster. After the monotonic time ``until``, one workload is enough.
    Workloads that the client names need no trial if time is so short. The last cluster is used to measure the
    recovery time too.
    """
    base, trials = space.base, Trials(pending=list(space.workloads))
    measurements: dict[str, Recovery] = {}

    def best() -> list[str]:
        return telling([name for name in space.workloads if name not in trials.left_out])

    def is_enough() -> bool:
        if not trials.pending or (trials.served and time.monotonic() > until):
            return True
        return (defers or trials.starts_slowly) and set(best()) <= set(trials.served)

    async def finish(planned: Plan, cluster: LiveCluster) -> bool:
        if not is_enough():
            return False
        # Drivers need a new cluster, on which their numbers are unique.
        if not (base.recovery_s or planned.sut.recovery_s or base.drivers):
            on_step(MEASURING)
            # After an error it is measured on a new cluster.
            with suppress(UsageError, UserFileError), budget.spending() as waiting_s:
                measurement = FailoverTrial(trial_plan(planned))
                with suppress(CutOffError):
                    await contained(measurement.run(cluster, waiting_s), cluster)
                measurements[planned.spec.workload] = measurement.found
        return True

    while not is_enough():
        trials.pending = [
            name for name in dict.fromkeys((*best(), *trials.pending)) if name in trials.pending
        ]
        try_on_one_cluster(base, trials, on_step, finish)
    if not trials.served:
        tested, reason = base.bin or base.system, next(iter(trials.left_out.values()))
        raise UsageError(f"hunt: no workload succeeds on {one_line(tested)}, even without faults: {reason}")
    if trials.one_shot and len(trials.one_shot) < len(base.groups):
        say(f"one-shot jobs, which get no faults: {', '.join(trials.one_shot)}")
        space = _without_jobs(space, trials)
    if space.system.is_application:
        say(f"connections: {', '.join(map(' to '.join, trials.connections)) or 'none'}")
        return aimed(space, trials.connections), trials
    if space.system.workloads and (trials.starts_slowly or time.monotonic() > until):
        trials.served, trials.pending = [*trials.served, *trials.pending], []
    for line in trial_lines(trials):
        say(line)
    for workload, found in measurements.items():
        if planned_s(found) is not None:
            space = calibrated(space, replace(found, logs=trials.logs), say, workload)
    served = [name for name in space.workloads if name in trials.served]
    faults = {family: shapes if trials.led else _unled(shapes) for family, shapes in space.faults.items()}
    return replace(space, workloads=served, faults=faults), trials


def _without_jobs(space: SearchSpace, trials: Trials) -> SearchSpace:
    """Declare the jobs that the trials found, so that they are no nodes, and forget their connections."""
    base = space.base
    settings = base.options.get("compose", {})
    declared = settings | {"one_shot": [*settings.get("one_shot", ()), *trials.one_shot]}
    trials.connections = [pair for pair in trials.connections if set(pair).isdisjoint(trials.one_shot)]
    return replace(space, base=with_groups(replace(base, options=base.options | {"compose": declared})))


def _unled(shapes: list[str]) -> list[str]:
    """Return ``shapes`` without the fault variants that are triggered by a leader election."""
    parsed = {name: nemeses.parse(name)[1] for name in shapes}
    return [name for name, shape in parsed.items() if shape is None or not shape.succession]
