"""The runs on real nodes that a change to our host, log or transport gets before its hunt.

A write that a node wrongly takes for durable is saved by its next sync, so random faults seldom show such a mistake.
The disk faults here therefore have fixed schedules. They hit all nodes, because a power loss spares some at random.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from harness.gating.real.executing.runs import plain_run, ready_fault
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
"""This maps the name of a run to its random faults.

A partition of our own nodes drops frames and keeps the connections open. A corrupted frame breaks its connection.
"""
RUNTIME_RUN_S = 10.0
HALF_OPEN_RECOVERY_S = 3.0
"""Half-open connections add this to a recovery: a node gives one up after two seconds without acknowledgement."""
DISK_ERRORS = {"failed-syncs": "failed-sync", "full-disks": "full"}
"""This maps the name of a run to its variant of the fault ``disk``."""
DISK_FAULT_MS = 1_000
GAP_MS = 100
"""This is the time between two faults, and also the length of a brief fault."""
ISOLATION_MS = 8_000
"""The nodes stay isolated for this long, which lets all of them restart on a busy machine."""
SYNC_DELAY_US = 100_000
"""With this delay, a sync is nearly always in progress, but requests still succeed."""


def runtime_runs(space: SearchSpace, seed: int) -> Iterator[tuple[str, RunSpec]]:
    """Yield the runs by name."""
    plain = plain_run(space, seed, RUNTIME_RUN_S)
    for number, (name, faults) in enumerate(_disk_schedules(plain.node_names())):
        # The seed decides which nodes a power loss spares, so each of these runs has its own.
        yield name, replace(plain, seed=seed + number, nemesis=[], faults=faults)
    for name, nemesis in RUNTIME_FAULTS.items():
        yield name, replace(plain, nemesis=nemesis)
    if HALF_OPEN.scope.includes(plain, space.system):
        yield "half-open-connections", _with_vanishing_peers(plain, space)
    if space.system.large_values and "register" in space.workloads:
        yield "largest-messages", _with_largest_messages(plain)


def _with_largest_messages(plain: RunSpec) -> RunSpec:
    """Return a slow run with the largest values. A ``cas`` has two of them, which fill a request."""
    options = {**plain.options, VALUE_BYTES.name: VALUE_BYTES_MAX, "workload": {"keys": 1}}
    return replace(
        plain, workload="register", rate=2.0, concurrency=1, op_timeout=10.0, recovery_s=5.0, options=options
    )


def _with_vanishing_peers(plain: RunSpec, space: SearchSpace) -> RunSpec:
    """Kill each node in turn, unnoticed by its peers. In the end every link has had to replace a dead connection."""
    kills: list[Fault] = []
    for node in plain.node_names():
        start_ms = _next_start_ms(kills) if kills else FIRST_MS
        kills.append(ready_fault("kill", "explicit", start_ms, GAP_MS, (node,)))
    recovery_s = _usual_recovery_s(plain, space) + HALF_OPEN_RECOVERY_S
    options = {**plain.options, HALF_OPEN.name: True}
    return replace(plain, nemesis=[], faults=kills, recovery_s=recovery_s, options=options)


def _usual_recovery_s(plain: RunSpec, space: SearchSpace) -> float:
    """Return the run's own recovery time, or else the one that the system declares for its configuration."""
    if plain.recovery_s:
        return plain.recovery_s
    if space.system.recovery_s:
        return space.system.recovery_s(plain.options.get("config", {}))
    return 0.0


def _disk_schedules(nodes: Sequence[str]) -> Iterator[tuple[str, list[Fault]]]:
    """Yield a named schedule for each way to interrupt a write. Each schedule interrupts writes twice.

    The first time, power is lost before the next write, which tests recovery. The second time it is lost during the
    sync, or once writes succeed again after the error, which tests what the nodes have acknowledged.
    """
    kill = _crash_in_sync("kill", FIRST_MS)
    first_time = _with_idle_power_loss(kill, nodes)
    second_time = _crash_in_sync("power-loss", _next_start_ms(first_time))
    yield "unfinished-syncs", [*first_time, *second_time]

    for name, variant in DISK_ERRORS.items():
        first_error = ready_fault("disk", variant, FIRST_MS, DISK_FAULT_MS)
        first_time = _with_idle_power_loss([first_error], nodes)
        second_error = ready_fault("disk", variant, _next_start_ms(first_time), DISK_FAULT_MS)
        second_time = [second_error, _power_loss_after([second_error])]
        yield name, [*first_time, *second_time]


def _crash_in_sync(family: str, start_ms: int) -> list[Fault]:
    """Crash the nodes while their syncs are slow. The disks heal first, as a restart erases that fault's evidence."""
    slow_disks = ready_fault("disk", "slow", start_ms, DISK_FAULT_MS)
    slow_syncs = replace(slow_disks, parameters={"delay_us": SYNC_DELAY_US})
    half_ms = DISK_FAULT_MS // 2
    crash = ready_fault(family, "all", start_ms + half_ms, half_ms + GAP_MS)
    return [slow_syncs, crash]


def _with_idle_power_loss(faults: Sequence[Fault], nodes: Sequence[str]) -> list[Fault]:
    """Add a power loss just after the nodes recover. They are isolated by then, so that no peer makes them write."""
    start_ms = min(fault.stop_ms for fault in faults) - GAP_MS
    stop_ms = start_ms + ISOLATION_MS
    partitions = [
        Fault(start_ms=start_ms, stop_ms=stop_ms, family="partition", shape="isolated-node", target=(node,))
        for node in nodes[1:]
    ]
    return [*faults, *partitions, _power_loss_after(faults)]


def _power_loss_after(faults: Sequence[Fault]) -> Fault:
    return ready_fault("power-loss", "all", _next_start_ms(faults), GAP_MS)


def _next_start_ms(faults: Sequence[Fault]) -> int:
    """Return the time at which the next fault can start, in milliseconds."""
    return max(fault.stop_ms for fault in faults) + GAP_MS
