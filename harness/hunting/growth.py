"""The recipe that grows a real system's data before its faults, so that flushes and compactions happen.

It is the workload ``register`` with many keys and large values, so all the data is checked. The values take at most
``KEYS * SIZE`` bytes (256 MiB). A system that keeps old versions gains at most ``RATE * SIZE`` bytes a second.
"""

from __future__ import annotations

from msgspec.structs import replace

from harness.hunting import first_pass
from harness.hunting.large_value_trial import SIZE, WORKLOAD
from harness.hunting.real_state import PassRun
from harness.hunting.recipe import Draft
from harness.planning.random_streams import Stream
from harness.planning.run_options import VALUE_BYTES
from harness.planning.spec import RunSpec

RECIPE = "growth"
SETS = ("time_limit", "rate", "concurrency")
KEYS, RATE = 2048, 100.0
MIX = {"keys": KEYS, "ops_per_key": 0, "key_skew": 0, "read_percent": 10, "cas_percent": 0}
GROWING_MS = 25_000
READING_S = 20.0
"""the time that a hunt must have left for the final reads of all keys"""
PATIENCE_S = 10.0
"""the least timeout and recovery time, because a node with much data stalls and restarts slowly"""
FAULTS = (("kill:all", "partition:isolated-node"), ("power-loss:all",), ("kill:one", "restart:all"))
"""the faults of successive runs"""


def growth_run(draft: Draft, _: Stream) -> RunSpec | None:
    """Return a run whose faults begin after ``GROWING_MS``, while the writes go on; None if there can be none."""
    space, hunt = draft.space, draft.hunt
    barred = hunt.barred | hunt.unproven
    allowed = (
        [name for name in names if space.has(name) and name.partition(":")[0] not in barred]
        for names in FAULTS
    )
    rotation = [tuple(names) for names in allowed if names]
    if not rotation:
        return None
    names = rotation[hunt.runs[RECIPE] % len(rotation)]
    usual = first_pass.spec_of(space, PassRun(WORKLOAD, names), draft.streams.seed)
    workload = MIX | space.base.options.get("workload", {})
    spec = replace(
        usual,
        faults=[
            replace(one, start_ms=one.start_ms + GROWING_MS, stop_ms=one.stop_ms + GROWING_MS)
            for one in usual.faults
        ],
        time_limit=usual.time_limit + GROWING_MS / 1000,
        rate=RATE,
        concurrency=max(2, usual.nodes),  # each client reads all of the data at the end
        recovery_s=max(PATIENCE_S, usual.recovery_s or 0.0),
        options={**usual.options, "workload": workload, VALUE_BYTES.name: SIZE},
    )
    spec = space.unless_stated(spec, op_timeout=max(PATIENCE_S, spec.op_timeout))
    return spec if spec.faults and hunt.spare_s(spec) >= READING_S else None
