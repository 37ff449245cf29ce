"""Generates a short run from a seed: a small cluster with tiny limits, a dozen or two requests, and a few faults.

All times are multiples of the system's recovery time. The faults are part of the specification, as data.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from copy import copy
from functools import cache, partial
from typing import Any

from msgspec.structs import replace

from harness.hunting.recipes.long_runs import client_timeout_s
from harness.hunting.recipes.recipe import Draft, Recipe, generate
from harness.hunting.search_space.space import SearchSpace
from harness.planning.node_settings import random_node_settings
from harness.planning.promises import is_weak
from harness.planning.random_settings import tuned_config
from harness.planning.random_streams import Stream, Streams
from harness.planning.run_options import MALFORMED, SEED_MAX, UNUSUAL_DATA, VALUE_BYTES
from harness.planning.spec import MS, RunSpec
from harness.planning.subject import MEMBERSHIP
from harness.planning.system_registry import upgraded_from
from harness.planning.system_under_test import SystemUnderTest
from harness.planning.upgrades import is_upgrade
from nemeses import registry as nemeses
from nemeses.aiming import without_leader
from nemeses.draws import weighted
from nemeses.family import MESSAGES, TIMELY_MESSAGES, Shape, Slot
from nemeses.fault import Fault
from nemeses.permanent import permanent_faults, successive_deaths
from nemeses.types import request, step
from nemeses.types.clock import within_drift
from nemeses.types.disk import LOST_SNAPSHOTS
from nodes.description import Draws, no_tuning
from nodes.type_hints import alternatives
from workloads import registry as workloads

NODES_MIN, NODES_MAX = 3, 10
TRIPS_US = (2_000, 10_000, 20_000)
SYNCS_US = ((200, 1_500), (2_000, 10_000), (5_000, 30_000))
"""mean link latencies and ranges of sync times. They put most recovery times between 0.1 and 3 s"""
LENGTHS = ((2, 12), (3, 5), (5, 1))
"""pairs: the length of the main phase in recovery times, and its weight"""
OPERATIONS = ((18, 4), (30, 4), (72, 1))
"""pairs: the number of requests times the number of nodes, as a request costs more in a larger cluster; its weight"""
OPERATIONS_CONCURRENT = (*OPERATIONS, (200, 1))
"""the same if nodes accept conflicting updates, whose histories differ in many more ways than one log does"""
LASTING = ((0, 1), (1, 8), (2, 6), (3, 2), (5, 1))
"""pairs: the number of faults that last a while, such as partitions and crashes, and its weight"""
TRAPS = ((0, 4), (1, 2), (3, 2))
"""the same for faults at single steps. Many wait for a step that never comes"""
FAMILIES = {
    "byzantine": 8,
    "partition": 5,
    "kill": 3,
    "power-loss": 3,
    "link": 3,
    "resource": 1,
}
"""weights of the families of lasting faults; any other has 2"""
TWO_BYZANTINE_PPM = 40_000
"""the share of the runs whose cluster tolerates two Byzantine nodes, if any does. Each costs several usual runs"""
PER_NODE_PPM = 150_000
"""the share of the runs in which nodes have different settings, if the protocol allows that"""
UNUSUAL_PPM, RARE_PPM, RARE_REQUESTS = 400_000, 200_000, 16
"""the share of the runs with unusual data, if the protocol takes it, and of those that end with rare requests"""
PIECES_MAX, PIECE_BYTES_MAX = 4, 1 << 15
"""the most pieces into which small limits may cut a large value, unless each has this size"""
SPARES = 2
CHANGING_PPM = 330_000
"""the share of the runs in which members change, if they can"""
LAGGING_PPM, OPERATIONS_LAGGING = 200_000, 40
"""the share of runs in which a node falls far behind (doubled if members change), and their least ``OPERATIONS``"""
LOST_DISK, LOST_DISK_PPM = "disk:lost", 120_000
"""the share of the runs in which a node loses its disk late in the run, if the system tolerates that"""
LOST_SNAPSHOTS_PPM, SNAPSHOT_ENTRIES_MAX, OPERATIONS_SNAPSHOTS = 400_000, 4, 90
"""Of the runs with a snapshot after at most this many entries: the share in which a node loses its snapshots, if the
system tolerates that, and their least value of ``OPERATIONS``.
"""
DENSE_ONLY = ("step:isolate", "step:pause", "request:read-back", "request:after-restart", "request:cut-off")
"""variants that pay only if they fire many times (dense_runs.py)"""
FLOODS = 10
"""the floods of writes that give a deposed leader a long uncommitted tail"""
LONG_TAIL = ("step:isolate", "request:cut-off", "request:new-leader")
LEAVE = "kill:leave"
SLOW_DISK, SLOW_DISK_PPM = "disk:slow", 250_000
"""the share of the runs with slow syncs throughout, if the system's timeouts cannot be tuned to slow disks"""
UNRELIABLE_PPM = 250_000
"""the share of the runs in which every message may be lost, late or duplicated"""
DELAY_US_MAX = 1_000_000
"""the longest delay of a reordered message or a slow sync"""
PERMANENT_PPM = 300_000
REPLACED_PPM = 40_000
"""the share of the runs in which members die in turn, if the system replaces them. They take far longer"""
DEATHS_MAX = 4
"""the most members that die in turn"""
SLOWER = (4, 8)
"""how many times slower than the timeouts assume the network may be, if the protocol's timeouts grow"""
SESSION_S_MIN = 600
"""clients retry only if sessions last at least this long"""
KEY_OPTIONS = ("keys", "key_count")
"""workload options that count keys"""


