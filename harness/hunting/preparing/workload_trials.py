"""Finds out which workloads a third-party system serves, by short runs without faults that share a cluster.

A trial is needed because request names are ambiguous: both counters and sets use ``add``, for example. A workload
may also fail on what an earlier one has left in the cluster, so only the first trial on a cluster can rule one out.
"""

from __future__ import annotations

import asyncio
import os
import statistics
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from contextlib import suppress
from io import BytesIO
from pathlib import Path
from typing import Any, cast

import msgspec
from msgspec.structs import replace

from checkers.history import Op
from checkers.record import Record
from checkers.result import UNREADABLE, Result, merge
from harness.campaigns.calibration.failover_trial import crash_in, may_exit, writers_in
from harness.campaigns.calibration.observed_failures import ObservedFailure, last_logs
from harness.diagnosis.run_summary import why
from harness.diagnosis.severity import signatures, timing_signatures
from harness.errors import HarnessError, UsageError, one_line
from harness.executing.entries.starved_failures import is_timing
from harness.hunting.search_space.run_length_for_leases import Expiry
from harness.hunting.search_space.space import trial_nodes
from harness.live.cluster import LiveCluster
from harness.live.cut_off import CutOffError, cut_off_when
from harness.live.drive import either
from harness.live.leftovers import run_scratch
from harness.planning.checker_options import options_of
from harness.planning.environment import Cluster
from harness.planning.guest import natively
from harness.planning.plan import Plan, make_plan
from harness.planning.spec import SECOND, RunSpec
from harness.planning.versions import is_stack
from harness.running import phases
from harness.running.faults.nemesis_driver import Triggers
from harness.running.recording.history_checksums import Ledger
from harness.running.recording.history_recorder import Recorder
from harness.running.verdict.checking import run_checkers
from harness.running.verdict.client_mistakes import never_served, text_for_integer
from harness.running.verdict.stop_at_first_violation import OnlineChecks
from harness.storage.trace_file import Elections
from splitbrain_loader import UserFileError
from workloads import drivers

TRIAL_S = 2.0
BRIEF_CHECKS = {"eventually_s": TRIAL_S, "settling_s": 0.1}
SLOW_START_S = 4.0
"""If a cluster takes longer to start, trials continue after a failure, and a hunt does not wait for all of them."""
SLOWDOWN, PATIENCE_S_MAX = 20, 5.0
"""Runs send more requests than trials, and FUSE or crash points slow the nodes. Clients allow for this factor."""


class Trials(msgspec.Struct, kw_only=True):
    """What trials have shown so far.

    ``pending`` are the workloads that still need a trial, and ``left_out`` has the reason for each that failed.
    ``led`` is whether a node reported that it leads, and ``start_s`` the longest start of a cluster.
    """

    pending: list[str]
    served: list[str] = []
    left_out: dict[str, str] = {}
    unserved: list[str] = []
    """the ``served`` workloads of which some kind of request never succeeded"""
    undecided: list[str] = []
    """those whose trial had no verdict"""
    led: bool = False
    start_s: float = 0.0
    connections: list[tuple[str, str]] = []
    """the (client, server) pairs of groups that connected, if the environment can tell"""
    one_shot: list[str] = []
    """the services of a Compose file that turned out to be one-shot jobs"""
    expiries: dict[str, Expiry] = {}
    """for each workload, what its trial showed of locks and leases"""
    latency_s: float = 0.0
    """the median latency of the slowest kind of operation"""
    observed_failures: list[ObservedFailure] = []
    """the failures of workloads that the system serves"""
    wrote_files: bool = False
    """whether a ``--bin`` node changed its data directory while it served"""
    writers: list[str] = []
    """the nodes that acknowledged the last trial's writes, or only the leader"""
    logs: dict[str, bytes] = {}
    """the end of each node's log on the last cluster"""

    @property
    def patience_s(self) -> float:
        """The shortest request timeout for a run. With less, a slow system would seem to be down."""
        return round(min(PATIENCE_S_MAX, SLOWDOWN * self.latency_s), 3)

    @property
    def starts_slowly(self) -> bool:
        return self.start_s > SLOW_START_S


