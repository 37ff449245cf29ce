"""Generates the random specification of one run of ``splitbrain hunt`` from a seed."""

from __future__ import annotations

import math
from collections.abc import Callable
from functools import partial

from msgspec.structs import replace

from checkers.replicas.growth import ENTRIES_SLACK, INTERVALS
from harness.hunting.first_runs import choices
from harness.hunting.recipe import Draft, Generated, Recipe, generate
from harness.hunting.space import SearchSpace, runnable
from harness.planning.maintenance import without_maintenance
from harness.planning.random_settings import RECOVERIES, varied
from harness.planning.random_streams import Stream, Streams
from harness.planning.spec import RunSpec
from nemeses import registry as nemeses
from nemeses.draws import weighted
from nemeses.family import EXECUTION, LIFE, MESSAGES
from nemeses.fault import Fault
from nemeses.permanent import successive_deaths
from nodes.description import minority
from workloads import queue
from workloads import registry as workloads

FAMILIES = ((1, 3), (2, 5), (3, 2), (9, 1))
"""pairs: the most families of faults that one run may mix, and the weight with which this number is drawn"""
UNHEALED_PPM = 200_000
"""the share of the runs in which only a quorum is healed"""
DEATHS_MAX = 4
"""the most members that die in turn, if the system replaces them"""
STRETCHED_S_MAX = 10_000.0
"""leaves room for a ``SLOWER`` network within the longest time limit of a run"""
FLOOD, FLOOD_CLIENTS, FLOOD_NODES = 6_000, 120, 3
"""the requests, clients and nodes of a run that is one burst of requests"""
WRITES = 10_000
"""the size of a run that is one second of writes, for nodes that acknowledge before they replicate"""
READ_PERCENT = "read_percent"
DEQUEUES_ONE_IN = 4
"""on real clusters, one in this many runs of a queue also dequeues during the faults"""
SLOWER = (4, 8)
"""how many times slower than the timeouts assume the network may be, if the protocol's timeouts grow"""
LATE_RECOVERY_S, LATE_NODES, LATE_PAUSE = 2.0, 4, 10
"""a run in which every message is late: the longest recovery time that keeps it cheap, its nodes, and the recovery
times between two requests
"""
ROUNDS = 3
"""Clients of such a protocol wait this many recovery times, as a request may need several rounds that time out."""
OPERATOR = ("request:hand-over", "step:shutdown")
"""the operator's requests, besides those that change the members"""
ABSENCE = frozenset({LIFE, EXECUTION, MESSAGES})
"""the fault effects that make a node unavailable: crash, pause and partition"""
PACE = ("rate", "time_limit", "concurrency")


def long_run(space: SearchSpace, seed: int, number: int = 0) -> Generated:
    """Generate a run by one of ``RECIPES``. ``number`` is the run's index, from 0."""
    return generate(RECIPES, Draft(space, Streams(seed), partial(_usual_run, number=number)))


def drawn(space: SearchSpace, seed: int, number: int = 0) -> RunSpec:
    return long_run(space, seed, number).spec


def _usual_run(space: SearchSpace, streams: Streams, number: int) -> RunSpec:
    """Generate a run with a random workload, faults and settings."""
    draws, system = streams.stream("hunt"), space.system
    # Of the faults that only the simulator has, long runs get just the operator's requests.
    # Maintenance is added later, beside the others (maintenance.py).
    lasting = {
        name: space.faults[name]
        for name in without_maintenance(list(space.faults))
        if name not in nemeses.SIMULATED
    }
    asked = [name for name in OPERATOR if space.has(name)]
    spec = replace(
        space.base,
        seed=streams.seed,
        workload=draws.choice(choices(space)),
        nemesis=space.nemesis or _nemesis(draws, lasting),
    )
    if space.nemesis:
        spec.nemesis = draws.shuffle(space.nemesis)[: weighted(draws, FAMILIES)]
    elif asked and not draws.below(4):
        spec.nemesis = [*spec.nemesis, draws.choice(asked)]
    spec = varied(_with_disk_variants(space, spec), space.system, space.stated)
    if not spec.simulated and number % DEQUEUES_ONE_IN != DEQUEUES_ONE_IN - 1:
        spec = enqueuing(spec)
    if _is_timed(spec) and system.timeouts_grow and "op_timeout" not in space.stated:
        spec.op_timeout = max(min(600.0, spec.op_timeout), client_timeout_s(spec.recovery_s or 0.0))
    return spec


def _is_timed(spec: RunSpec) -> bool:
    return spec.simulated and spec.recovery_s is not None


def _with_faults(draft: Draft, draws: Stream) -> RunSpec:
    may_stretch = _is_timed(draft.usual) and draft.space.stated.isdisjoint(PACE)
    return _perhaps_unhealed(draft.space, _stretched(draft.usual) if may_stretch else draft.usual, draws)


