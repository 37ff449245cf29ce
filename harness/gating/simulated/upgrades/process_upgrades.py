"""Upgrades a built-in protocol as real processes, each with the log and transport code of its own version.

Such a run is not deterministic, and a busy machine can make it fail. So only symptoms that do not depend on timing
count as its anomalies. A run with other trouble is repeated at a slower pace.

Real systems have their own check (harness/gating/real/asking/deployment.py), with many long runs under other faults.
Here the simulation covers the protocol, so one short run suffices for the log and the transport, whose breaks show in
the nodes' own complaints. Both checks decide whose failure it is with the same ``Attribution``.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import chain, count
from pathlib import Path
from typing import Any, NamedTuple

import msgspec
from msgspec.structs import replace

from checkers.errors import ErrorKind, classify
from checkers.faults import faults
from checkers.history import read
from harness.diagnosis.identity import Identity
from harness.errors import one_line
from harness.executing.entries.journal_entry import Entry
from harness.executing.executor import Executor
from harness.executing.jobs import Job, JobError, standalone_job
from harness.gating.attribution import Attribution
from harness.gating.budget import Budget
from harness.gating.known_failures import BaseHistory, KnownFailures
from harness.gating.rounds import UPGRADING, Backend, ObservedRun, Round
from harness.gating.simulated.inquiry import Inquiry
from harness.gating.simulated.upgrades.simulated_upgrades import in_arm
from harness.hunting.recipes.simulated.short_runs import NODES_MAX, NODES_MIN
from harness.hunting.search_space.space import SearchSpace
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.planning.system_under_test import SystemUnderTest
from nemeses.fault import Fault, Target
from nemeses.types import upgrade
from workloads import registry as workloads

LINKS, DATA, BEHAVIOR = "links", "data", "behavior"
"""the kinds of symptoms: a node rejects a peer, a node stops by itself, or a checker finds an anomaly"""
FAULTS = (upgrade.NAME,)
REJECTIONS = frozenset({"handshake_refused", "peer_refused", "link_refused", "frame_forged"})
"""the events in a node's log that say that it did not understand a peer"""
TRANSIENT = ErrorKind.TIMEOUT | ErrorKind.IO
"""the reasons that a killed peer or a slow machine explains"""
ATTEMPTS = 3
ROUNDS_MAX = 8
STAGE_MS, START_MS = 1200, 400
"""how long the nodes serve between two steps, and what each one's start adds to that on an idle machine"""
SLOWNESS_MAX = 3
WORKLOADS = ("tasks", "g-set")
"""the preferred workloads, whose final reads show any write that was lost"""
RATE, INIT_TIMEOUT_S = 30.0, 30.0
RUN_S = 90.0
"""how long a run may take, even after the answer is due"""


class Upgrade(NamedTuple):
    """The run whose ``failures`` are kinds of symptoms, and their origins."""

    run: ObservedRun
    attribution: Attribution


class _Processes(Backend):
    """A node's own complaint is certain to recur, so it needs only one round."""

    def __init__(self, inquiry: Inquiry, run: ObservedRun) -> None:
        self._inquiry = inquiry
        self._rounds_max = ROUNDS_MAX if Identity(BEHAVIOR) in run.failures else 1
        self._numbers = count(1)

    def in_arm(self, spec: RunSpec, arm: str) -> RunSpec:
        return in_arm(spec, arm)

    def rounds_max(self, spec: RunSpec) -> int:
        del spec
        return self._rounds_max

    def execute(self, specs: Sequence[RunSpec], arms: Sequence[str]) -> list[Round]:
        [spec], number = specs, next(self._numbers)
        jobs = [_job(self._inquiry, f"processes-{arm}-{number}", in_arm(spec, arm)) for arm in arms]
        return [dict(zip(arms, _attempts(jobs), strict=True))]


def first_run(inquiry: Inquiry, space: SearchSpace) -> Job:
    return _job(inquiry, "processes-1", _spec(space, inquiry.seed, _slowness()))


def outcome(
    inquiry: Inquiry, space: SearchSpace, job: Job, result: Entry | JobError, *, may_repeat: bool
) -> Upgrade:
    """Follow up on the first run."""
    run = _attempt(job, result)
    for number in range(2, ATTEMPTS + 1):
        if not (run.unknown and may_repeat):
            break
        inquiry.note(f"repeating the upgrade of real nodes: {run.unknown}")
        job = _job(inquiry, f"processes-{number}", _spec(space, inquiry.seed + number, number * _slowness()))
        [run] = _attempts([job])
    known = KnownFailures(run.spec, BaseHistory())  # Symptoms are no failures that a hunt could know.
    attribution = Attribution(_Processes(inquiry, run), known, Budget(), note=inquiry.note)
    attribution.examine(run, UPGRADING)
    return Upgrade(run, attribution)


def _slowness() -> float:
    """Measure how many times longer than on an idle machine a computation takes at present."""
    began, until = time.monotonic(), time.thread_time() + (spin_s := 0.05)
    while time.thread_time() < until:
        pass
    return min(SLOWNESS_MAX, (time.monotonic() - began) / spin_s)