def short_run(space: SearchSpace, seed: int) -> RunSpec:
    """Generate a short run that depends on ``seed`` alone, and not on earlier runs."""
    return generate(FRESH_RECIPES, Draft(space, Streams(seed), usual_short_run)).spec


def usual_short_run(space: SearchSpace, streams: Streams) -> RunSpec:
    """Generate a run with a few random faults of any type. The user's options keep their values."""
    draws, system = streams.stream("short"), space.system
    changing = MEMBERSHIP in space.faults and draws.chance(CHANGING_PPM)
    lagging = draws.chance(LAGGING_PPM << changing)
    nodes = cluster_size(draws, space, changing=changing)
    dying = replaces(space) and not changing and draws.chance(REPLACED_PPM)
    if dying and "nodes" not in space.stated:
        nodes += draws.below(3)
    spares = 0 if not changing else SPARES if nodes < NODES_MIN or not draws.below(4) else 1
    spec = replace(space.base, seed=streams.seed, nodes=nodes, workload=_workload(draws, space))
    options, recovery_s, answer_s = short_settings(draws, spec, system, retries=draws.below(2) > 0)
    recovery_ms = max(1, round(recovery_s * 1000))
    limit_ms = recovery_ms * weighted(draws, LENGTHS)
    faults = ShortSchedule(draws, space, options["config"], spec.member_names(), recovery_ms, limit_ms).drawn(
        spares=spares, lagging=lagging
    )
    if dying and (died := deaths(space, replace(spec, options=options), draws, limit_ms >> draws.below(2))):
        faults = sorted([*(f for f in faults if not f.permanent), *died], key=lambda fault: fault.start_ms)
        limit_ms = max(limit_ms, died[-1].stop_ms + recovery_ms)
    least = (
        OPERATIONS_SNAPSHOTS
        if any(f.shape == LOST_SNAPSHOTS for f in faults)
        else OPERATIONS_LAGGING * (lagging + 2 * dying)
    )
    counts = OPERATIONS_CONCURRENT if is_weak(system) else OPERATIONS
    operations = _parts(spec.workload) * max(weighted(draws, counts), least) / max(NODES_MIN, nodes)
    return replace(
        spec,
        faults=faults,
        spares=spares or None,
        recovery_s=recovery_ms / 1000,
        time_limit=limit_ms / 1000,
        quiet=0.0,
        rate=round(operations * 1000 / limit_ms, 3),
        concurrency=draws.choice(("1n", "2n")),
        op_timeout=round(max(answer_s, draws.choice((0.5, 1.0)) * recovery_s), 3),
        options=options,
    )


