"""Prepares a hunt: finds the workloads that the system serves, its recovery time, and what a cluster costs."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import msgspec
from msgspec.structs import replace

from checkers.history import Op
from checkers.liveness.streaks import BAD_REQUESTS
from checkers.result import Result, merge
from checkers.runs.stats import error_code
from harness.campaigns.calibration.failover_trial import FailoverTrial, Recovery
from harness.campaigns.calibration.observed_failures import ObservedFailure
from harness.campaigns.calibration.recovery_time import planned_s, trial_plan
from harness.diagnosis.run_summary import why as failure_in_words
from harness.errors import UsageError, one_line
from harness.executing.time_and_memory_limits import SpentError, within
from harness.hunting.preparing import large_value_trial
from harness.hunting.preparing.stored_preparation import StoredPreparation
from harness.hunting.preparing.workload_trials import Trials, contained, try_on_one_cluster
from harness.hunting.search_space.earlier_hunts import EarlierHunts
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
from harness.running.verdict.storm_results import has_hung
from nemeses import registry as nemeses
from nodes.systems import SYSTEMS
from splitbrain_loader import UserFileError
from workloads import registry as workloads

CONVERGENCE_CHECKER = "convergence"
"""The checker of this name compares the final reads of the nodes."""
CALIBRATION_SHARE = 0.25
"""Measuring the recovery time may take this share of a hunt's time."""
TRIALS_SHARE = 0.25
"""After this share of a hunt's time, the remaining trials are put off, once a workload is known to work."""
OVERTIME_S = 120.0
"""The first trial and the first run may exceed a hunt's time by this much, so that a short hunt tests something."""
WAITING_SHARE = 0.9
"""The measurement of the recovery time may wait for this share of its time. The rest is for healing its fault."""
GROWTH_HUNT_S = 150.0
"""A hunt of fewer seconds never gets to a run that grows the data."""
GROWTH_HUNT_RECOVERIES = 40
"""A hunt that is shorter than this many recovery times never gets to a run that grows the data."""
GROWTH_HUNT_RUNS = 20
"""A hunt of fewer runs never gets to a run that grows the data."""
LARGE_VALUES_SHARE = 0.1
"""The trial of large values may take this share of a hunt's time."""
MEASURING_STEP = "measuring the recovery time (--recovery-s skips this)"
"""The progress display shows this text during the calibration."""


class Prepared(msgspec.Struct, frozen=True):
    """The result of a hunt's preparation."""

    space: SearchSpace
    trials: Trials = msgspec.field(default_factory=lambda: Trials(pending=[]))
    """The ``pending`` workloads of these trials are not in ``space`` yet. The hunt tries them during its runs."""
    use: Use | None = None
    """If the preparation started real clusters, they used these resources."""
    skipped: dict[str, str] = {}
    """This has the reason for each workload that could not be checked."""
    large_values_s: float = 0.0
    """If the trial of large values is left to the hunt, it may take this long."""
    earlier: EarlierHunts = msgspec.field(default_factory=EarlierHunts)
    """The hunt continues after these."""


class _CalibrationBudget:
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
    store: Path | None = None,
) -> Prepared:
    """Prepare a hunt of ``base`` before the monotonic time ``until``. Raises UsageError.

    ``on_step`` receives the current step, and ``say`` the findings. ``workload``, ``nemesis`` and ``runs`` limit
    the hunt. With ``defers``, trials that the first runs do not need are left to the hunt, which makes them later.
    With a ``store``, what an earlier hunt of the same test and build found on real clusters is reused.
    """
    on_step("detecting which workloads and faults the system supports")
    space = search_space(base, workload, nemesis)
    if base.simulated:
        # The built-in protocols are known to serve their workloads, and those that the user names are kept.
        may_skip = base.system not in SYSTEMS and not workload
        return _prepare_simulated(space, may_skip=may_skip)
    return _prepare_real(space, until, say, on_step, runs=runs, defers=defers, store=store)


def _prepare_simulated(space: SearchSpace, *, may_skip: bool) -> Prepared:
    """Measure the recovery time if it is unknown. With ``may_skip``, drop the workloads that cannot be checked."""
    failures: dict[str, ObservedFailure] = {}
    skipped: dict[str, str] = {}
    if may_skip:
        skipped |= _rejected_workloads(space, failures)
    space = _without_workloads(space, skipped)
    if space.system.recovery_s is None:
        space = measured(space)
    if may_skip:
        skipped |= _inconclusive_workloads(space, failures)
    space = _without_workloads(space, skipped)
    space = _with_fresh_reads(space)
    space = _with_failures(space, failures.values())
    return Prepared(space, skipped=skipped)


