"""The runs on real nodes that a change to our host, log or transport gets before its hunt.

A write that a node wrongly takes for durable is saved by its next sync, so random faults seldom show such a mistake.
The disk faults here therefore have fixed schedules. They hit all nodes, because a power loss spares some at random.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from harness.gating.real.executing.runs import plain_run
from harness.hunting.search_space.space import SearchSpace
from harness.planning.run_options import HALF_OPEN, VALUE_BYTES, VALUE_BYTES_MAX
from harness.planning.spec import RunSpec
from nemeses.fault import Fault
from nemeses.schedule import FIRST_MS

RUNTIME_FAULTS = {
    "power-losses": ["power-loss:all", "power-loss:leader"],
    "broken-connections": ["link:corruption", "kill:one"],
    "silent-peers": ["partition", "pause:leader"],
}
"""A partition of our own nodes drops frames and keeps the connections open, and a corrupted frame breaks one."""
RUNTIME_RUN_S = 10.0
HALF_OPEN_RECOVERY_S = 3.0
"""what half-open connections add to a recovery: a node gives one up after two seconds without an acknowledgement"""
DISK_ERRORS = {"failed-syncs": "failed-sync", "full-disks": "full"}
"""name of a run -> its variant of the fault ``disk``"""
DISK_FAULT_MS = 1_000
GAP_MS = 100
ISOLATION_MS = 8_000
"""long enough for all nodes to restart on a busy machine"""
SYNC_DELAY_US = 100_000
"""long enough that a sync is nearly always in progress, and short enough that requests succeed"""


def runtime_runs(space: SearchSpace, seed: int) -> Iterator[tuple[str, RunSpec]]:
    """Yield the runs by name."""
    plain = plain_run(space, seed, RUNTIME_RUN_S)
    # The seed decides which nodes a power loss spares, so each of these runs has its own.
    for own_seed, (name, faults) in enumerate(_disk_schedules(plain.node_names()), seed):
        yield name, replace(plain, seed=own_seed, nemesis=[], faults=faults)
    for name, nemesis in RUNTIME_FAULTS.items():
        yield name, replace(plain, nemesis=nemesis)
    if HALF_OPEN.scope.includes(plain, space.system):
        yield "half-open-connections", _with_vanishing_peers(plain, space)
    if space.system.large_values and "register" in space.workloads:
        options = {
            **plain.options,
            VALUE_BYTES.name: VALUE_BYTES_MAX,
        }  # a `cas` has two, which fill a request
        slow = replace(plain, workload="register", rate=2.0, concurrency=1, op_timeout=10.0, recovery_s=5.0)
        yield "largest-messages", replace(slow, options=options | {"workload": {"keys": 1}})


def _with_vanishing_peers(plain: RunSpec, space: SearchSpace) -> RunSpec:
    """Kill each node in turn, unnoticed by its peers. In the end every link has had to replace a dead connection."""
    kills: list[Fault] = []
    for node in plain.node_names():
        start_ms = _after(kills) if kills else FIRST_MS
        kills.append(replace(_on_all("kill", "explicit", start_ms, GAP_MS), target=(node,)))
    declared = space.system.recovery_s
    usual_s = plain.recovery_s or (declared(plain.options.get("config", {})) if declared else 0.0)
    options = {**plain.options, HALF_OPEN.name: True}
    return replace(
        plain, nemesis=[], faults=kills, recovery_s=usual_s + HALF_OPEN_RECOVERY_S, options=options
    )


def _disk_schedules(nodes: Sequence[str]) -> Iterator[tuple[str, list[Fault]]]:
    """Yield a named schedule for each way to interrupt a write. It does so twice.

    The first time, power is lost before the next write, which tests recovery. The second time it is lost during the
    sync, or once writes succeed again after the error, which tests what the nodes have acknowledged.
    """
    first = _with_idle_power_loss(_crash_in_sync("kill", FIRST_MS), nodes)
    yield "unfinished-syncs", [*first, *_crash_in_sync("power-loss", _after(first))]
    for name, variant in DISK_ERRORS.items():
        first = _with_idle_power_loss([_on_all("disk", variant, FIRST_MS, DISK_FAULT_MS)], nodes)
        again = _on_all("disk", variant, _after(first), DISK_FAULT_MS)
        yield name, [*first, again, _power_loss_after([again])]


def _crash_in_sync(family: str, start_ms: int) -> list[Fault]:
    """Crash the nodes while their syncs are slow. The disks heal first, as a restart erases that fault's evidence."""
    slow = replace(_on_all("disk", "slow", start_ms, DISK_FAULT_MS), parameters={"delay_us": SYNC_DELAY_US})
    half_ms = DISK_FAULT_MS // 2
    return [slow, _on_all(family, "all", start_ms + half_ms, half_ms + GAP_MS)]


def _with_idle_power_loss(faults: Sequence[Fault], nodes: Sequence[str]) -> list[Fault]:
    """Add a power loss just after the nodes recover. They are isolated by then, so that no peer makes them write."""
    start_ms = min(fault.stop_ms for fault in faults) - GAP_MS
    stop_ms = start_ms + ISOLATION_MS
    cuts = [
        Fault(start_ms=start_ms, stop_ms=stop_ms, family="partition", shape="isolated-node", target=(node,))
        for node in nodes[1:]
    ]
    return [*faults, *cuts, _power_loss_after(faults)]


def _power_loss_after(faults: Sequence[Fault]) -> Fault:
    return _on_all("power-loss", "all", _after(faults), GAP_MS)


def _on_all(family: str, shape: str, start_ms: int, length_ms: int) -> Fault:
    """Return a fault that waits for the nodes to start and, unless another fault is active, for a write."""
    stop_ms = start_ms + length_ms
    return Fault(
        start_ms=start_ms, stop_ms=stop_ms, family=family, shape=shape, target="all", when_ready=True
    )


def _after(faults: Sequence[Fault]) -> int:
    return max(fault.stop_ms for fault in faults) + GAP_MS