def _on_slow_network(draft: Draft, draws: Stream) -> RunSpec:
    space, spec = draft.space, _stretched(draft.usual)
    times = draws.choice(SLOWER)
    if space.system.snapshot_entries and (spec.recovery_s or 0.0) <= LATE_RECOVERY_S and draws.below(3):
        return _always_late(space, spec, space.system.snapshot_entries(spec.options["config"]))
    return _perhaps_unhealed(space, _slowed(spec, times), draws)


def _perhaps_unhealed(space: SearchSpace, spec: RunSpec, draws: Stream) -> RunSpec:
    if space.nemesis or (space.may_lose is not None and space.may_lose < minority(spec.nodes)):
        return spec
    # If too few nodes found the cluster, a permanent fault may end it before the others have joined.
    founders = space.system.checker_options(spec.nodes, spec.options.get("config", {})).get("founders")
    if founders and not space.system.may_fail(founders):
        return spec
    unhealed = replace(spec, heal="quorum")
    return unhealed if draws.chance(UNHEALED_PPM) and runnable(unhealed) else spec


def _with_disk_variants(space: SearchSpace, spec: RunSpec) -> RunSpec:
    """Name a third-party system's disk faults by variant, as ``disk`` includes some that it need not tolerate."""
    if "disk" not in spec.nemesis or space.nemesis or space.system.adapter is None:
        return spec
    return replace(spec, nemesis=[*(name for name in spec.nemesis if name != "disk"), *space.faults["disk"]])


def enqueuing(spec: RunSpec) -> RunSpec:
    """Return the run without dequeues before the final drain, if it tests a queue and the user has set no share.

    A fault leaves dequeues indeterminate, and each of them could account for a lost message.
    """
    if spec.workload != queue.WORKLOAD.name:
        return spec
    options = {queue.DEQUEUE_PERCENT: 0, **spec.options.get("workload", {})}
    return replace(spec, options={**spec.options, "workload": options})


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


def _replaced(draft: Draft, draws: Stream) -> RunSpec | None:
    """Return the run in which members die in turn, and nothing else happens; None if it has no spares."""
    spec = draft.usual
    assert spec.recovery_s is not None
    if not (faults := deaths(draft.space, spec, draws, round(1000 * spec.recovery_s))):
        return None
    time_limit = round(faults[-1].stop_ms / 1000 + RECOVERIES / 2 * spec.recovery_s, 3)
    rate = round(spec.rate * min(1.0, spec.time_limit / time_limit), 3)
    return replace(spec, nemesis=[], faults=faults, time_limit=time_limit, rate=rate)


def _stretched(spec: RunSpec) -> RunSpec:
    """Return the run with the usual number of recovery times, if its network is too slow for them to fit.

    Its faults would otherwise have no time to take effect, and virtual time costs nothing.
    """
    assert spec.recovery_s is not None
    time_limit = round(min(STRETCHED_S_MAX, RECOVERIES * spec.recovery_s), 3)
    if time_limit <= spec.time_limit:
        return spec
    return replace(spec, time_limit=time_limit, rate=round(spec.rate * spec.time_limit / time_limit, 3))


def _flooded(draft: Draft, _: Stream) -> RunSpec:
    """Return the run without faults, but with thousands of requests at once, which fill queues and buffers."""
    space, spec = draft.space, draft.usual
    assert spec.recovery_s is not None
    return replace(
        spec,
        nemesis=[],
        nodes=spec.nodes if "nodes" in space.stated else min(spec.nodes, FLOOD_NODES),
        time_limit=spec.recovery_s / 2,
        rate=min(1e6, round(2 * FLOOD / spec.recovery_s)),
        concurrency=FLOOD_CLIENTS,
        op_timeout=min(600.0, 3 * spec.recovery_s),
    )


def _flooded_with_writes(draft: Draft, draws: Stream) -> RunSpec:
    """Return a run without faults in which writes arrive far faster than the nodes can replicate them.

    It has the default settings, network and disks. With timers tuned to the disks, replication would keep up.
    """
    space = draft.space
    mixed = [w for w in space.workloads if any(o.name == READ_PERCENT for o in workloads.get(w).options)]
    if not mixed:
        return _flooded(draft, draws)
    base = space.base
    return replace(
        base,
        seed=draft.streams.seed,
        workload=draws.choice(mixed) if draws.below(2) else mixed[0],
        nemesis=[],
        nodes=base.nodes if "nodes" in space.stated else FLOOD_NODES,
        time_limit=1.0,
        rate=WRITES,
        concurrency=FLOOD_CLIENTS,
        options={**base.options, "workload": {READ_PERCENT: 0, **base.options.get("workload", {})}},
    )