def _parts(name: str) -> int:
    """Count the workloads that one combines. Their checkers see only their own part, so each needs its requests."""
    return len(workloads.get(name).parts) or 1


def replaces(space: SearchSpace) -> bool:
    """Return whether the hunt may kill more nodes for good than may fail at once."""
    return space.system.replacement_s is not None and not space.system.groups and "kill" in space.faults


def deaths(space: SearchSpace, spec: RunSpec, draws: Stream, calm_ms: int) -> list[Fault]:
    """Draw more permanent kills than the system tolerates at once, after ``calm_ms``; none if it has no spares."""
    system, config = space.system, spec.options.get("config", {})
    assert system.replacement_s is not None
    most = min(
        DEATHS_MAX, system.may_replace(spec.nodes, config) + system.may_fail(spec.nodes), spec.nodes - 2
    )
    if most <= system.may_fail(spec.nodes):
        return []
    count = max(draws.between(system.may_fail(spec.nodes) + 1, most) for _ in range(2))
    replacement_ms = math.ceil(1000 * system.replacement_s(spec.nodes, config))
    # A new cluster may still be adding its members.
    return successive_deaths(draws, count, calm_ms + replacement_ms // 4, replacement_ms, system.has_leader)


def _may_have_long_tail(draft: Draft) -> bool:
    system, spec = draft.space.system, draft.usual
    return (
        system.has_leader
        and not spec.spares
        and spec.nodes >= NODES_MIN
        and all(map(draft.space.has, LONG_TAIL))
        and system.snapshot_entries is not None
        and system.snapshot_entries(spec.options["config"]) <= SNAPSHOT_ENTRIES_MAX
    )


def _with_long_tail(draft: Draft, draws: Stream) -> RunSpec:
    """Return the run in which a deposed leader's log is longer than the snapshot that it gets, before it restarts.

    The leader is cut off and flooded with writes, while the others commit just enough for a snapshot.
    """
    space, spec = draft.space, draft.usual
    recovery_ms = spec.short_ns // MS
    cut_ms, down_ms = recovery_ms, draws.between(recovery_ms, 3 * recovery_ms // 2)
    crash_ms = cut_ms + down_ms + draws.between(recovery_ms // 2, recovery_ms)
    limit_ms = crash_ms + recovery_ms // 2 + 1
    throughout = Fault(start_ms=0, stop_ms=limit_ms, family="request", shape="cut-off", target="all")
    parameters: dict[str, int | str] = {"message": step.ANY, "nth": 1, "down_ms": down_ms}
    cut = replace(
        throughout, start_ms=cut_ms, family="step", shape="isolate", target="leader", parameters=parameters
    )
    crashes = [
        Fault(start_ms=crash_ms, stop_ms=crash_ms + 1, family=family, shape=whom, target=whom)
        for family in draws.shuffle([name for name in ("kill", "power-loss") if name in space.faults])[:1]
        for whom in [draws.choice(("followers", "all"))]
    ]
    faults = [*[throughout] * FLOODS, replace(throughout, shape="new-leader"), cut, *crashes]
    rate = round(draws.between(60, 90) * 1000 / limit_ms, 3)
    # Retries would repeat the flood at the new leader, and make its log just as long.
    options = {**spec.options, "retries": space.base.options.get("retries", False)}
    return replace(
        spec, faults=faults, time_limit=limit_ms / 1000, rate=rate, concurrency="20n", options=options
    )


FRESH_RECIPES = (
    Recipe("long-tail", _with_long_tail, 100_000, _may_have_long_tail, stream="short"),
    Recipe("fresh", lambda draft, _: draft.usual),
)


def cluster_size(draws: Stream, space: SearchSpace, *, changing: bool = False) -> int:
    """Choose a cluster size, unless it is fixed: usually the smallest that tolerates a fault."""
    if "nodes" in space.stated or space.base.groups:
        return space.base.nodes
    system = space.system
    least = max(NODES_MIN, system.nodes_min)
    fewest = next((n for n in range(least, NODES_MAX) if system.may_fail(n)), least)
    # A cluster whose members change also passes through the smallest sizes, where each member matters most.
    sizes = [(fewest, 2), (1, 1), (2, 1)] if changing else [(fewest, 20), (fewest + 1, 1), (fewest + 2, 1)]
    size = weighted(draws, sizes)
    aside = Streams(copy(draws).bits()).stream("size")  # leaves the seed's other choices as they are
    if not changing and aside.chance(TWO_BYZANTINE_PPM):
        return next((n for n in range(size, NODES_MAX) if system.may_lie(n) > 1), size)
    return size


def _workload(draws: Stream, space: SearchSpace) -> str:
    """Choose a workload that changes something; the first, most basic one more often."""
    names = writing_workloads(space)
    return draws.choice(names) if draws.below(3) else names[0]


def writing_workloads(space: SearchSpace) -> list[str]:
    return [name for name in space.workloads if _writes(name)] or space.workloads


@cache
def _writes(name: str) -> bool:
    workload = workloads.get(name)
    return not workload.reads.issuperset(workload.requests)


def short_settings(
    draws: Stream, spec: RunSpec, system: SystemUnderTest, *, retries: bool, small: bool = True
) -> tuple[dict[str, Any], float, float]:
    """Choose the run's options. Return them with the recovery time and the least time that a client must wait."""
    options: dict[str, Any] = {
        "short": True,
        "retries": retries,
        "burst": weighted(draws, ((1, 3), (2, 1), (4, 2))),
        "wake": draws.choice(("in-order", "timers-first")),
    }
    trip_us, sync_us, slower = 1_000, 1_500, 1
    # Timeouts that cannot be tuned get the simulator's default network and disks, which are fast.
    if system.tuned is not no_tuning:
        mean_us, (low_us, sync_us) = draws.choice(TRIPS_US), draws.choice(SYNCS_US)
        trip_us = 2 * mean_us
        slower = draws.choice(SLOWER) if system.timeouts_grow and not draws.below(6) else 1
        options["latency"] = {"mean_us": mean_us * slower, "min_us": mean_us * slower // draws.choice((1, 4))}
        options["disk"] = {"min_us": low_us, "max_us": sync_us, "slow_ppm": 0}
    if not draws.below(3):
        options["batch_us"] = trip_us // 8
    if not draws.below(16):
        options["malformed"] = 12
    options |= _unusual_data(spec, system)
    if size := VALUE_BYTES.of(spec):
        system = replace(system, small=partial(_small_for_size, system, size))
    config = tuned_config(spec, system, draws, trip_us, sync_us, small=small)
    aside = Streams(spec.seed).stream("node settings")
    if system.per_node and small and spec.upgrade_from is None and aside.chance(PER_NODE_PPM):
        choose = partial(tuned_config, spec, system, aside, trip_us, sync_us, small=True)
        options["node_config"] = random_node_settings(spec, system.as_protocol, config, choose)
    # Linearizability holds if it holds for each key. Weaker or sharded systems can go wrong between keys.
    count = draws.between(1, 3) if is_weak(system) or system.groups else 1
    keys = {o.name: count for o in workloads.get(spec.workload).options if o.name in KEY_OPTIONS}
    options["retries"] &= keeps_sessions(system, config)
    options |= {**spec.options, "config": config, "workload": keys | spec.options.get("workload", {})}
    usual_s = system.recovery_s(config) if system.recovery_s is not None else 0.0
    # A client that retries gives each attempt a quarter of its timeout, and a request may be forwarded.
    answer_s = (14 if options["retries"] else 8) * (trip_us * slower + sync_us) / 1e6
    recovery_s = max(usual_s, spec.recovery_s or 0.0) * slower or 1.0
    if system.timeouts_grow:
        # Each faulty proposer in a row costs a longer round, as a slower network does, and more clients wait.
        faulty = max(1, system.may_lie(spec.nodes))
        answer_s = max(answer_s, client_timeout_s(recovery_s / slower * faulty**2, slower))
    return options, recovery_s, answer_s


def is_declared(spec: RunSpec, system: SystemUnderTest, field: str) -> bool:
    """Return whether the protocol sets a field of ``System``, and the earlier version of an upgrade sets it alike."""
    value = getattr(system, field)
    return value not in (None, False) and value == getattr(upgraded_from(spec) or system, field)


def _unusual_data(spec: RunSpec, system: SystemUnderTest) -> dict[str, int]:
    """Choose the options for unusual data. They leave the seed's other choices as they are."""
    draws = Streams(spec.seed).stream("unusual data")
    if not is_declared(spec, system, "any_data") or not draws.chance(UNUSUAL_PPM):
        return {}
    options = {UNUSUAL_DATA.name: draws.between(1, SEED_MAX)}
    return options | {MALFORMED.name: RARE_REQUESTS} if draws.chance(RARE_PPM) else options


def _small_for_size(
    system: SystemUnderTest, size: int, draws: Draws, config: Mapping[str, Any]
) -> dict[str, Any]:
    """Choose small limits, but none in bytes that would take hundreds of messages for a value of ``size``."""
    limits = system.small(draws, config)
    sizes = (name for name in limits if type(limits[name]) is int and ("bytes" in name or "chars" in name))
    return limits | {name: max(limits[name], min(size // PIECES_MAX, PIECE_BYTES_MAX)) for name in sizes}


def keeps_sessions(system: SystemUnderTest, config: dict[str, Any]) -> bool:
    """Return whether sessions outlast a short run by far, so that its clients may retry at any time."""
    return system.session_s is None or system.session_s(config) >= SESSION_S_MIN


def span_ms(draws: Stream, recovery_ms: int) -> int:
    """Draw a duration between a 32nd of the recovery time and twice that time, the longer ones more often."""
    longest = 2 * recovery_ms >> weighted(draws, ((0, 3), (1, 4), (2, 2), (3, 1), (5, 1)))
    return max(1, draws.between(longest // 2, longest))


def unreliable(draws: Stream, start_ms: int, stop_ms: int, recovery_ms: int) -> Fault:
    """Draw a fault of all links that tosses a coin for each message: it is delivered, lost, late or duplicated."""
    parameters: dict[str, int | str] = {
        "delay_us": 0,
        "jitter_us": 0,
        "loss_ppm": draws.choice((0, 100_000, 300_000)),
        "duplicate_ppm": draws.choice((0, 300_000, 700_000)),
        "reorder_ppm": draws.choice((200_000, 500_000)),
        "reorder_us_max": min(DELAY_US_MAX, span_ms(draws, recovery_ms) * 250),
    }
    return Fault(
        start_ms=start_ms, stop_ms=stop_ms, family="link", shape="mixed", target="all", parameters=parameters
    )


@cache
def message_types(messages: Any) -> tuple[str, ...]:
    """Return the tags of a protocol's messages."""
    configs = (getattr(kind, "__struct_config__", None) for kind in alternatives(messages))
    return tuple(str(config.tag) for config in configs if config is not None and config.tag is not None)


class ShortSchedule:
    """A builder of one short run's faults."""

    def __init__(
        self,
        draws: Stream,
        space: SearchSpace,
        config: dict[str, Any],
        names: tuple[str, ...],
        recovery_ms: int,
        limit_ms: int,
    ) -> None:
        self._draws = draws
        self._space = space
        self._system = system = space.system
        self._config = config
        self._nodes, nodes = names, len(names)
        self._recovery_ms = recovery_ms
        self._limit_ms = limit_ms
        self._shapes = _shapes(tuple(name for names in space.faults.values() for name in names), nodes)
        self._loses_disks = space.has(LOST_DISK) and nodes >= NODES_MIN
        self._loses_snapshots = (
            f"disk:{LOST_SNAPSHOTS}" in system.tolerates
            and "disk" in self._shapes
            and nodes >= NODES_MIN
            and system.snapshot_entries is not None
            and system.snapshot_entries(config) <= SNAPSHOT_ENTRIES_MAX
        )
        self._leaves = space.has(LEAVE)
        self._slows_disks = space.has(SLOW_DISK) and system.tuned is no_tuning
        self._liars = tuple(sorted(draws.shuffle(self._nodes)[: system.may_lie(nodes)]))

    def drawn(self, *, spares: int, lagging: bool) -> list[Fault]:
        first = [*(self._change(spares) if spares else ()), *(self._absence() if lagging else ())]
        if "link" in self._shapes and self._draws.chance(UNRELIABLE_PPM):
            first.append(unreliable(self._draws, 0, self._limit_ms, self._recovery_ms))
        if self._loses_disks and self._draws.chance(LOST_DISK_PPM):
            first += self._lost_disk()
        faults = [
            *first,
            *self.lasting(0 if first and self._draws.below(2) else weighted(self._draws, LASTING)),
        ]
        if self._slows_disks and self._draws.chance(SLOW_DISK_PPM):
            faults = [self._slow_disks(), *(fault for fault in faults if fault.family != "disk")]
        # If the members change, the damaged node may come to hold the only copy of the data.
        if self._loses_snapshots and not spares and self._draws.chance(LOST_SNAPSHOTS_PPM):
            faults = [*(fault for fault in faults if fault.family != "disk"), *self._lost_snapshots()]
        faults += [*self._traps(), *self._requests()]
        # With a change of the members and a lost disk, a permanent fault could take the last copy of the data.
        risky = spares and any(f"{fault.family}:{fault.shape}" == LOST_DISK for fault in faults)
        if not risky and not any(fault.permanent for fault in faults):
            faults += self._permanent(faults)
        return sorted(faults, key=lambda fault: fault.start_ms)

    def _span(self) -> int:
        return span_ms(self._draws, self._recovery_ms)

    def _change(self, spares: int) -> list[Fault]:
        """Draw a change of the members, once there can be a leader. It is undone soon, which is a second change."""
        draws = self._draws
        start = draws.between(self._recovery_ms // 2, self._recovery_ms)
        shape = weighted(draws, self._shapes[MEMBERSHIP])
        [fault] = shape.series(MEMBERSHIP, shape, Slot(start, self._span() // 4 + 1, self._nodes, draws))
        if draws.below(3):
            return [fault]
        # Any set of nodes may become the cluster.
        everybody = [f"n{i}" for i in range(len(self._nodes) + spares)]
        wanted = draws.shuffle(everybody)[: draws.between(1, len(self._nodes) + 1)]
        return [replace(fault, shape="explicit", target=tuple(sorted(wanted)))]

    def _absence(self) -> list[Fault]:
        """Draw a fault that makes one node miss most requests, so that it may need a snapshot afterwards."""
        draws = self._draws
        families = [name for name in ("kill", "partition") if name in self._shapes]
        start, target = draws.below(self._limit_ms // 3 + 1), (draws.choice(self._nodes),)
        if not draws.below(3):
            start = 0  # it also misses what a new cluster settles first, such as its protocol version
        # It returns within the main phase, while Byzantine nodes still lie.
        stop = self._limit_ms - self._recovery_ms // 2
        stop = max(stop, start + 1)
        faults = [
            Fault(start_ms=start, stop_ms=stop, family=family, shape="explicit", target=target)
            for family in draws.shuffle(families)[:1]
        ]
        # A node that leaves as a partition heals has the most to hand off.
        if self._leaves and faults and faults[0].family == "partition" and draws.below(2):
            leave = Fault(
                start_ms=stop - 1, stop_ms=self._limit_ms, family="kill", shape="leave", target=target
            )
            faults.append(leave)
        return faults

    def _lost_disk(self) -> list[Fault]:
        """Draw the loss of one disk. The node restarts empty at the end, when the others may have compacted."""
        family, shape = nemeses.parse(LOST_DISK)
        assert shape is not None
        start = self._draws.between(self._limit_ms // 2, self._limit_ms - 1)
        return list(
            shape.series(family.name, shape, Slot(start, self._limit_ms - start, self._nodes, self._draws))
        )

    def _lost_snapshots(self) -> list[Fault]:
        """Draw a restart without snapshots, late enough for the log to depend on them.

        The node is often cut off just before, so that its log differs from the others'. Another node often dies then,
        so that the cluster needs the damaged one.
        """
        draws, limit_ms = self._draws, self._limit_ms
        start = draws.between(limit_ms * 2 // 3, limit_ms - 1)
        target = draws.choice(("leader", "leader", "one"))
        lost = Fault(start_ms=start, stop_ms=start + 1, family="disk", shape=LOST_SNAPSHOTS, target=target)
        before = replace(lost, start_ms=max(0, start - self._recovery_ms // draws.choice((4, 8))))
        faults = [lost]
        if "partition" in self._shapes and target == "leader" and draws.below(3):
            faults.append(replace(before, family="partition", shape="isolated-leader"))
        if "kill" in self._shapes and self._system.may_fail(len(self._nodes)) and draws.below(2):
            faults.append(replace(before, family="kill", shape="one", target="follower", permanent=True))
        return faults

    def _slow_disks(self) -> Fault:
        """Draw syncs that take longer than messages and some timers, on all nodes or on all but one."""
        draws = self._draws
        target = tuple(sorted(draws.shuffle(self._nodes)[draws.below(2) :])) or self._nodes
        family, _, shape = SLOW_DISK.partition(":")
        parameters: dict[str, int | str] = {"delay_us": min(DELAY_US_MAX, self._span() * 1000 // 8)}
        return Fault(
            start_ms=0,
            stop_ms=self._limit_ms,
            family=family,
            shape=shape,
            target=target,
            parameters=parameters,
        )

    def lasting(self, count: int) -> Iterator[Fault]:
        """Draw faults that last a while. Each begins with, during or just after the one before."""
        draws = self._draws
        names = [
            name
            for name in self._shapes
            if name not in (*nemeses.SIMULATED, MEMBERSHIP) and (self._liars or not nemeses.get(name).liars)
        ]
        weights = [(name, FAMILIES.get(name, 2)) for name in names]
        start = draws.below(self._limit_ms // 2)
        free: dict[str, int] = {}
        """family -> when its last fault ends"""
        for _ in range(count if names else 0):
            family = nemeses.get(weighted(draws, weights))
            shape = weighted(draws, self._shapes[family.name])
            # Faults of links add up. Those of other families would undo one another if they overlapped.
            begin = (
                start
                if {MESSAGES, TIMELY_MESSAGES} & {*family.takes}
                else max(start, free.get(family.name, 0))
            )
            length = min(self._span(), self._limit_ms - begin)
            if length < 1:
                continue
            if family.liars and family.name not in free and draws.below(2):
                # Lies need several rounds to do harm, or another fault at the same time.
                yield from shape.series(family.name, shape, Slot(0, self._limit_ms, self._liars, draws))
                free[family.name] = self._limit_ms
                continue
            nodes = self._liars if family.liars else self._nodes
            series = shape.series(family.name, shape, Slot(begin, length, nodes, draws, self._recovery_ms))
            if not self._system.has_leader:
                series = [without_leader(family, fault, len(nodes)) for fault in series]
            if self._system.drift_ppm is not None:
                series = within_drift(series, self._system.drift_ppm(self._config))
            yield from (fault for fault in series if fault.start_ms < self._limit_ms)
            free[family.name] = 1 + max((fault.end_ms for fault in series), default=begin)
            soon = begin + length + draws.below(1 + self._recovery_ms // 8)
            start = draws.choice((begin, draws.between(begin, begin + length), soon))
            if start >= self._limit_ms:
                start = draws.below(self._limit_ms)

    def _permanent(self, others: list[Fault]) -> list[Fault]:
        """In a share of the runs, draw faults that never heal, on no more nodes than may fail."""
        draws, system, nodes = self._draws, self._system, self._nodes
        lying = any(nemeses.get(fault.family).liars for fault in others)
        most = min(system.may_fail(len(nodes)) - (len(self._liars) if lying else 0), len(nodes) - 2)
        led = system.has_leader and not system.groups
        if system.groups:
            nodes = tuple(n for group in system.groups for n in draws.shuffle(group.nodes)[: group.may_fail])
        if lying and most < 1:  # the Byzantine nodes are faulty already, so they may also stop for good
            nodes, most, led = self._liars, len(self._liars), False
        if most < 1 or not system.full_mesh(self._config) or not draws.chance(PERMANENT_PPM):
            return []
        if not self._space.starts_tolerant(len(self._nodes), self._config):
            return []
        faults = permanent_faults(
            draws, nodes, draws.between(1, most), self._limit_ms, led, half_connected=system.half_connected
        )
        # Half of them begin just as another fault ends, so that the nodes which it hit are needed at once.
        ends = [
            f.stop_ms - 1 for f in others if f.family not in nemeses.SIMULATED and f.stop_ms <= self._limit_ms
        ]
        return [
            replace(fault, start_ms=draws.choice(ends))
            if fault.start_ms and ends and draws.below(2)
            else fault
            for fault in faults
        ]

    def _traps(self) -> Iterator[Fault]:
        """Draw faults at single steps. Every type of message is as likely as any other, however rarely it is sent."""
        draws, shapes = self._draws, self._shapes.get(step.FAMILY.name)
        kinds = (*message_types(self._system.as_protocol.messages), step.ANY, step.ANY)
        for _ in range(weighted(draws, TRAPS) if shapes else 0):
            assert shapes is not None
            shape = weighted(draws, shapes)
            start = draws.below(self._limit_ms) if shape.name == step.SHUTDOWN or draws.below(2) else 0
            length = self._limit_ms - start
            length = min(length, self._span()) if shape.name == step.SHUTDOWN else length
            [fault] = shape.series(step.FAMILY.name, shape, Slot(start, length, self._nodes, draws))
            replies = (step.REPLY, step.REPLY) if shape.name == step.CRASH_ON_SEND else ()
            scaled: dict[str, int | str] = {
                "message": draws.choice((*kinds, *replies)),
                "delay_ms": self._span() >> draws.below(3),
                "down_ms": self._span() >> draws.below(4),
            }
            yield replace(
                fault, parameters={name: scaled.get(name, v) for name, v in fault.parameters.items()}
            )

    def _requests(self) -> Iterator[Fault]:
        draws = self._draws
        for shape, _ in self._shapes.get(request.FAMILY.name, ()):
            if shape.name == request.RETRY and not keeps_sessions(self._system, self._config):
                continue
            once = shape.name == request.HAND_OVER
            if draws.chance(150_000 if once else 500_000):
                start = draws.below(self._limit_ms) if once else 0
                length = min(self._limit_ms - start, self._recovery_ms) if once else self._limit_ms
                yield from shape.series(request.FAMILY.name, shape, Slot(start, length, self._nodes, draws))


@cache
def _shapes(names: tuple[str, ...], nodes: int) -> dict[str, list[tuple[Shape, int]]]:
    """Group the fault variants that fit a cluster of this size by family, with their weights."""
    found: dict[str, list[tuple[Shape, int]]] = {}
    for name in names:
        family, shape = nemeses.parse(name)
        if shape is not None and shape.nodes_min <= nodes and name not in DENSE_ONLY and not is_upgrade(name):
            found.setdefault(family.name, []).append((shape, shape.likelihood(nodes)))
    return found