def try_on_one_cluster(
    base: RunSpec,
    trials: Trials,
    on_step: Callable[[str], None] = lambda _: None,
    finish: Callable[[Plan, LiveCluster], Awaitable[bool]] | None = None,
) -> None:
    """Start a cluster and try pending workloads on it, at least the first. Raises UsageError.

    ``finish`` is awaited after each successful trial. It may use the cluster, and returns whether to end the trials.
    """
    plans = [make_plan(natively(trial_of(base, workload))) for workload in trials.pending]
    elections, began = Elections(plans[0].roles), time.monotonic()
    failures: list[ObservedFailure] = []

    async def main(opened: Cluster) -> None:
        cluster = cast("LiveCluster", opened)
        await cluster.start_all()
        trials.start_s = max(trials.start_s, time.monotonic() - began)
        for planned in plans:
            workload = planned.spec.workload
            on_step(f"trying {workload} without faults")
            recorder = Recorder(None, unbuffered=False)
            files = _data_files(base, Path(folder))
            reason, results = await outcome(planned, cluster, recorder)
            crash = crash_in(cluster, planned.sut)
            is_first = planned is plans[0]
            if _has_failed(planned, reason, results, crash):
                failures.append(
                    _observed_failure(base, planned, recorder.ops, results, crash, is_first=is_first)
                )
                trials.observed_failures.append(failures[-1])
            if not reason:
                trials.wrote_files |= _data_files(base, Path(folder)) != files
                if never_served(recorder.ops):
                    trials.unserved.append(workload)
                if merge(results) == "unknown":
                    trials.undecided.append(workload)
                trials.expiries[workload] = Expiry().updated(recorder.ops)
                trials.latency_s = max(trials.latency_s, _latency_s(recorder.ops))
                trials.writers = writers_in(recorder.ops, planned.workload.reads, cluster.leader())
                trials.pending.remove(workload)
                trials.served.append(workload)
                if crash or (finish is not None and await finish(planned, cluster)):
                    return
                continue
            if is_first:
                trials.left_out[trials.pending.pop(0)] = crash or reason
            if not (trials.starts_slowly and all(map(cluster.up, cluster.nodes))):
                return
            await asyncio.sleep(planned.spec.op_timeout)  # its last requests must not disturb the next

    on_step("starting a cluster")
    try:
        with run_scratch() as folder:
            try:
                figures = plans[0].environment.drive(
                    plans[0], Path(folder), BytesIO(), [elections.observe], lambda *_: None, main
                )
            finally:
                trials.logs = last_logs(Path(folder))
                for failure in failures:
                    failure.logs = trials.logs
        trials.connections = figures.get("connections", [])
        trials.one_shot = figures.get("one_shot", [])
    except UsageError as e:
        # The start may depend on the workload, but a system that has never started gets no second long wait.
        if not trials.served and time.monotonic() - began > SLOW_START_S:
            raise
        if plans[0].spec.workload in trials.pending:
            trials.left_out[trials.pending.pop(0)] = str(e)
    trials.led |= bool(elections.count())


def try_pending(base: RunSpec, trials: Trials, within_s: float) -> Trials:
    """Try the pending workloads for up to ``within_s``, and return ``trials`` with the outcome."""
    until = time.monotonic() + within_s
    with suppress(CutOffError), cut_off_when(lambda: time.monotonic() > until):
        while trials.pending:
            try_on_one_cluster(base, trials)
    return trials


def _data_files(base: RunSpec, cluster: Path) -> dict[Path, tuple[int, int]]:
    """Return the modification time and size of everything in the data directories of ``--bin`` nodes."""
    found = {}
    for data in cluster.glob("nodes/*/data") if base.bin else ():
        for directory, _, names in os.walk(data):
            for path in (Path(directory), *(Path(directory, name) for name in names)):
                with suppress(OSError):  # the node has removed it
                    status = path.stat()
                    found[path] = status.st_mtime_ns, status.st_size
    return found


