"""Randomizes a run's settings from its seed: network and disk latency, timeouts, batching, cluster size and clients.

Settings given by the user are kept. The chosen values are stored in the specification, so replays reuse them.
"""

from __future__ import annotations

import math
from collections.abc import Container, Sequence
from typing import Any

import msgspec

from harness.errors import UsageError, one_line
from harness.planning.random_streams import Stream, Streams
from harness.planning.spec import RunSpec
from harness.planning.system_registry import with_groups
from harness.planning.system_under_test import SystemUnderTest
from nemeses.aiming import kind_of
from nemeses.draws import weighted
from nemeses.schedule import SUCCESSION, outlasting_ms
from nemeses.types.clock import RATE_PPM_MAX
from nodes.description import Claims, System, no_tuning
from workloads import drivers

NODES = ((3, 10), (5, 5), (4, 5), (6, 1), (7, 2), (8, 1), (9, 1))
"""pairs: a number of members, and the weight with which it is drawn. Small clusters are cheap to simulate, and each
of their members matters to a quorum
"""
NODES_MAX = max(n for n, _ in NODES)
TRIPS_US = ((300, 3), (1_000, 4), (5_000, 3), (20_000, 2), (100_000, 1), (500_000, 1))
"""pairs: a link's mean latency in one direction, and the weight with which it is drawn"""
LIVE = 4
"""Runs on real clusters take real time, so they draw latencies only from the first ``LIVE`` entries of
``TRIPS_US``."""
NODES_LIVE = ((3, 3), (5, 1))
SYNCS_US = (((200, 1_500), 4), ((3_000, 20_000), 3), ((20_000, 100_000), 1))
"""pairs: the shortest and the longest time that a disk needs for a sync, and the weight with which they are drawn"""
STALLS_PPM = 300_000
"""On an erratic disk this share of the syncs stalls for longer than a peer needs to store and acknowledge the same
write. So acknowledgements overtake a member's own sync.
"""
STALL_TRIP_US_MAX = 20_000
"""runs with slower links have no erratic disks: time-outs that fit both would leave no time for faults"""
SYNC_LIVE_US = 30_000
"""how long a sync, or a wait for the processor, may take on a busy real machine"""
RECOVERIES, RECOVERIES_LIVE = 20, 8
"""the main phase lasts this many recovery times of the system, in simulation and on real clusters"""
TIME_LIMIT_S, TIME_LIMIT_LIVE_S = (5.0, 120.0), (10.0, 40.0)
AFTER_HEAL_S = 6.0
"""how long a run with a slow failover continues after its fault"""
PATIENCE_LIVE_S = 3.0
"""Clients of a third-party system wait no longer than this, or a sixth of a slow failover. With a longer timeout, all
of them would soon be waiting for the old leader, and none would reach the new one.
"""
OPERATIONS = ((300, 6), (1_000, 2), (2_000, 1))
"""about how many operations the main phase has, with weights. Most runs are short, because many short simulated runs
find more than a few long ones in the same time
"""
OPERATIONS_LIVE = ((300, 1), (1_000, 1), (2_000, 1))
"""``OPERATIONS`` for runs on real clusters, which take as long with few operations as with many"""
ATTEMPT_TRIPS = 9
"""a client's timeout is at least this many one-way delays"""
ANSWER_BROADCASTS = 8
"""Clients of a system that decides in batches wait at least this many broadcasts: four for the batch that is under
way, and four for their own. With less, requests time out although nothing is wrong.
"""
LARGE = 6
"""simulated clusters of this size or more get the fewest operations, because each one costs many messages there"""
BURSTS = ((1, 3), (8, 1), (20, 1))
"""pairs: how many requests clients send at once, and the weight with which this number is drawn"""

TUNINGS_MAX = 20
"""how often settings are drawn in search of some that tolerate clock drift"""
TUNINGS_SAMPLED = 100
"""how often settings are drawn to learn their names, including those that few runs set"""