def _spec(space: SearchSpace, seed: int, slowness: float) -> RunSpec:
    """Return a run that upgrades all nodes at once, rolls all back, and then upgrades half of them.

    No node can repair another's data in the first two steps, and the last leaves links between the versions.
    """
    base, system = space.base, space.system
    sizes = range(max(NODES_MIN, system.nodes_min), NODES_MAX)
    spec = replace(base, nodes=next(filter(system.may_fail, sizes), sizes[0]))
    half = spec.node_names()[: spec.nodes // 2]
    gap_ms = STAGE_MS + round(START_MS * spec.nodes * slowness)
    steps: tuple[tuple[str, Target], ...] = (
        (upgrade.ALL, "all"),
        (upgrade.ROLLBACK, "all"),
        (upgrade.CANARY, half),
    )
    starts = (gap_ms * 2 // 3 + number * gap_ms for number in range(len(steps)))
    schedule = [
        Fault(start_ms=start, stop_ms=start + 1, family=upgrade.NAME, shape=shape, target=target)
        for start, (shape, target) in zip(starts, steps, strict=True)
    ]
    config = {**system.defaults.get("config", {}), **_frequent_snapshots(system, seed)}
    options = {**base.options, "config": config | base.options.get("config", {})}
    preferred = (system.defaults.get("workload"), *WORKLOADS)
    return replace(
        spec,
        env="process",
        transport="tcp",
        seed=seed,
        workload=next((name for name in preferred if name in space.workloads), space.workloads[0]),
        faults=schedule,
        time_limit=(schedule[-1].stop_ms + gap_ms) / 1000,
        quiet=1.0,
        rate=RATE,
        recovery_s=None,
        options={**options, "init_timeout_s": INIT_TIMEOUT_S},
    )


def _frequent_snapshots(system: SystemUnderTest, seed: int) -> dict[str, Any]:
    """Return those of a short run's settings that make snapshots frequent. Its timeouts are too tight for real."""
    entries, draws = system.snapshot_entries, Streams(seed).stream("snapshots")
    if entries is None:
        return {}
    drawn = (system.small(draws, system.tuned(draws, 1, 1)) for _ in range(20))
    settings = [{name: value} for config in drawn for name, value in config.items()]
    frequent = [setting for setting in settings if entries(setting) < entries({})]
    # The largest of the small limits leaves records after the latest snapshot.
    return max(frequent, key=entries, default={})


def _job(inquiry: Inquiry, name: str, spec: RunSpec) -> Job:
    return standalone_job(spec, inquiry.directory, name, within_s=RUN_S)


def _attempts(jobs: Sequence[Job]) -> list[ObservedRun]:
    with Executor(clusters=len(jobs)) as executor:
        ended = [future.result() for future in executor.submit(jobs)]
    return [_attempt(job, result) for job, result, *_ in ended]


def _attempt(job: Job, result: Entry | JobError) -> ObservedRun:
    """Read what a run has shown. One that was cut off has still left its logs and its trace."""
    directory = Path(job.folder)
    symptoms: dict[str, str] = {}
    for kind, complaint in chain(_rejections(directory, job.spec), _exits(directory)):
        if not classify(complaint) & TRANSIENT:
            symptoms.setdefault(kind, one_line(complaint))
    if symptoms:
        return ObservedRun(
            job.spec,
            directory,
            [Identity(kind, faults=FAULTS) for kind in symptoms],
            why="; ".join(symptoms.values()),
        )
    doubt = ""
    if isinstance(result, JobError):
        doubt = result.message
    elif result.verdict == "invalid" and not set(result.timing).issuperset(result.anomalies):
        return ObservedRun(job.spec, directory, [Identity(BEHAVIOR, faults=FAULTS)], why=result.brief)
    elif result.verdict != "valid":
        doubt = result.brief
    elif not _wrote_in_every_stage(directory, job.spec):
        doubt = "no write succeeded between two steps of the upgrade"
    return ObservedRun(job.spec, directory, unknown=doubt)


def _rejections(directory: Path, spec: RunSpec) -> Iterator[tuple[str, str]]:
    """Yield the nodes' complaints. Every run has the change's client, so rejecting it is no failure of the base."""
    is_base_alone = spec.version == spec.upgrade_from
    rejections = REJECTIONS if is_base_alone else {*REJECTIONS, "client_refused"}
    for log in sorted(directory.glob("nodes/*/stderr.log")):
        for line in _json_lines(log):
            if line.get("event") in rejections:
                yield LINKS, f"{log.parent.name} logged {line['event']}: {line.get('reason', 'no reason')}"


def _exits(directory: Path) -> Iterator[tuple[str, str]]:
    for event in _json_lines(directory / "trace.jsonl"):
        if event.get("kind") == "panic":
            yield DATA, f"{event['node']} stopped by itself: {event['data'].get('why')}"


def _json_lines(path: Path) -> Iterator[dict[str, Any]]:
    for line in path.read_bytes().splitlines() if path.is_file() else ():
        with suppress(msgspec.MsgspecError, UnicodeDecodeError):
            yield msgspec.json.decode(line, type=dict[str, Any])


def _wrote_in_every_stage(directory: Path, spec: RunSpec) -> bool:
    """Return whether a write succeeded before, between and after the steps of the upgrade."""
    history, reads = list(read(directory / "history.jsonl")), workloads.get(spec.workload).reads
    steps = [fault.start.time for fault in faults(history) if fault.start]
    writes = (op for op in history if op.type == "ok" and op.f not in reads)
    return len({sum(step <= op.time for step in steps) for op in writes}) > len(spec.faults)