def client_timeout_s(recovery_s: float, slower: int = 1) -> float:
    """Return how long a client must wait for a protocol whose timeouts grow, on a network that is ``slower``.

    It grows with the square of ``slower``: a decision takes more rounds, and each round takes longer. Clients that
    give up sooner fill the queue with requests for which nobody waits.
    """
    return min(600.0, ROUNDS * recovery_s * slower * max(1, slower / 2))


def _slowed(spec: RunSpec, times: int) -> RunSpec:
    """Return the run on a network that is ``times`` slower than the nodes' timeouts assume."""
    assert spec.recovery_s is not None
    latency = spec.options.get("latency", {})
    slower = {name: latency[name] * times for name in ("mean_us", "min_us") if name in latency}
    return replace(
        spec,
        recovery_s=min(3600.0, spec.recovery_s * times),
        time_limit=spec.time_limit * times,
        rate=spec.rate / times,
        op_timeout=max(min(600.0, spec.op_timeout * times), client_timeout_s(spec.recovery_s, times)),
        options={**spec.options, "latency": latency | slower},
    )


def _always_late(space: SearchSpace, spec: RunSpec, snapshot_entries: int) -> RunSpec:
    """Return the run without faults, but with every message too late for the first timeouts.

    A slower network alone seldom does that: the timeouts also allow for the disk, and a random delay is often short.
    Each request is an entry of its own, and there are enough of them for a missing snapshot to become overdue.
    There are few clients, because all may send at once in the final phase, and their timeout allows for no queue.
    """
    assert spec.recovery_s is not None
    delay_us, pause_s = round(spec.recovery_s * 1e6 / 3), LATE_PAUSE * spec.recovery_s
    return replace(
        spec,
        nemesis=[],
        nodes=spec.nodes if "nodes" in space.stated else min(spec.nodes, LATE_NODES),
        recovery_s=2 * pause_s,
        time_limit=2 * (INTERVALS * snapshot_entries + ENTRIES_SLACK) * pause_s,
        rate=1 / pause_s,
        concurrency="1n",
        op_timeout=2 * ROUNDS * pause_s,
        options={
            **spec.options,
            "burst": 1,
            "latency": {"dist": "constant", "mean_us": delay_us, "min_us": delay_us},
        },
    )


def _nemesis(draws: Stream, faults: dict[str, list[str]]) -> list[str]:
    """Pick random fault families for a run.

    Each family has a 50 % chance of being restricted to one variant, so that rare variants get tested. Faults that
    make nodes unavailable are paired with other kinds, because clock or disk faults often cause harm only during a
    failover. Byzantine faults are included in most runs if the system claims to tolerate them.
    """
    count = weighted(draws, FAMILIES)
    first, *others = draws.shuffle(list(faults))
    others.sort(key=lambda family: _removes(family) == _removes(first))
    chosen = [first, *others][:count]
    chosen += [name for name in others[count - 1 :] if nemeses.get(name).liars and draws.below(2)]
    return [family if draws.below(2) else _shape(draws, faults[family]) for family in chosen]


def _shape(draws: Stream, names: list[str]) -> str:
    """Pick a random fault variant from ``names``, favouring opt-in variants, which default schedules omit."""
    shapes = [(name, nemeses.parse(name)[1]) for name in names]
    return weighted(draws, [(name, s.weight if s is not None and s.by_name else 1) for name, s in shapes])


def _removes(family: str) -> bool:
    return not ABSENCE.isdisjoint(nemeses.get(family).takes)


def _if_timed(applies: Callable[[SearchSpace], bool]) -> Callable[[Draft], bool]:
    """Limit a recipe to simulated runs whose recovery time is known."""
    return lambda draft: _is_timed(draft.usual) and applies(draft.space)


_serves_any_rate = _if_timed(lambda space: space.system.serves is None)
_replicates_later = _if_timed(lambda space: space.system.monotonic_replicas)
_may_replace = _if_timed(lambda space: replaces(space) and not space.nemesis)
_may_be_slow = _if_timed(lambda space: space.system.timeouts_grow and "latency" not in space.base.options)

RECIPES = (
    Recipe("flood", _flooded, 40_000, _serves_any_rate, (*PACE, "op_timeout"), stream="hunt"),
    Recipe("write-flood", _flooded_with_writes, 70_000, _replicates_later, PACE, stream="hunt"),
    Recipe("replacement", _replaced, 120_000, _may_replace, PACE, stream="hunt"),
    Recipe("slow-network", _on_slow_network, 166_667, _may_be_slow, (*PACE, "op_timeout"), stream="hunt"),
    Recipe("faults", _with_faults, stream="hunt"),
)
