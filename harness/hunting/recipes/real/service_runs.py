"""Puts several faults into each run of an application's hunt, in an order in which none hides another.

Most of a run's time goes to its start and its checks, which the faults then share. But a restart also revives a
service that an earlier fault has left stuck. So a service never restarts after a fault on one of its servers.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from harness.hunting.search_space.space import SearchSpace
from harness.planning.plan import make_plan
from harness.planning.spec import INTERVAL_S, RunSpec
from harness.planning.upgrades import is_upgrade
from nemeses import durations
from nemeses.aiming import kind_of
from nemeses.family import LIFE
from nemeses.fault import Fault

TURNS_MAX = 4
"""the most faults with different names in one run"""
LAST = frozenset({"vanish", "recreate"})
"""Faults of these types, and long ones, end their run. A client's next reconnection could undo their damage."""
ALONE_MS = 60_000
"""A longer fault gets a run of its own, because its lower rate would weaken the others."""
ONCE = frozenset({"recreate", "restart", "start-order", "second-failure"})
"""the fault types that are too slow to repeat"""
INTERVALS = {"lose-reply": 6, "kill": 4, "vanish": 4, "upgrade": 7}
USUAL_INTERVALS = 3
"""For how many intervals a fault repeats. Some types must hit a request or a job at the right moment."""
CALM_INTERVALS = 1.5
"""the time between faults with different names"""
CALLS_MAX = 600
"""Longer runs get a lower rate, so that an outage leaves no larger backlog than a slow worker can clear."""


class _Turn(NamedTuple):
    """A fault's name, the services that it restarts, and the clients that it may leave stuck."""

    name: str
    restarted: frozenset[str]
    exposed: frozenset[str]
    is_last: bool
    is_alone: bool

    def may_precede(self, later: _Turn) -> bool:
        return not self.is_last and self.exposed.isdisjoint(later.restarted)


class ServiceRun(NamedTuple):
    """A run, and for each fault of its schedule the name from which it was planned."""

    spec: RunSpec
    names: list[str]


def _turn(space: SearchSpace, name: str) -> _Turn:
    untimed, length_ms = durations.split(name)
    family, _ = kind_of(untimed)
    groups = space.base.groups
    ends = untimed.rpartition(":")[2].split("/")
    named = {group for group, nodes in groups.items() if any(end in (group, *nodes) for end in ends)}
    services = frozenset(named or groups)
    return _Turn(
        name,
        restarted=services if LIFE in family.takes else frozenset(),
        exposed=frozenset(client for client, server in space.connections if server in services),
        is_last=length_ms is not None or family.name in LAST,
        is_alone=is_upgrade(name) or (length_ms or 0) > ALONE_MS,
    )


def _insert(turn: _Turn, run: list[_Turn]) -> bool:
    """Add a fault to a run at the latest place where it fits, and return whether there is one."""
    if len(run) >= TURNS_MAX or any(one.is_alone for one in (*run, turn)):
        return False
    for place in reversed(range(len(run) + 1)):
        fits_earlier = all(earlier.may_precede(turn) for earlier in run[:place])
        if fits_earlier and all(map(turn.may_precede, run[place:])):
            run.insert(place, turn)
            return True
    return False


def grouped(space: SearchSpace, names: Iterable[str]) -> list[list[str]]:
    """Divide faults among runs. Each goes into the earliest run that has a place for it."""
    runs: list[list[_Turn]] = []
    for name in names:
        turn = _turn(space, name)
        if not any(_insert(turn, run) for run in runs):
            runs.append([turn])
    return [[turn.name for turn in run] for run in runs]


def _intervals(name: str) -> int:
    return INTERVALS.get(name.partition(":")[0], USUAL_INTERVALS)


def _interval_s(space: SearchSpace, names: Sequence[str]) -> float:
    """Return the usual length of a fault. It follows the recovery time, unless the run would get too long."""
    base = space.base
    interval_s = base.recovery_s or base.interval or INTERVAL_S
    if "time_limit" not in space.stated:
        return interval_s
    return min(interval_s, base.time_limit / sum(_intervals(name) + CALM_INTERVALS for name in names))


def _faults_of(spec: RunSpec, name: str, interval_s: float) -> list[Fault]:
    """Plan the faults of one name as a run with only that name would have them."""
    is_timed = durations.split(name)[1] is not None
    time_limit = interval_s * (1 if is_timed else _intervals(name))  # planning makes room for a duration
    faults = make_plan(replace(spec, nemesis=[name], time_limit=time_limit)).schedule.faults
    return faults[:1] if name.partition(":")[0] in ONCE and not is_timed else faults


def service_run(space: SearchSpace, names: Sequence[str], seed: int) -> ServiceRun:
    """Return a run with these faults, one after another."""
    interval_s = _interval_s(space, names)
    spec = replace(space.base, seed=seed, workload=space.workloads[0], interval=interval_s)
    if not any(map(is_upgrade, names)):  # else the run would test the old version
        spec.upgrade_from = None
    interval_ms = round(1000 * interval_s)
    faults: list[Fault] = []
    origins: list[str] = []
    start_ms = end_ms = interval_ms
    for name in names:
        planned = _faults_of(spec, name, interval_s)
        for fault in planned:
            shift_ms = start_ms - planned[0].start_ms
            faults.append(
                replace(fault, start_ms=fault.start_ms + shift_ms, stop_ms=fault.stop_ms + shift_ms)
            )
            origins.append(name)
            end_ms = max(end_ms, faults[-1].end_ms)
        start_ms = end_ms + round(CALM_INTERVALS * interval_ms)
    needed_s = (end_ms + interval_ms) / 1000
    spec.time_limit = max(needed_s, spec.time_limit) if "time_limit" in space.stated else needed_s
    if "rate" not in space.stated:
        spec.rate = min(spec.rate, round(CALLS_MAX / spec.time_limit, 3))
    return ServiceRun(replace(spec, faults=faults), origins)
