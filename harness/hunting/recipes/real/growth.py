"""The recipe that grows a real system's data before its faults, so that flushes and compactions happen.

It is the workload ``register`` with large values, so all the data is checked. Keys are replaced after two uses, so
the data keeps growing, and the final reads of a slow system cover only as many keys as it has written.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from harness.hunting.recipes.real import first_pass
from harness.hunting.recipes.real_hunt_state import PassRun
from harness.hunting.recipes.recipe import Draft
from harness.hunting.search_space.space import SearchSpace
from harness.planning.random_streams import Stream
from harness.planning.run_options import VALUE_BYTES
from harness.planning.spec import RunSpec
from nemeses.fault import Fault

RECIPE = "growth"
SETS = ("time_limit", "rate", "concurrency")
RATE_MAX = 100.0
BYTES_MAX = 512 << 20
"""the rate is so low that a run writes at most this much"""
MIX = {"keys": 128, "ops_per_key": 2, "key_skew": 0, "read_percent": 10, "cas_percent": 0}
GROWING_MS, LATER_GROWING_MS = 25_000, 90_000
"""the time before the faults of the first run, and of the later ones, in which a slow system too gets much data"""
READING_S = 30.0
"""the time that a hunt must have left for the final reads of all keys"""
PATIENCE_S = 10.0
"""the least timeout and recovery time, because a node with much data stalls and restarts slowly"""
FAULTS = (("kill:all", "partition:isolated-node"), ("power-loss:all",), ("kill:one", "restart:all"))
"""the faults of successive runs"""
WORKLOAD = "register"
SIZE = 128 << 10
"""the size of a large value, well below the limits of Consul, ZooKeeper and etcd"""


def growth_run(draft: Draft, _: Stream) -> RunSpec | None:
    """Return a run whose faults begin late, while the writes go on; None if there can be none."""
    space, hunt = draft.space, draft.hunt
    barred = hunt.barred | hunt.unproven
    allowed = (
        [name for name in names if space.has(name) and name.partition(":")[0] not in barred]
        for names in FAULTS
    )
    rotation = [tuple(names) for names in allowed if names]
    if not rotation:
        return None
    names = rotation[hunt.turn(RECIPE) % len(rotation)]
    usual = first_pass.spec_of(space, PassRun(WORKLOAD, names), draft.streams.seed)
    faults = list(_after_growth(usual.faults, LATER_GROWING_MS if hunt.turn(RECIPE) else GROWING_MS))
    if not faults:
        return None
    time_limit = faults[-1].end_ms / 1000 + PATIENCE_S
    spec = enlarged(space, replace(usual, faults=faults, time_limit=time_limit), BYTES_MAX)
    return spec if hunt.spare_s(spec) >= READING_S else None


def enlarged(space: SearchSpace, spec: RunSpec, bytes_max: int) -> RunSpec:
    """Return a run of ``WORKLOAD`` with large values, at a rate at which it writes at most ``bytes_max``."""
    workload = MIX | space.base.options.get("workload", {})
    spec = replace(
        spec,
        rate=min(RATE_MAX, bytes_max / SIZE // spec.time_limit),
        concurrency=max(2, spec.nodes),  # each client reads all of the data at the end
        recovery_s=max(PATIENCE_S, spec.recovery_s or 0.0),
        options={**spec.options, "workload": workload, VALUE_BYTES.name: SIZE},
    )
    return space.unless_stated(spec, op_timeout=max(PATIENCE_S, spec.op_timeout))


def _after_growth(faults: Iterable[Fault], start_ms: int) -> Iterator[Fault]:
    """Yield one fault of each type, in turn. Repeating them would only add slow restarts."""
    for fault in {fault.family: fault for fault in faults}.values():
        moved = replace(fault, start_ms=start_ms, stop_ms=start_ms + fault.stop_ms - fault.start_ms)
        yield moved
        start_ms = moved.end_ms + first_pass.CALM_MS
