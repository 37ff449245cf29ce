"""Simulates upgrades and rollbacks under other faults, and finds out which version a failure belongs to.

The runs are a hunt's short runs, whose limits are so small that snapshots and changes of members cross versions.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Generator, Iterable, Iterator
from contextlib import closing
from dataclasses import dataclass, field
from functools import partial
from itertools import islice

import msgspec
from msgspec.structs import replace

from checkers.replicas.compatibility import MESSAGE, RECORD, Compatibility
from checkers.result import Anomaly, Result
from harness.diagnosis.identity import Identity
from harness.errors import HarnessError, one_line
from harness.executing.executor import Executor
from harness.executing.jobs import Batch, JobError
from harness.executing.time_and_memory_limits import SpentError
from harness.gating.attribution import Attribution
from harness.gating.known_failures import KnownFailures
from harness.gating.rounds import BASE, CHANGE, UPGRADING, ObservedRun
from harness.gating.simulated.failures.repetitions import ERROR, SHORT_RUN_ROUNDS, SimulatedBackend, execute
from harness.gating.simulated.inquiry import Inquiry
from harness.hunting.preparing.preparation import prepare
from harness.hunting.recipes.recipe import upgrading
from harness.hunting.recipes.simulated.short_runs import short_run
from harness.hunting.search_space.space import SearchSpace, search_space
from harness.planning.other_version import in_version
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.planning.system_registry import upgraded_from
from harness.planning.upgrades import is_upgrade, old_settings
from harness.planning.versions import root_of, source_of
from harness.sim import probes
from harness.sim.environment import seldom_collecting

ENOUGH, ENOUGH_WITH_BREAK = 600, 60
"""how many runs are made at most; once a break is known, the rest only looks for a second one"""
USUAL_SHARE = 0.3
"""after this share of the time, ``ENOUGH_WITH_BREAK`` runs are enough, because the hunt can use the rest better"""
RARE = 0.25
"""a changed statement is rare while at most this share of the runs have executed it"""
CHECKED_MIN = 10
"""with fewer checked runs than this, the answer is open"""
BATCH = 5
LONGER_EVERY, LONGER_TIMES = 3, 6
"""One in this many runs lasts this many times as long. Its state grows, and its slower timers expire."""
OTHER_SCHEDULES = 20
"""a failure is also sought under this many other schedules, because a base may have it only seldom"""


class UpgradeRun(msgspec.Struct):
    """What one run has shown."""

    spec: RunSpec
    failures: list[Identity] = []
    mismatches: list[Anomaly] = []
    """those of the checker ``compatibility``"""
    crossed: list[str] = []
    """the types that one version read of the other, as in ``record:snapshot``"""
    is_checked: bool = False
    """whether a node changed its version, a write succeeded, and the checkers passed the run"""
    error: str = ""
    executed: frozenset[int] = frozenset()
    """the changed statements, as in ``probes.recent``"""


@dataclass
class Simulation:
    """What all runs have shown."""

    attribution: Attribution
    """the failures of the runs in which every message and record was read correctly"""
    runs: int = 0
    checked: int = 0
    crossed: Counter[str] = field(default_factory=Counter)
    mismatches: dict[tuple[str, str, str], tuple[Anomaly, RunSpec]] = field(default_factory=dict)
    """by kind, tag and field: the first anomaly and its run"""
    reaching: dict[int, list[RunSpec]] = field(default_factory=dict)
    """changed statement -> the runs that executed it"""

    def add(self, run: UpgradeRun) -> None:
        self.runs += 1
        self.checked += run.is_checked
        self.crossed.update(run.crossed)
        for anomaly in run.mismatches:
            subject = anomaly.facts.what, anomaly.facts.tag, anomaly.facts.field
            self.mismatches.setdefault(subject, (anomaly, run.spec))
        for statement in sorted(run.executed):
            self.reaching.setdefault(statement, []).append(run.spec)


def upgrade_space(inquiry: Inquiry) -> SearchSpace:
    """Return the workloads and faults that both versions support, for runs that start on the base."""
    space = prepare(replace(inquiry.spec, upgrade_from=inquiry.base), inquiry.until).space
    old = search_space(replace(in_version(inquiry.spec, inquiry.base), upgrade_from=inquiry.base))
    faults = {
        family: shared
        for family, shapes in space.faults.items()
        if (shared := [shape for shape in shapes if shape in old.faults.get(family, ())])
    }
    workloads = [name for name in space.workloads if name in old.workloads]
    return replace(space, workloads=workloads or space.workloads, faults=faults)


def on_base(spec: RunSpec) -> RunSpec:
    """Return the run in which each upgrade only restarts its nodes on the base."""
    old = upgraded_from(spec)
    assert old is not None
    bug, config = old_settings(spec, old)
    return replace(spec, version=spec.upgrade_from, bug=bug, options={**spec.options, "config": config})


def on_new(spec: RunSpec) -> RunSpec:
    """Return the run in which each upgrade only restarts its nodes on the new version."""
    return replace(spec, upgrade_from=spec.version or str(root_of(source_of(spec))))


def in_arm(spec: RunSpec, arm: str) -> RunSpec:
    return on_base(spec) if arm == BASE else on_new(spec) if arm == CHANGE else spec


class _Upgrades(SimulatedBackend):
    """Repeats simulated upgrades."""

    def __init__(self, inquiry: Inquiry, space: SearchSpace) -> None:
        super().__init__(inquiry.base)
        self.shared = inquiry.shared
        self._space = space

    def in_arm(self, spec: RunSpec, arm: str) -> RunSpec:
        is_reproducer = spec.upgrade_from is None
        return super().in_arm(spec, arm) if is_reproducer else in_arm(spec, arm)

    def rounds_max(self, spec: RunSpec) -> int:
        del spec
        return 3 * SHORT_RUN_ROUNDS

    def stronger(self, run: ObservedRun, failure: Identity) -> list[RunSpec]:
        del failure
        return [
            _upgrade_spec(self._space, run.spec.seed + ENOUGH + number) for number in range(OTHER_SCHEDULES)
        ]


def simulate(inquiry: Inquiry, space: SearchSpace, *, has_break: bool) -> Simulation:
    """Run upgrades until there are enough, the time is up, or one fails because of the change."""
    known = KnownFailures(space.base, inquiry.history)
    attribution = Attribution(
        _Upgrades(inquiry, space), known, inquiry.budget, inquiry.directory, inquiry.note
    )
    found = Simulation(attribution)
    specs = (_next_spec(space, inquiry.seed + number, found) for number in range(ENOUGH))
    spare_s = (1 - USUAL_SHARE) * inquiry.left_s()
    with closing(_execute_all(specs, inquiry)) as runs:
        for run in runs:
            found.add(run)
            if not run.mismatches:
                attribution.examine(ObservedRun(run.spec, failures=run.failures, why=run.error), UPGRADING)
            if any(map(attribution.is_new, attribution.cases)):
                break
            # However slow the machine is, the first runs are made: without them there is no answer.
            is_due = inquiry.left_s() < 0 and (
                found.checked >= CHECKED_MIN or found.runs >= ENOUGH_WITH_BREAK
            )
            is_late = inquiry.left_s() < spare_s and found.checked >= CHECKED_MIN
            if is_due or ((is_late or has_break or found.mismatches) and found.runs >= ENOUGH_WITH_BREAK):
                break
    return found


def _next_spec(space: SearchSpace, seed: int, found: Simulation) -> RunSpec:
    """Return a new run. Every other one has the settings and faults of one that executed a rare statement."""
    rare = [specs for specs in found.reaching.values() if len(specs) <= RARE * found.runs]
    if seed % 2 or not rare:
        return _upgrade_spec(space, seed)
    draws = Streams(seed).stream("rare")
    return replace(draws.choice(draws.choice(rare)), seed=seed)


def _upgrade_spec(space: SearchSpace, seed: int) -> RunSpec:
    spec = short_run(space, seed)
    if seed % LONGER_EVERY:
        return spec
    others = [fault for fault in spec.faults if not is_upgrade(fault.family)]
    return upgrading(space, replace(spec, faults=others, time_limit=round(LONGER_TIMES * spec.time_limit, 3)))


def _execute_all(specs: Iterator[RunSpec], inquiry: Inquiry) -> Generator[UpgradeRun]:
    """Execute runs, in worker processes if there are several."""

    def batch() -> Batch | None:
        some = list(islice(specs, BATCH))
        if not some:
            return None
        return Batch(f"upgrades from seed {some[0].seed}", partial(_execute_batch, some), some[0])

    with Executor(inquiry.jobs, remote=inquiry.pool()) as executor:
        for job, made, *_ in executor.results(batch):
            if isinstance(made, JobError):
                raise HarnessError(f"{job.name}: {made.message}")
            yield from made


def _execute_batch(specs: Iterable[RunSpec]) -> list[UpgradeRun]:
    """Execute runs up to the first that cannot be completed, because the others may hang too."""
    runs = []
    with seldom_collecting():
        for spec in specs:
            runs.append(_execute_one(spec))
            if runs[-1].error:
                break
    return runs


def _execute_one(spec: RunSpec) -> UpgradeRun:
    """Execute a run without files."""
    probes.recent.clear()
    try:
        planned, recording, checked = execute(spec)
    except (Exception, SpentError) as e:  # noqa: BLE001
        return UpgradeRun(spec, [ERROR], error=one_line(str(e)))
    failures = recording.failures(checked)
    nothing = Result("unknown", Compatibility.name)
    compatibility = next((one for one in checked if one.checker == Compatibility.name), nothing)
    covered = compatibility.coverage
    reads = planned.workload.reads
    only_reads = reads.issuperset(planned.workload.requests)
    has_written = any(op.type == "ok" and (only_reads or op.f not in reads) for op in recording.history)
    doubts = {one.checker for one in checked if one.verdict == "unknown"} & set(planned.checkers)
    return UpgradeRun(
        spec,
        failures,
        compatibility.anomalies,
        [f"{kind}:{tag}" for kind in (MESSAGE, RECORD) for tag in covered.get(f"{kind}s", ())],
        # A run this short need not have had a success for every kind of request.
        is_checked=bool(covered.get("changes")) and has_written and doubts <= {"stats"} and not failures,
        executed=frozenset(probes.recent),
    )
