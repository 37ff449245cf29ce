"""Generates the short runs that strain a protocol's assumptions about time, with large values on slow links.

The condition outlasts the faults, and the system must serve in spite of it.
"""

from __future__ import annotations

from msgspec.structs import replace

from harness.hunting.recipes.long_runs import ROUNDS
from harness.hunting.recipes.recipe import Draft
from harness.hunting.recipes.simulated.short_runs import SLOWER, ShortSchedule, cluster_size, short_settings
from harness.planning.random_streams import Stream
from harness.planning.run_options import LINK_BYTES_S, VALUE_BYTES
from harness.planning.spec import RunSpec
from nemeses.types import request
from workloads import register

SIZES = (70_000, 150_000, 260_000)
BANDWIDTHS = (1 << 16, 1 << 16, 1 << 17, 1 << 19)
"""the bytes that a link carries in one recovery time"""
TRANSFERS = 6
"""the values that may have to cross a link in a recovery: a snapshot, failed attempts and requests that queued up"""
LENGTH, OPERATIONS = 8, 12
"""the recovery times and the requests of a run with large values"""


def may_be_heavy(draft: Draft) -> bool:
    """Return whether runs may have large values. The earlier version of an upgrade need not cope with them."""
    space = draft.space
    is_declared = space.system.large_values and space.base.upgrade_from is None
    return is_declared and register.WORKLOAD.name in space.workloads


def heavy_run(draft: Draft, draws: Stream) -> RunSpec:
    """Generate a run in which every value is large, and may take longer on a link than any first timeout."""
    space = draft.space
    base, system = space.base, space.system
    nodes = cluster_size(draws, space)
    spec = replace(base, seed=draft.streams.seed, nodes=nodes, workload=register.WORKLOAD.name)
    options, usual_s, answer_s = short_settings(draws, spec, system, retries=True, small=False)
    size = VALUE_BYTES.of(base) or draws.choice(SIZES)
    # A slow network stretches the recovery time. The links slow down with it only as far as `large_values` declares.
    declared_s = system.recovery_s(options["config"]) if system.recovery_s is not None else 0.0
    longest_s = min(SLOWER) * declared_s
    link_s = min(usual_s, longest_s) if longest_s else usual_s
    bytes_s = LINK_BYTES_S.of(base) or round(draws.choice(BANDWIDTHS) / link_s)
    options |= {"burst": 1, VALUE_BYTES.name: size, LINK_BYTES_S.name: bytes_s}
    options["workload"] = {"cas_percent": 0, "read_percent": 30, **options["workload"]}
    # A node that waits for a value which never comes cannot tell that the link is faster than the slowest.
    assumed_bytes_s = min(bytes_s, min(BANDWIDTHS) / usual_s)
    recovery_ms = round(1000 * (usual_s + TRANSFERS * size / assumed_bytes_s))
    limit_ms = LENGTH * recovery_ms
    schedule = ShortSchedule(draws, space, options["config"], spec.member_names(), recovery_ms, limit_ms)
    faults = schedule.drawn(spares=0, lagging=draws.below(2) > 0)
    return replace(
        spec,
        faults=[fault for fault in faults if fault.family != request.FAMILY.name],  # they would overload it
        recovery_s=recovery_ms / 1000,
        time_limit=limit_ms / 1000,
        quiet=0.0,
        rate=round(OPERATIONS * 1000 / limit_ms, 6),
        concurrency="1n",
        op_timeout=round(min(600.0, max(answer_s, ROUNDS * recovery_ms / 1000)), 3),
        options=options,
    )