def _prepare_real(
    space: SearchSpace,
    until: float,
    say: Callable[[str], None],
    on_step: Callable[[str], None],
    *,
    runs: int | None,
    defers: bool,
    store: Path | None,
) -> Prepared:
    """Prepare a hunt on real clusters. The arguments are those of ``prepare``."""
    hunt_s = until - time.monotonic()
    stored = None if store is None else StoredPreparation(store, space, defers=defers)
    use: Use | None
    if stored is not None and (reused := stored.read()):
        space, trials, use = reused
        recovery = f" (recovery time {space.base.recovery_s:.1f} s)" if space.base.recovery_s else ""
        say(f"reusing the last hunt's preparation{recovery}, as the test and the build are unchanged")
        for line in trial_lines(trials) if trials.served else ():
            say(line)
    else:
        space, trials, use = _try_and_measure(space, until, say, on_step, defers=defers)
        if stored is not None and use is not None:
            stored.write(space, trials, use)

    large_values_s = _time_for_large_values(space, hunt_s, runs)
    if large_values_s and not defers:
        on_step("trying large values")
        obstacle = large_value_trial.obstacle(space.base, large_values_s, trials.start_s)
        space = large_value_trial.with_outcome(space, obstacle, say)
        large_values_s = 0.0

    space = _with_fresh_reads(space, trials.pending)
    space = _with_failures(space, trials.observed_failures)
    trials = replace(trials, observed_failures=[], logs={})
    return Prepared(space, trials, use, large_values_s=large_values_s)


def _try_and_measure(
    space: SearchSpace,
    until: float,
    say: Callable[[str], None],
    on_step: Callable[[str], None],
    *,
    defers: bool,
) -> tuple[SearchSpace, Trials, Use | None]:
    """Try the workloads, and measure the recovery time. Also return what the clusters used, if there were any."""
    must_try_workloads = "requests" not in space.system.stated
    starts_cluster = must_try_workloads or space.base.recovery_s is None
    trials = Trials(pending=[])
    hunt_s = until - time.monotonic()
    budget = _CalibrationBudget(CALIBRATION_SHARE * hunt_s)
    trials_until = time.monotonic() + TRIALS_SHARE * hunt_s
    deadline = until + OVERTIME_S
    with (
        suppress(CutOffError),
        ResourceMeter(scratch_prefix()) as meter,
        cut_off_when(lambda: time.monotonic() > deadline),
    ):
        if must_try_workloads:
            space, trials = _try_workloads(space, say, on_step, budget, trials_until, defers=defers)
        if space.system.may_keep_no_files and not trials.wrote_files:
            space = without_power_losses(space)
        if space.base.recovery_s is None:
            on_step(MEASURING_STEP)
        with budget.spending() as waiting_s:
            space = measured(space, say, time.monotonic() + waiting_s)
    if time.monotonic() > deadline:
        raise UsageError("hunt: --minutes: time ran out during preparation; allow more minutes")
    if not space.writers:  # the recovery time was not measured
        space = with_writers(space, trials.writers)
    return space, trials, meter.use if starts_cluster else None


def _time_for_large_values(space: SearchSpace, hunt_s: float, runs: int | None) -> float:
    """Return the seconds for the trial of large values, or 0 if the hunt would make no use of its result."""
    recovery_s = space.base.recovery_s or 0.0
    hunt_s_min = max(GROWTH_HUNT_S, GROWTH_HUNT_RECOVERIES * recovery_s)
    has_enough_time = hunt_s_min <= hunt_s < math.inf
    has_enough_runs = runs is None or runs >= GROWTH_HUNT_RUNS
    if has_enough_time and has_enough_runs and large_value_trial.is_wanted(space):
        return LARGE_VALUES_SHARE * hunt_s
    return 0.0


def _with_fresh_reads(space: SearchSpace, pending: Sequence[str] = ()) -> SearchSpace:
    """Demand reads of sets and counters that are as fresh as those of the registers that the system serves.

    Sets and counters count even while their trial is ``pending``. Registers count only once they are served.
    """
    non_registers = [name for name in pending if "linearizability" not in workloads.get(name).checkers]
    base = with_fresh_reads(space.base, space.system, [*space.workloads, *non_registers])
    return replace(space, base=base)


def _with_failures(space: SearchSpace, trial_failures: Iterable[ObservedFailure]) -> SearchSpace:
    """Add the failures from the trials of the hunt's workloads, and give their runs the hunt's recovery time.

    An outage keeps its own recovery time. Outages are retried first, as they may correct the hunt's recovery time.
    """
    for failure in trial_failures:
        if failure.spec.workload in space.workloads:
            space = with_failure(space, failure)
    failures = []
    for failure in space.observed_failures:
        recovery_s = failure.spec.recovery_s or space.base.recovery_s
        spec = replace(failure.spec, recovery_s=recovery_s)
        failures.append(replace(failure, spec=spec))
    return replace(space, observed_failures=failures)


