"""Simulates upgrades and rollbacks under other faults, and finds out which version a failure belongs to.

The runs are a hunt's short runs, whose limits are so small that snapshots and changes of members cross versions.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Generator, Iterable, Iterator
from contextlib import closing
from dataclasses import dataclass, field
from functools import partial
from itertools import chain, islice
from typing import Literal

import msgspec
from msgspec.structs import replace

from checkers.replicas.compatibility import MESSAGE, RECORD, Compatibility
from checkers.result import Anomaly, Result
from harness.campaigns.jobs import Batch, Failure, results
from harness.campaigns.limits import SpentError, within
from harness.campaigns.worker_pool import LocalPool
from harness.diagnosis.severity import signs
from harness.errors import HarnessError, one_line
from harness.gating.answers import Inquiry
from harness.hunting.execute_short_runs import LIMITS
from harness.hunting.generate_short_run import short_run
from harness.hunting.preparation import prepare
from harness.hunting.recipe import upgrading
from harness.hunting.space import SearchSpace, search_space
from harness.planning.plan import make_plan
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.planning.system_registry import upgraded_from
from harness.planning.upgrades import is_upgrade, old_settings
from harness.planning.versions import root_of, source_of
from harness.running.run import Recording
from harness.sim import probes
from harness.sim.environment import seldom_collecting

Origin = Literal["base", "new", "mixed"]
"""where a failure occurs: on the base alone, on the new version alone, or only with both"""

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
CONTROLS, CONTROLS_PER_RUN, CONTROLS_S = 30, 5, 4.0
"""The base alone gets this many other seeds on a failing schedule, and this many runs for each that it took to find
the failure. They end after this much CPU time, or this long after the answer is due.
"""
RECURRENCES = 3
"""an anomaly beside one that the base has may be its consequence, so it is examined only if it occurs this often"""
ERROR = "run:error"
"""in place of an anomaly: the run could not be completed"""


class Trial(msgspec.Struct):
    """What one run has shown."""

    spec: RunSpec
    signs: list[str] = []
    """its anomalies, the worst first"""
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

    runs: int = 0
    checked: int = 0
    crossed: Counter[str] = field(default_factory=Counter)
    mismatches: dict[tuple[str, str, str], tuple[Anomaly, RunSpec]] = field(default_factory=dict)
    """by kind, tag and field: the first anomaly and its run"""
    failures: dict[Origin, Trial] = field(default_factory=dict)
    """the first failing run of each origin, among those in which every message and record was read correctly"""
    reaching: dict[int, list[RunSpec]] = field(default_factory=dict)
    """changed statement -> the runs that executed it"""

    def add(self, trial: Trial) -> None:
        self.runs += 1
        self.checked += trial.is_checked
        self.crossed.update(trial.crossed)
        for anomaly in trial.mismatches:
            subject = anomaly.facts.what, anomaly.facts.tag, anomaly.facts.field
            self.mismatches.setdefault(subject, (anomaly, trial.spec))
        for statement in sorted(trial.executed):
            self.reaching.setdefault(statement, []).append(trial.spec)


def upgrade_space(inquiry: Inquiry) -> SearchSpace:
    """Return the workloads and faults that both versions support, for runs that start on the base."""
    space = prepare(replace(inquiry.spec, upgrade_from=inquiry.base), inquiry.until).space
    old = search_space(replace(inquiry.spec, version=inquiry.base, upgrade_from=inquiry.base))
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


def simulate(inquiry: Inquiry, space: SearchSpace, *, has_break: bool) -> Simulation:
    """Run upgrades until there are enough, the time is up, or one fails that the base alone would not."""
    found, of_base, seen = Simulation(), set[str](), Counter[str]()
    specs = (_next_run(space, inquiry.seed + number, found) for number in range(ENOUGH))
    spare_s = (1 - USUAL_SHARE) * inquiry.left_s()
    with closing(_trials(specs, inquiry.jobs)) as trials:
        for trial in trials:
            found.add(trial)
            own = [] if trial.mismatches else [sign for sign in trial.signs if sign not in of_base]
            seen.update(own)
            if own and (own == trial.signs or seen[own[0]] >= RECURRENCES):
                trial.signs = own
                origin, shown = _origin(inquiry, space, trial, found.runs, of_base)
                found.failures.setdefault(origin, shown)
                if origin != "base":
                    break
                of_base.update(shown.signs)
            # However slow the machine is, the first runs are made: without them there is no answer.
            is_due = inquiry.left_s() < 0 and (
                found.checked >= CHECKED_MIN or found.runs >= ENOUGH_WITH_BREAK
            )
            is_late = inquiry.left_s() < spare_s and found.checked >= CHECKED_MIN
            if is_due or ((is_late or has_break or found.mismatches) and found.runs >= ENOUGH_WITH_BREAK):
                break
    return found


def _next_run(space: SearchSpace, seed: int, found: Simulation) -> RunSpec:
    """Return a new run. Every other one has the settings and faults of one that executed a rare statement."""
    rare = [specs for specs in found.reaching.values() if len(specs) <= RARE * found.runs]
    if seed % 2 or not rare:
        return _run(space, seed)
    draws = Streams(seed).stream("rare")
    return replace(draws.choice(draws.choice(rare)), seed=seed)


def _run(space: SearchSpace, seed: int) -> RunSpec:
    spec = short_run(space, seed)
    if seed % LONGER_EVERY:
        return spec
    others = [fault for fault in spec.faults if not is_upgrade(fault.family)]
    return upgrading(space, replace(spec, faults=others, time_limit=round(LONGER_TIMES * spec.time_limit, 3)))


def _origin(
    inquiry: Inquiry, space: SearchSpace, failed: Trial, runs: int, of_base: set[str]
) -> tuple[Origin, Trial]:
    """Return where the failure of the ``runs``-th run occurs, and a run that shows it there.

    ``of_base`` are the anomalies that the base has shown so far. A change of timing gives a seed another history,
    so the base may pass this run and still have the defect.
    """
    spec, until = on_base(failed.spec), max(inquiry.until, time.monotonic()) + CONTROLS_S
    same, until_cpu = _trial(spec), time.process_time() + CONTROLS_S
    if failed.signs[0] in same.signs or not of_base.issuperset(same.signs):
        return "base", same
    reseeded = (replace(spec, seed=spec.seed + number) for number in range(1, CONTROLS + 1))
    drawn = (on_base(_run(space, inquiry.seed + number)) for number in range(CONTROLS_PER_RUN * runs))
    for control in map(_trial, chain(reseeded, drawn)):
        if failed.signs[0] in control.signs:
            return "base", control
        if time.monotonic() > until or time.process_time() > until_cpu:
            break
    alone = _trial(on_new(failed.spec))
    alone.signs = [sign for sign in alone.signs if sign not in of_base]
    return ("new", alone) if alone.signs else ("mixed", failed)


def _trials(specs: Iterator[RunSpec], jobs: int) -> Generator[Trial, None, None]:
    """Execute runs, in worker processes if there are several ``jobs``."""
    if jobs == 1:
        with seldom_collecting():
            yield from map(_trial, specs)
        return

    def batch() -> Batch | None:
        some = list(islice(specs, BATCH))
        return (
            Batch(f"upgrades from seed {some[0].seed}", partial(_executed, some), some[0]) if some else None
        )

    with LocalPool(jobs) as pool:
        for job, made in results(pool, batch):
            if isinstance(made, Failure):
                raise HarnessError(f"{job.name}: {made.message}")
            yield from made


def _executed(specs: Iterable[RunSpec]) -> list[Trial]:
    """Execute runs up to the first that cannot be completed, because the others may hang too."""
    trials = []
    with seldom_collecting():
        for spec in specs:
            trials.append(_trial(spec))
            if trials[-1].error:
                break
    return trials


def _trial(spec: RunSpec) -> Trial:
    """Execute a run without files."""
    probes.recent.clear()
    try:
        with within(LIMITS):
            planned = make_plan(spec)
            recording = Recording(planned, None)
            recording.make(None)
            checked = recording.results()
    except (Exception, SpentError) as e:  # noqa: BLE001  like a failure, an error may belong to one version or to the mix
        return Trial(spec, [ERROR], error=one_line(str(e)))
    nothing = Result("unknown", Compatibility.name)
    compatibility = next((one for one in checked if one.checker == Compatibility.name), nothing)
    covered = compatibility.coverage
    reads = planned.workload.reads
    only_reads = reads.issuperset(planned.workload.requests)
    has_written = any(op.type == "ok" and (only_reads or op.f not in reads) for op in recording.history)
    doubts = {one.checker for one in checked if one.verdict == "unknown"} & set(planned.checkers)
    return Trial(
        spec,
        signs(checked),
        compatibility.anomalies,
        [f"{kind}:{tag}" for kind in (MESSAGE, RECORD) for tag in covered.get(f"{kind}s", ())],
        # A run this short need not have had a success for every kind of request.
        is_checked=bool(covered.get("changes"))
        and has_written
        and doubts <= {"stats"}
        and not signs(checked),
        executed=frozenset(probes.recent),
    )
