"""Finds in simulation a schedule that shows a planted bug, and does not depend on a lucky moment.

Seeds are tried until clients see the bug, and faults are left out as long as that stays so. The rest must also show
it with other seeds' workloads, time-outs and latencies. The schedule names no nodes where it meant a leader or a
majority, so these are found anew in every replay.
"""

from __future__ import annotations

import tempfile
from collections.abc import Iterable
from pathlib import Path

import msgspec

from harness.planning.spec import RunSpec
from harness.running.run import Outcome, execute
from harness.shrinking.delta_debugging import fewer_faults
from nemeses.schedule import Schedule

BUGS = {"short-read-quorum": ["partition:majority"]}
"""bug -> the families of faults with which simulation searches for it"""
SEEDS = 50
OTHERS = range(1_000, 1_010)
"""other seeds with which a schedule is tried that has shown the bug with its own"""
STURDY = 9
"""how many of them must show it"""
AFTER_MS = 1_500
"""how long a run goes on after the last fault has been healed"""


def spec_of(bug: str) -> RunSpec:
    """Return a run in which a deposed leader lingers, and its clients do not spend that time waiting for writes."""
    return RunSpec(
        bug=bug,
        nemesis=BUGS[bug],
        nodes=5,
        interval=2,
        time_limit=8,
        rate=100,
        op_timeout=0.1,
        options={"config": {"election_ms_max": 1000}},
    )


def seen_by_clients(outcome: Outcome) -> bool:
    return any(r.checker == "linearizability" and r.verdict == "invalid" for r in outcome.results)


def simulated(spec: RunSpec, schedule: Schedule | None = None) -> tuple[bool, Schedule]:
    """Run a simulation. Returns whether clients see the bug, and the schedule."""
    with tempfile.TemporaryDirectory() as scratch:
        outcome = execute(spec, Path(scratch), schedule=schedule, report=False)
        return seen_by_clients(outcome), Schedule.load(Path(scratch) / "schedule.yaml")


def found(bug: str) -> tuple[RunSpec, Schedule]:
    """Return a run that shows the bug, with as little of its schedule as is needed."""
    for seed in range(1, SEEDS + 1):
        spec = msgspec.structs.replace(spec_of(bug), seed=seed)
        seen, schedule = simulated(spec)
        if not seen:
            continue
        bare = msgspec.structs.replace(spec, nemesis=[])
        small = Schedule(
            faults=fewer_faults(msgspec.structs.replace(bare, faults=schedule.faults), first_failing).faults
        )
        end_ms = max(fault.end_ms for fault in small.faults)
        short = msgspec.structs.replace(bare, time_limit=(end_ms + AFTER_MS) / 1000)
        others = sum(fails(msgspec.structs.replace(short, seed=other), small) for other in OTHERS)
        if others >= STURDY:
            return short, small
    raise AssertionError(f"{bug}: no schedule that shows it again and again, with {SEEDS} seeds")


def first_failing(specs: Iterable[RunSpec]) -> RunSpec | None:
    return next((spec for spec in specs if simulated(spec)[0]), None)


def fails(spec: RunSpec, schedule: Schedule) -> bool:
    return simulated(spec, schedule)[0]
