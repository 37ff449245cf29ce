"""Puts a real system under load, and varies how its clients contend for keys.

Races inside a node, such as those between transactions, need no fault but many requests at once. A *load run*
therefore has no faults, and its clients send as fast as the system responds. Some runs with faults are heavy too.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from checkers.registry import describe
from harness.executing.capacity import UNLIMITED_RATE, Machine
from harness.hunting.search_space.space import LIVE_NODES, SearchSpace
from harness.planning.random_streams import Streams
from harness.planning.run_options import BUSY_PERCENT
from harness.planning.spec import RunSpec
from workloads import drivers
from workloads import registry as workloads

LOAD = "load"
"""the recipe of load runs"""
HEAVY_RATE = 1000.0
"""The rate of heavy runs with faults. Without a limit, rejections by a dead node would fill the history."""
HEAVY_ONE_IN = 3
CLIENTS = (16, 8, 32)
"""the numbers of clients in a heavy run, for the whole cluster"""
FIRST_S, LATER_S = 4.0, 12.0
"""the length of a load run that only begins a workload, and of any other"""
PATIENCE_S = 5.0
"""A saturated system is slow, which is no failure. Clients wait this long, and liveness rules allow for as much."""
QUIET_S = 0.5
STEADY_CORES = 6
"""A load run keeps about two CPUs busy. On fewer CPUs than these, it rests, and so leaves most of them to others."""
BUSY_PERCENT_MIN = 33
CONTENTION: Mapping[str, Sequence[int]] = {
    "key_count": (2, 4, 8, 16, 32),
    "keys": (1, 2, 4, 8, 16),
    "key_skew": (0, 0, 1, 3),
    "max_writes_per_key": (2, 4, 8, 32, 128),
    "ops_per_key": (20, 100, 500),
    "max_txn_length": (2, 4, 8),
}
"""option -> the values that it takes in the workloads whose keys are replaced"""
REPLACES_KEYS = "key_skew"
"""the option that only those workloads have"""
HEAVY_READ_PERCENT = 2
"""Under load, workloads read seldom if each read returns all that was written."""


def is_possible(space: SearchSpace) -> bool:
    """Return whether the hunt chooses the load. Drivers keep their own pace, and a guest is too slow for it."""
    return (
        space.base.traits.can_bear_load and "rate" not in space.stated and drivers.NAME not in space.workloads
    )


def load_run(space: SearchSpace, seed: int, workload: str, seconds: float) -> RunSpec:
    """Return a run without faults in which the clients saturate the system."""
    base = space.base
    spec = space.unless_stated(
        replace(base, seed=seed, workload=workload, nemesis=[]),
        nodes=base.nodes if base.groups else LIVE_NODES,
        time_limit=seconds,
        quiet=QUIET_S,
        op_timeout=PATIENCE_S,
        recovery_s=max(PATIENCE_S, base.recovery_s or 0.0),
    )
    return heavy(space, spec, UNLIMITED_RATE)


def sized_to_machine(space: SearchSpace, spec: RunSpec) -> RunSpec:
    """Return a load run with rests, if it would otherwise starve the clusters beside it.

    Between its rests, it has as many requests at once as ever, whereas at a lower rate hardly any would overlap.
    A race is found in proportion to the requests, so the run is lengthened by its rests.
    """
    cores = Machine.cores()
    if cores >= STEADY_CORES:
        return spec
    fitting_percent = max(BUSY_PERCENT_MIN, int(100 * cores / STEADY_CORES))
    spec = replace(spec, options={BUSY_PERCENT.name: fitting_percent, **spec.options})
    return space.unless_stated(spec, time_limit=round(spec.time_limit * 100 / BUSY_PERCENT.of(spec)))


def heavy(space: SearchSpace, spec: RunSpec, rate: float = HEAVY_RATE) -> RunSpec:
    """Return the run with many clients and a high rate.

    It gets no random latency, because the harness would have to carry every packet.
    """
    options = {name: value for name, value in spec.options.items() if name != "latency"}
    options |= {name: value for name, value in space.base.options.items() if name == "latency"}
    workload = workloads.get(spec.workload)
    reads_everything = any(describe(name).requires.whole_reads for name in workload.checkers)
    if reads_everything and any(option.name == "read_percent" for option in workload.options):
        options["workload"] = {"read_percent": HEAVY_READ_PERCENT, **options.get("workload", {})}
    spec = replace(spec, rate=rate, options=options)
    clients = Streams(spec.seed).stream("load").choice(CLIENTS)
    return space.unless_stated(spec, concurrency=f"{max(2, math.ceil(clients / spec.nodes))}n")


def contended(spec: RunSpec, hunt_seed: int, turn: int) -> RunSpec:
    """Return the run with the hunt's choice of keys and transactions, unless the user has set them.

    ``turn`` counts the workload's earlier runs. Real runs are few, so each option takes all its values before it
    repeats one.
    """
    names = [option.name for option in workloads.get(spec.workload).options]
    if REPLACES_KEYS not in names:
        return spec
    chosen = {}
    for name in filter(CONTENTION.__contains__, names):
        lap, position = divmod(turn, len(CONTENTION[name]))
        draws = Streams(hunt_seed).stream(f"contention {spec.workload} {name} {lap}")
        chosen[name] = draws.shuffle(list(CONTENTION[name]))[position]
    return replace(spec, options={**spec.options, "workload": chosen | spec.options.get("workload", {})})
