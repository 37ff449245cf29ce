"""Generates the runs of a hunt that sweep over crash points (harness/running/faults/point_sweep.py)."""

from __future__ import annotations

from collections import Counter
from pathlib import Path

from msgspec.structs import replace

from harness.campaigns.results.hunt_coverage import CrashPoints
from harness.hunting.recipes.long_runs import DEQUEUES_ONE_IN, enqueuing
from harness.hunting.recipes.real import growth
from harness.hunting.search_space import load
from harness.hunting.search_space.space import LIVE_NODES, SearchSpace
from harness.hunting.search_space.workload_ranking import durable, favored, isolating
from harness.planning.plan import looked_up
from harness.planning.random_settings import varied
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.running.faults.crash_point_counts import PointTally, tally_file
from nemeses import crash_points
from nemeses.crash_points import PointPort
from workloads import drivers

KILLS, POWER_LOSSES = crash_points.SWEEPS
_, HOLDS = crash_points.HOLDS
SWEEP, HOLD_SWEEP = "sweep", "holds"
"""the recipes of the two kinds of sweep"""
HOLDS_S = 25.0
"""the length of a sweep of holds"""
ONE_IN = 3
"""one in this many sweeps cuts the power"""
LARGE_TURNS, LARGE_CYCLE = (1, 4), 7
"""These sweeps of each cycle have large values. The cycle is prime, so they meet every length and kind of crash."""
LARGE_BYTES_MAX = 128 << 20
"""A sweep writes at most this much in large values, because each of its many restarts may read all of it."""
RECOVERIES, TIME_LIMIT_S = 12, (30.0, 120.0)
LAST_S = 15.0
"""the shortest sweep for which the end of a hunt must leave time"""
RATES, CLIENTS = (100, 200), "4n"
"""A held thread matters only if requests are under way, so sweeps send more of them than other runs."""
OP_TIMEOUT_S_MIN = 1.0
"""clients outwait a hold, so that they receive what the other threads acknowledge"""


def sweep_run(space: SearchSpace, seed: int, number: int, *, power: bool) -> RunSpec:
    """Generate the sweep with this ``number``, from 0. ``power``: whether the system starts on a FUSE mount.

    Three sweeps in four, and the first ones, use the workload whose turn it is. Every other one lasts twice
    as long, so that the system also reaches the points of a snapshot or a compaction.

    If the system stores large values, some sweeps write those instead. A record then takes several writes, and a
    crash can fall between them.
    """
    draws = Streams(seed).stream("sweep")
    cuts_power = power and number % ONE_IN == ONE_IN - 1 and POWER_LOSSES in space.faults["step"]
    workload = draws.choice(space.workloads) if _is_drawn(number) else _workload_in_turn(space, number)
    is_large = _is_large(space, number)
    if is_large:
        workload = growth.WORKLOAD
    base = replace(space.base, seed=seed, workload=workload, nemesis=[POWER_LOSSES if cuts_power else KILLS])
    spec = varied(base, space.system, space.stated)
    shortest_s, longest_s = TIME_LIMIT_S
    usual_s = max(shortest_s, round(RECOVERIES * (spec.recovery_s or 0.0)))
    # The random latency is left out, because the harness would have to carry every packet.
    spec = space.unless_stated(
        replace(spec, options=base.options),
        nodes=LIVE_NODES,
        time_limit=min(longest_s, usual_s * (1 + number % 2)),
        op_timeout=max(OP_TIMEOUT_S_MIN, spec.op_timeout),
    )
    if is_large:
        return growth.enlarged(space, spec, LARGE_BYTES_MAX)
    if workload != drivers.NAME:
        spec = space.unless_stated(spec, rate=draws.choice(RATES), concurrency=CLIENTS)
    return spec if number % DEQUEUES_ONE_IN == DEQUEUES_ONE_IN - 1 else enqueuing(spec)


def _is_drawn(number: int) -> bool:
    return number % 4 == 3


def _is_large(space: SearchSpace, number: int) -> bool:
    may_enlarge = space.stores_large_values and not any(name in space.stated for name in growth.SETS)
    return may_enlarge and number % LARGE_CYCLE in LARGE_TURNS


def _workload_in_turn(space: SearchSpace, number: int) -> str:
    """Return the workload whose turn it is in the sweep with this ``number``.

    The ``durable`` workloads alternate with the other named ones, whose requests may reach other points.
    Among workloads with equally many turns, the next is the one with the fewest sweeps of this length.
    """
    best = durable(space)
    others = [name for name in space.workloads if name in space.named_workloads and name not in best]
    groups = [best, others] if others else [best]
    earlier = [one for one in range(number) if not _is_drawn(one) and not _is_large(space, one)]
    turns: Counter[str] = Counter()
    by_length: Counter[tuple[str, int]] = Counter()
    for turn, sweep in enumerate((*earlier, number)):
        ranks = {name: (turns[name], by_length[name, sweep % 2]) for name in groups[turn % len(groups)]}
        chosen = min(ranks, key=ranks.__getitem__)
        turns[chosen] += 1
        by_length[chosen, sweep % 2] += 1
    return chosen


def holds_run(space: SearchSpace, seed: int, number: int) -> RunSpec:
    """Generate the sweep of holds with this ``number``, from 0. Races need load, so it is like a load run.

    The workloads for lost writes, isolation and stale reads take turns.
    """
    first, *others = favored(space)
    rotation = list(dict.fromkeys((first, *isolating(space.workloads)[:1], *others)))
    spec = load.load_run(space, seed, rotation[number % len(rotation)], HOLDS_S)
    if not load.is_possible(space):
        spec = replace(spec, rate=space.base.rate, concurrency=space.base.concurrency)
    return replace(spec, nemesis=[HOLDS])


def obstacle(space: SearchSpace) -> str:
    """Return why a hunt of a third-party system cannot sweep over crash points, or "" if nothing prevents it."""
    if not space.system.has_own_files or space.nemesis:
        return ""
    planned = looked_up(replace(space.base, workload=space.workloads[0]))
    return planned.environment.support(planned).missing(planned, [PointPort])


def coverage(space: SearchSpace, campaign: Path) -> CrashPoints | None:
    """Return how many points the runs in the folder ``campaign`` have seen and tried; None if they saw none."""
    tally = PointTally(tally_file(campaign, space.base.system))
    tally.refresh()
    seen = tally.seen_count()
    return CrashPoints(seen, len(tally.tried), tally.total) if seen else None