def _without_workloads(space: SearchSpace, skipped: dict[str, str]) -> SearchSpace:
    return replace(space, workloads=[name for name in space.workloads if name not in skipped])


def _rejected_workloads(space: SearchSpace, failures: dict[str, ObservedFailure]) -> dict[str, str]:
    """Return the workloads whose requests the protocol rejects even without faults, each with the reason.

    The default workload is never returned. If the protocol rejects every workload, none is returned, so that the
    hunt runs them and reports the error.
    """
    default_workload = space.system.defaults.get("workload")
    without_bug = replace(space, base=replace(space.base, bug=None))
    rejected = {}
    for name in space.workloads:
        if name == default_workload:
            continue
        reason = _rejection(without_bug, name, failures)
        if reason:
            rejected[name] = reason
    rejects_all = len(rejected) == len(space.workloads)
    return {} if rejects_all else rejected


def _rejection(space: SearchSpace, workload: str, failures: dict[str, ObservedFailure]) -> str:
    """Return how the protocol rejects the workload in a trial; "" if it does not, or if a node crashes."""
    try:
        history, results = _simulate_trial(space, workload, failures)
    except UsageError as e:
        return one_line(str(e))
    has_crashed = any(result.checker == "startup" and result.verdict == "invalid" for result in results)
    if has_crashed:
        return ""
    rejected_ops = [op for op in history if error_code(op.error) in BAD_REQUESTS]
    # If some node serves the request, the others may reject it only because it is not their job.
    rejected_at = {(op.f, op.node) for op in rejected_ops}
    served = {op.f for op in history if op.type == "ok" and (op.f, op.node) not in rejected_at}
    for op in rejected_ops:
        if op.f not in served:
            return f"{op.node} responded to `{op.f}` with error {error_code(op.error)}"
    return ""


def _inconclusive_workloads(space: SearchSpace, failures: dict[str, ObservedFailure]) -> dict[str, str]:
    """Return the workloads that compare the nodes' reads although only one node serves reads, each with the reason.

    A workload is kept if it sends a request that no other does, as its other checkers may still find a failure.
    """
    comparing = [name for name in space.workloads if CONVERGENCE_CHECKER in workloads.get(name).checkers]
    others = [name for name in space.workloads if name not in comparing]
    sent_by_others = {request for name in others for request in workloads.get(name).requests}
    reason = f"only one node serves reads, so the {CONVERGENCE_CHECKER} checker has nothing to compare"
    inconclusive = {}
    for name in comparing:
        adds_no_request = sent_by_others.issuperset(workloads.get(name).requests)
        if adds_no_request and _one_node_serves(space, name, failures):
            inconclusive[name] = reason
    return inconclusive


def _one_node_serves(space: SearchSpace, workload: str, failures: dict[str, ObservedFailure]) -> bool:
    """Return whether just one of several nodes serves the final reads of a brief, fault-free run."""
    try:
        _, results = _simulate_trial(space, workload, failures)
    except UsageError:
        return False
    comparisons = [result for result in results if result.checker == CONVERGENCE_CHECKER]
    compared_one_node = any(result.coverage.get("nodes") == 1 for result in comparisons)
    return compared_one_node and space.base.nodes > 1 and merge(results) != "invalid"


def _simulate_trial(
    space: SearchSpace, workload: str, failures: dict[str, ObservedFailure]
) -> tuple[Sequence[Op], list[Result]]:
    """Return the history and results of a brief, fault-free run. Raises UsageError if its setup is rejected.

    If the run is invalid, it is noted in ``failures`` under its workload.
    """
    base = space.base
    nodes = base.nodes
    if not base.groups:
        small_cluster = max(LIVE_NODES, space.system.nodes_min)
        nodes = min(nodes, small_cluster)
    spec = replace(
        base,
        upgrade_from=None,
        workload=workload,
        nemesis=[],
        nodes=nodes,
        time_limit=1.0,
        rate=100.0,
    )
    try:
        with within(LIMITS):
            recording = Recording(make_plan(spec), None)
            recording.make(on_progress=None)
            results = recording.results()
    except (Exception, SpentError) as e:
        if type(e) is UsageError:
            raise
        return [], []  # the hunt's own runs report any other error, including a subclass of UsageError
    if merge(results) == "invalid":
        text = one_line(f"in the trial of {workload} without faults, {failure_in_words(results, 'invalid')}")
        failures[workload] = ObservedFailure(
            why=text, spec=spec, history=recording.history, results=results, is_proof=has_hung(results)
        )
    return recording.history, results


def trial_lines(trials: Trials) -> list[str]:
    """Describe which workloads the system serves."""
    later = f"; to be tried later: {', '.join(trials.pending)}" if trials.pending else ""
    left_out = (one_line(f"  skipped {name}: {why}") for name, why in trials.left_out.items())
    return [f"workloads: {', '.join(trials.served)}{later}", *left_out]