def varied(spec: RunSpec, system: SystemUnderTest, stated: Container[str] = ()) -> RunSpec:
    """Return ``spec`` with settings randomized from its seed, except the fields and options named in ``stated``."""
    draws = Streams(spec.seed).stream("vary")
    spec = with_groups(spec, stated, system)
    options, latest_us = _machines(draws, simulated=spec.simulated)
    if system.can_simulate and system.tuned is no_tuning:
        # Its timeouts are fixed, so it gets the default network and disks, which are fast.
        options, latest_us = {name: options[name] for name in ("wake", "batch_us") if name in options}, 0
    recovery_s, served, answer_s = spec.recovery_s, math.inf, 0.0
    if system.can_simulate:
        disk = options.get("disk", {"max_us": SYNC_LIVE_US})
        sync_us = disk["max_us"] + disk.get("slow_us", 0)
        config = tuned_config(spec, system, draws, latest_us, sync_us)
        spec = msgspec.structs.replace(spec, options={**spec.options, "config": config})
        options |= {"retries": draws.below(3) > 0, "burst": weighted(draws, BURSTS)}
        # A client gives each attempt a quarter of its timeout, and a refusal takes a round trip.
        answer_s = round(ATTEMPT_TRIPS * latest_us / 1e6, 3)
        if system.serves is not None:
            served = system.serves(config, (latest_us + sync_us) // 1000)
            answer_s = max(answer_s, round(ANSWER_BROADCASTS * (latest_us + sync_us) / 1e6, 3))
        if system.recovery_s is not None:
            elected_s = system.recovery_s(config)
            # Recovery takes as long as an election or a node restart, whichever is slower.
            recovery_s = max(elected_s, recovery_s or 0.0)
    elif system.recovery_s is not None:
        recovery_s = recovery_s or system.recovery_s({})
    drawn: dict[str, Any] = {"nodes": spec.nodes if spec.groups else weighted(draws, _sizes(spec, system))}
    if recovery_s is not None:
        least_s = 0.0 if spec.simulated else room_s(spec.nemesis, recovery_s)
        clients = _clients(draws, recovery_s, served, drawn["nodes"], least_s, simulated=spec.simulated)
        if system.is_probed:
            # One client stays at each node, so only a second one can follow the leader.
            clients["concurrency"] = draws.choice(("2n", "3n", "4n"))
            clients["op_timeout"] = min(clients["op_timeout"], max(PATIENCE_LIVE_S, round(recovery_s / 6, 3)))
        clients["op_timeout"] = max(clients["op_timeout"], answer_s)
        if spec.workload == drivers.NAME:  # an application keeps its moderate pace
            clients = {"time_limit": max(spec.time_limit, clients["time_limit"])}
        drawn |= {"recovery_s": recovery_s, **clients}
    return msgspec.structs.replace(
        spec,
        **{name: value for name, value in drawn.items() if name not in stated},
        options={**{name: value for name, value in options.items() if name not in stated}, **spec.options},
    )


def room_s(nemesis: Sequence[str], recovery_s: float) -> float:
    """Return the shortest main phase in which the faults of up to two families can each outlast a failover."""
    try:
        parsed = [kind_of(name) for name in nemesis]
    except ValueError:
        return 0.0  # unknown fault name; reported later, when the plan is validated
    faults = min(2, len({family.name for family, _ in parsed}))
    needed_s = faults * outlasting_ms(round(recovery_s * 1000)) / 1000 + min(
        recovery_s / 2, recovery_s / 5 + AFTER_HEAL_S
    )
    succession = any(shape is not None and shape.succession for _, shape in parsed)
    return round(max(needed_s, SUCCESSION * recovery_s if succession else 0.0), 3)


def drawn_settings(system: Claims) -> set[str]:
    """Return the names of the node settings that ``tuned_config`` may draw for this system."""
    names: set[str] = set()
    draws = Streams(0).stream("vary")
    for _ in range(TUNINGS_SAMPLED):
        drawn = system.tuned(draws, 1, 1)
        names.update(drawn, system.small(draws, drawn))
    return names


def tuned_config(
    spec: RunSpec, system: SystemUnderTest, draws: Stream, trip_us: int, sync_us: int, *, small: bool = False
) -> dict[str, Any]:
    """Choose node settings that suit the greatest link latency and sync time, and allow much drift if clocks fail.

    ``small`` adds the description's smallest limits. The user's settings take precedence.
    """
    drifts = any(map(_may_drift, spec.nemesis))
    for _ in range(TUNINGS_MAX):
        drawn = system.tuned(draws, -(-trip_us // 1000), -(-sync_us // 1000))
        config = _config(spec, system.as_protocol, drawn | system.small(draws, drawn) if small else drawn)
        if not drifts or system.drift_ppm is None or system.drift_ppm(config) >= RATE_PPM_MAX:
            break
    return config


def _may_drift(name: str) -> bool:
    return name.partition(":")[0] == "clock" and getattr(kind_of(name)[1], "name", "drift") == "drift"


def _config(spec: RunSpec, system: System, drawn: dict[str, Any]) -> dict[str, Any]:
    """Merge the random node settings ``drawn`` with the user's settings, which take precedence.

    If the merged configuration is invalid, return only the user's settings. Raises UsageError if those are invalid
    too.
    """
    stated, names = spec.options.get("config", {}), spec.node_names()
    if not isinstance(stated, dict):
        raise UsageError(f"options.config: expected a mapping, got {stated!r}")
    if not stated:
        return drawn
    for config in ({**drawn, **stated}, stated):
        try:
            system.check(None, config, names)
        except ValueError as e:
            refusal = one_line(str(e))
        else:
            return config
    raise UsageError(f"options.config: {refusal}")


def _sizes(spec: RunSpec, system: SystemUnderTest) -> list[tuple[int, int]]:
    """Return (cluster size, weight) pairs for choosing a random size.

    Only sizes large enough to inject and tolerate the requested faults are included.
    """
    try:
        parsed = [kind_of(name) for name in spec.nemesis]
    except ValueError:
        return [(spec.nodes, 1)]  # unknown fault name; reported later, when the plan is validated
    fewest = max((shape.nodes_min for _, shape in parsed if shape is not None), default=1)
    fewest = max(fewest, system.nodes_min)
    has_liars = any(family.liars for family, _ in parsed)
    may = system.may_lie if has_liars and system.can_simulate else system.may_fail
    sizes = NODES if spec.simulated else NODES_LIVE
    large = [(n, weight) for n, weight in sizes if n >= fewest] or [(fewest, 1)]
    # A system that tolerates no faulty node at any size is still a cluster.
    return [(n, weight) for n, weight in large if may(n)] or large[:1]


def _machines(draws: Stream, *, simulated: bool) -> tuple[dict[str, Any], int]:
    """Pick random network and disk options. Return them with the maximum message latency in microseconds."""
    mean_us = weighted(draws, TRIPS_US if simulated else TRIPS_US[:LIVE])
    constant = draws.below(2) > 0
    latency = {
        "dist": "constant" if constant else "uniform",
        "mean_us": mean_us,
        "min_us": mean_us if constant else 0,
    }
    options: dict[str, Any] = {"latency": latency}
    if simulated:
        low_us, high_us = weighted(draws, SYNCS_US)
        options["disk"] = {"min_us": low_us, "max_us": high_us}
        if mean_us <= STALL_TRIP_US_MAX and draws.below(2):
            options["disk"] |= {"slow_ppm": STALLS_PPM, "slow_us": 2 * mean_us + high_us}
        options["wake"] = draws.choice(("in-order", "timers-first"))
        options["batch_us"] = draws.choice((0, 100))
    return options, mean_us if constant else 2 * mean_us


def _clients(
    draws: Stream, recovery_s: float, served: float, nodes: int, least_s: float, *, simulated: bool
) -> dict[str, Any]:
    """Pick the run's duration, client count, request rate and request timeout.

    ``served`` is the system's capacity in operations per second. The rate is at most half of that, and the timeout is
    long enough for all clients to send a request at once. The run lasts at least ``least_s``.
    """
    shortest, longest = TIME_LIMIT_S if simulated else TIME_LIMIT_LIVE_S
    recoveries = RECOVERIES if simulated else RECOVERIES_LIVE
    time_limit = round(max(least_s, min(longest, max(shortest, recoveries * recovery_s))), 3)
    patience = draws.choice((recovery_s / 2, recovery_s, 3 * recovery_s))
    counts = OPERATIONS[:1] if nodes >= LARGE else OPERATIONS
    operations = weighted(draws, counts if simulated else OPERATIONS_LIVE)
    each = draws.choice((1, 2, 4))
    return {
        "time_limit": time_limit,
        "rate": max(1, round(min(operations / time_limit, served / 2))),
        "concurrency": f"{each}n",
        "op_timeout": round(min(60.0, max(0.05, patience, 2 * each * nodes / served)), 3),
    }