def _latency_s(history: Iterable[Op]) -> float:
    """Return the median latency of the slowest kind of operation that succeeded; 0 if none did."""
    invoked: dict[int | str, int] = {}
    latencies: dict[str, list[int]] = {}
    for op in history:
        if op.type == "invoke":
            invoked[op.process] = op.time
        elif op.type == "ok":
            latencies.setdefault(op.f, []).append(op.time - invoked[op.process])
    return max(map(statistics.median_low, latencies.values()), default=0) / SECOND


def trial_of(base: RunSpec, workload: str) -> RunSpec:
    """Return the brief run that tries a workload."""
    return replace(
        base,
        workload=workload,
        nemesis=[],
        upgrade_from=None if is_stack(base) else base.upgrade_from,  # its services may be others
        nodes=trial_nodes(base),
        time_limit=TRIAL_S,
        quiet=0.5,
        rate=20.0,
        recovery_s=None,
        options={**base.options, "agree_s": TRIAL_S, **(BRIEF_CHECKS if base.functions else {})},
    )


def _has_failed(trial: Plan, reason: str, results: list[Result], crash: str) -> bool:
    """Return whether a trial shows a failure, even if there is a ``reason`` why its workload cannot be used.

    A program without a client may exit because it does not know the workload's requests.
    """
    if reason:
        return bool(crash) and trial.sut.has_client
    return bool(crash) or merge(results) == "invalid"


def _observed_failure(
    base: RunSpec, trial: Plan, history: list[Op], results: list[Result], crash: str, *, is_first: bool
) -> ObservedFailure:
    """Return a trial's anomaly or ``crash``. Its run is the same, but has a new cluster and the usual deadlines."""
    workload = trial.spec.workload
    retry = replace(
        trial_of(base, workload), quiet=base.quiet, recovery_s=base.recovery_s, options=base.options
    )
    timing = timing_signatures(results)
    is_slow = all(is_timing(signature, retry.eventually, timing) for signature in signatures(results))
    doubt = "" if is_first else " (on the data that earlier trials left)"
    return ObservedFailure(
        why=one_line(f"in the trial of {workload} without faults{doubt}, {crash or why(results, 'invalid')}"),
        spec=retry,
        history=history,
        results=results,
        is_proof=is_first and (not is_slow or (bool(crash) and not may_exit(trial.sut))),
        had_old_data=not is_first,
    )


async def contained(work: Coroutine[Any, Any, None], cluster: LiveCluster) -> None:
    """Run ``work``. An exception in the user's client ends it and is raised, but leaves the cluster running."""
    cluster.failed = asyncio.get_running_loop().create_future()
    await either(work, cluster.failed)


async def outcome(planned: Plan, cluster: LiveCluster, recorder: Recorder) -> tuple[str, list[Result]]:
    """Run a workload on a cluster that has started. Return why it cannot be used ("" if it can), and the results."""
    guard = OnlineChecks(recorder, [])
    await cluster.serve(planned.workload.name)
    run = phases.run_phases(
        planned, Ledger(guard), guard, Triggers(planned.roles), None, cluster, start=False
    )
    try:
        await contained(run, cluster)
        results = run_checkers(planned.checkers, Record(recorder.ops, options=options_of(planned)), [])
    except CutOffError:
        raise
    except (UsageError, HarnessError, UserFileError) as e:
        return str(e), []
    return _reason_against(planned, recorder.ops, results), results


def _reason_against(planned: Plan, history: list[Op], results: list[Result]) -> str:
    if planned.sut.has_client and merge(results) != "valid" and (mistake := text_for_integer(history)):
        return mistake
    unreadable = [result for result in results if result.reason == UNREADABLE]
    is_idle = planned.sut.is_application and not planned.spec.drivers
    if not unreadable and (is_idle or any(op.type == "ok" for op in history)):
        return ""
    if planned.spec.workload == drivers.NAME and not planned.spec.drivers:  # it has only checks
        return ""
    if not unreadable and (unserved := never_served(history)):
        return unserved
    return why(unreadable or results, merge(unreadable or results)) or "no request succeeded"