def _try_workloads(
    space: SearchSpace,
    say: Callable[[str], None],
    on_step: Callable[[str], None],
    budget: _CalibrationBudget,
    until: float,
    *,
    defers: bool,
) -> tuple[SearchSpace, Trials]:
    """Try the workloads, and return the search space with those that the system serves.

    The best workloads, those for lost writes and for stale reads, come first. The trials stop after them with
    ``defers``, or if clusters start slowly, because each failed trial needs a new cluster. After the monotonic time
    ``until``, one served workload is enough. The last cluster is used to measure the recovery time too.
    """
    base = space.base
    trials = Trials(pending=list(space.workloads))
    measurements: dict[str, Recovery] = {}

    def best_workloads() -> list[str]:
        return telling([name for name in space.workloads if name not in trials.left_out])

    def has_tried_enough() -> bool:
        if not trials.pending:
            return True
        if trials.served and time.monotonic() > until:
            return True
        may_put_off = defers or trials.starts_slowly
        return may_put_off and set(best_workloads()) <= set(trials.served)

    async def finish(planned: Plan, cluster: LiveCluster) -> bool:
        """Return whether the trials are over. If so, first measure the recovery time on their cluster."""
        if not has_tried_enough():
            return False
        is_recovery_known = bool(base.recovery_s or planned.sut.recovery_s)
        # Drivers need a new cluster, on which their numbers are unique.
        if not is_recovery_known and not base.drivers:
            on_step(MEASURING_STEP)
            # After an error it is measured on a new cluster.
            with suppress(UsageError, UserFileError), budget.spending() as waiting_s:
                measurement = FailoverTrial(trial_plan(planned))
                with suppress(CutOffError):
                    await contained(measurement.run(cluster, waiting_s), cluster)
                measurements[planned.spec.workload] = measurement.found
        return True

    while not has_tried_enough():
        first = [name for name in best_workloads() if name in trials.pending]
        trials.pending = list(dict.fromkeys(first + trials.pending))
        try_on_one_cluster(base, trials, on_step, finish)
    if not trials.served:
        tested = one_line(base.bin or base.system)
        first_reason = next(iter(trials.left_out.values()))
        raise UsageError(f"hunt: no workload succeeds on {tested}, even without faults: {first_reason}")
    return _apply_trials(space, trials, measurements, say, until), trials


def _apply_trials(
    space: SearchSpace,
    trials: Trials,
    measurements: dict[str, Recovery],
    say: Callable[[str], None],
    until: float,
) -> SearchSpace:
    """Return the search space with what the trials have shown, and ``say`` that. This may update ``trials`` too.

    ``measurements`` has the recoveries that were measured, by their workload.
    """
    if trials.one_shot and len(trials.one_shot) < len(space.base.groups):  # Some service must remain.
        say(f"one-shot jobs, which get no faults: {', '.join(trials.one_shot)}")
        space = _without_one_shot_jobs(space, trials)
    if space.system.is_application:
        connections = [f"{client} to {server}" for client, server in trials.connections]
        say(f"connections: {', '.join(connections) or 'none'}")
        return aimed(space, trials.connections)
    if space.system.workloads and (trials.starts_slowly or time.monotonic() > until):
        # Time is short, so the workloads that the client names are trusted without a trial.
        trials.served = trials.served + trials.pending
        trials.pending = []
    for line in trial_lines(trials):
        say(line)
    for workload, recovery in measurements.items():
        if planned_s(recovery) is not None:
            space = calibrated(space, replace(recovery, logs=trials.logs), say, workload)
    served = [name for name in space.workloads if name in trials.served]
    faults = dict(space.faults)
    has_seen_leader = trials.led
    if not has_seen_leader:
        faults = {family: _without_election_triggers(shapes) for family, shapes in faults.items()}
    return replace(space, workloads=served, faults=faults)


def _without_one_shot_jobs(space: SearchSpace, trials: Trials) -> SearchSpace:
    """Declare the one-shot jobs that the trials found, so that they are not nodes, and forget their connections."""
    base = space.base
    settings = base.options.get("compose", {})
    one_shot = [*settings.get("one_shot", ()), *trials.one_shot]
    settings = settings | {"one_shot": one_shot}
    base = replace(base, options=base.options | {"compose": settings})
    trials.connections = [pair for pair in trials.connections if set(pair).isdisjoint(trials.one_shot)]
    return replace(space, base=with_groups(base))


def _without_election_triggers(shapes: list[str]) -> list[str]:
    """Return ``shapes`` without the fault variants that are triggered by a leader election."""
    kept = []
    for name in dict.fromkeys(shapes):
        _, shape = nemeses.parse(name)
        needs_election = shape is not None and shape.succession
        if not needs_election:
            kept.append(name)
    return kept
