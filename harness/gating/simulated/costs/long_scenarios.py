"""The long scenarios: work is counted in a state that grows, and leaks show in one that should not."""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Sequence
from dataclasses import dataclass, field
from typing import Any

from msgspec.structs import replace

from harness.comparing.metrics import METRICS, TOLERANCE
from harness.gating.simulated.costs.leaks import Sizes, has_levelled_off, leaks
from harness.gating.simulated.measuring.loaded_cluster import CLIENTS, StallError
from harness.gating.simulated.measuring.memory import LIMITED, Holder, held
from harness.gating.simulated.measuring.old_log import log_of
from harness.gating.simulated.measuring.scenarios import GAP_NS, MeasuredCluster
from harness.gating.simulated.measuring.setups import CostSetup, with_workload
from harness.gating.simulated.measuring.work_counter import Work, WorkCounter
from harness.planning.other_version import in_version
from harness.planning.plan import is_valid, looked_up
from harness.planning.run_options import CONFIG
from harness.planning.spec import SECOND, RunSpec
from harness.planning.system_under_test import SystemUnderTest
from harness.sim.event_loop import World
from harness.sim.node import Program, SimNode
from nodes.wal import SUMMARY, Wal

GROWING, BOUNDED = "growing state", "small limits"
ABSENCE = "long absence"
SINGLE, HEAVY = "per single write", "per operation under heavy load"
IDLE, RESTART = "per idle second", "for a restart"
BACKLOG, FAILOVER = "per write while a node is down", "for a partition of the leader"
SINGLE_WRITES, HEAVY_OPERATIONS = 20, 2 * CLIENTS
FILLS, FILL_WRITES = 4, 250
"""between the two sizes"""
ROUNDS, ROUND_OPERATIONS, ROUND_CLIENTS = 16, 36, 4
FAULT_OPERATIONS, ABSENT_WRITES = 8, 750
EXTENSIONS = 8
"""how often the rounds are repeated while an attribute seems to leak"""
LITTLE_DATA = {"keys": 4, "ops_per_key": 0, "remove_percent": 65}
"""workload options with which the data stay small"""
EVER_GROWING = "txn-list-append"
"""a workload that has no such options"""
TRIP_MS, SYNC_MS = 2, 2
"""at least the simulator's default delays"""
HOPELESS = 4
"""A run is cut short once its work or its snapshots are this many times the base's. It could take very long."""


@dataclass
class Usage:
    """What one run measured. ``stall`` says why it ended early."""

    small: dict[str, Work] = field(default_factory=dict)
    large: dict[str, Work] = field(default_factory=dict)
    """circumstances -> the work of all nodes together"""
    sizes: list[Sizes] = field(default_factory=list)
    limited: set[Holder] = field(default_factory=lambda: {LIMITED})
    """the attributes that may grow throughout ``sizes``, but stop later"""
    stall: str = ""
    digests: list[int] = field(default_factory=list)
    """for each stage of the run, a hash of the times of all steps so far"""
    sent_bytes: float = 0.0
    """per request of a backlog"""
    executed: set[int] = field(default_factory=set)
    """the changed statements, as in ``probes.recent``"""

    def has_same_steps(self, other: Usage) -> bool:
        """Compare the stages that both runs have reached."""
        return all(mine == theirs for mine, theirs in zip(self.digests, other.digests, strict=False))


Pair = tuple[Usage, Usage]


class _Least:
    """Makes the smallest choice each time (``Draws``)."""

    def between(self, low: int, _high: int, /) -> int:
        return low

    def choice(self, items: Sequence[int], /) -> int:
        return min(items)


def long_setups(short: Sequence[CostSetup], base: str, old: SystemUnderTest) -> list[CostSetup]:
    """Return the long scenarios for the first steady load, which has the richest workload and the fewest nodes."""
    steady = [setup.spec for setup in short if setup.scenario == "steady load"]
    spec = next((one for one in steady if one.workload != EVER_GROWING), steady[0])
    bounded = _with_small_limits(with_workload(spec, spec.workload, **LITTLE_DATA), base, old)
    found = [CostSetup(GROWING, spec), CostSetup(BOUNDED, bounded)]
    repairing = (one.spec for one in short if one.scenario == "partition")
    return [*found, *(CostSetup(ABSENCE, one) for one in repairing if one.nodes == spec.nodes)]


def _with_small_limits(spec: RunSpec, base: str, old: SystemUnderTest) -> RunSpec:
    """Add the base's shortest timeouts and smallest limits, so that whatever expires does so within the run."""
    stated = CONFIG.of(in_version(spec, base))
    tuned = old.tuned(_Least(), TRIP_MS, SYNC_MS) | stated
    least = tuned | old.small(_Least(), tuned) | stated

    def configured(config: dict[str, Any]) -> RunSpec:
        return replace(spec, options={**spec.options, "config": config | CONFIG.of(spec)})

    def fits(config: dict[str, Any]) -> bool:
        on_base = replace(spec, version=base, options={**spec.options, "config": config})
        return is_valid(configured(config)) and is_valid(on_base)

    config = least if fits(least) else dict(stated)
    for name, value in least.items():  # the change may have removed a setting
        if name not in config and fits(config | {name: value}):
            config[name] = value
    return replace(
        configured(config), recovery_s=old.recovery_s(config) if old.recovery_s else spec.recovery_s
    )


class LongRun(MeasuredCluster):
    """A cluster whose work and sizes are measured. ``of_base`` is what the base used in the same scenario."""

    def __init__(self, spec: RunSpec, of_base: Usage | None) -> None:
        self.usage = Usage()
        self._of_base = of_base
        self._nodes: list[SimNode] = []
        self._log = log_of(spec)
        self._operations = 0
        super().__init__(looked_up(spec), self._node)

    def _node(self, world: World, name: str, program: Program, *args: Any, **named: Any) -> SimNode:
        own = replace(program, wal=self._log) if program.wal is Wal else program
        self._nodes.append(SimNode(world, name, own, *args, **named))
        return self._nodes[-1]

    async def growing(self) -> None:
        """Count the work before and after many writes, and then that of faults."""
        await self._serve(self.scaled(SINGLE_WRITES))
        await self.sleep(self.recovery_ns)
        counter = self._counter()
        await self._count_work(counter, self.usage.small)
        if self._is_hopeless():
            return
        # The seed shifts the second count, so that no periodic task falls into it in every pair.
        writes = FILL_WRITES * self.planned.streams.stream("fills").between(85, 115) // 100
        for _ in range(FILLS):
            self.replace_clients()
            await self._serve(writes, only_writes=True)
        await self.pause(3)
        self.usage.sizes.append(self._sizes())
        await self._count_work(counter, self.usage.large)
        if self.planned.sut.may_fail(self.cluster.size) and not self._is_hopeless():
            await self._count_faults(counter, self.usage.large)

    async def _count_faults(self, counter: WorkCounter, into: dict[str, Work]) -> None:
        node, writes = self.follower(), self.scaled(SINGLE_WRITES)
        await self.cluster.kill(node)
        await self.load(FILL_WRITES, away=[node], only_writes=True)
        into[BACKLOG] = await self._counted(
            counter, self.load(writes, GAP_NS, away=[node], only_writes=True), writes
        )
        into[RESTART] = await self._counted(counter, self._restart(node), 1)
        into[FAILOVER] = await self._counted(counter, self._isolate(self.leader(), CLIENTS), 1)

    async def absence(self) -> None:
        """Measure the traffic while a node catches up on more writes than fit into a message."""
        await self.pause(1)
        node, writes = self.follower(), self.scaled(ABSENT_WRITES)
        await self.cluster.kill(node)
        await self.load(writes, away=[node], only_writes=True)
        await self.sleep(self.recovery_ns)
        before = self.cluster.costs()
        await self._restart(node)
        await self.sleep(self.recovery_ns)
        self.usage.sent_bytes = self.cluster.costs().since(before).bytes / writes
        self.usage.digests.append(self.cluster.world.hash)

    async def bounded(self) -> None:
        """Serve clients that come and go."""
        for _ in range(ROUNDS):
            await self._round()
            self.usage.sizes.append(self._sizes())
        self.usage.digests.append(self.cluster.world.hash)
        if self._of_base and not self._of_base.stall:
            await self._follow_leaks(self._of_base.sizes)

    async def _round(self) -> None:
        self.replace_clients()
        await self._serve(self.scaled(ROUND_OPERATIONS), clients=ROUND_CLIENTS)
        await self.sleep(self.recovery_ns)

    async def _isolate(self, node: str, writes: int) -> None:
        """Cut off a node, which still gets some ``writes``, while the others go on. Then let it catch up."""
        cut = await self.cluster.cut(self.links_of(node))
        if node in self.planned.served:
            await self.offer(writes, 0, set(self.cluster.nodes) - {node})
        await self.load(FAULT_OPERATIONS, clients=ROUND_CLIENTS, away=[node])
        await self.sleep(self.recovery_ns)
        await self.cluster.release(cut)
        await self.sleep(self.recovery_ns)

    async def _follow_leaks(self, of_base: Sequence[Sizes]) -> None:
        """Go on while an attribute seems to leak, because it may be a cache that is not full yet."""
        sizes, limited = self.usage.sizes, self.usage.limited
        later = sizes[-1]
        for _ in range(EXTENSIONS):
            found = leaks(of_base, sizes, limited)
            is_harmless = found.new <= max((1 + TOLERANCE) * found.old, METRICS["memory_growth"].least)
            # Snapshots are so frequent here that large ones would use up the gate's time.
            if is_harmless or later.snapshots > HOPELESS * of_base[-1].snapshots > 0:
                return
            for _ in range(ROUNDS):
                await self._round()
            earlier, later = later, self._sizes()
            limited.update(one for one in found.suspects if has_levelled_off(sizes, one, earlier, later))

    def _is_hopeless(self) -> bool:
        if self._of_base is None:
            return False
        sizes = (self._of_base.small, self.usage.small), (self._of_base.large, self.usage.large)
        return any(
            sum(new[SINGLE].values()) > HOPELESS * max(sum(old[SINGLE].values()), METRICS["work"].least)
            for old, new in sizes
            if SINGLE in old and SINGLE in new
        )

    async def _serve(self, operations: int, gap_ns: int = 0, **how: Any) -> None:
        done = await self.load(operations, gap_ns, **how)
        if not any(one.served for one in done):
            raise StallError("no operation succeeded")
        self._operations += len(done)
        await self.sleep(
            min(self.settle_ns / 5, self.recovery_ns) or GAP_NS
        )  # replication may follow the reply

    async def _restart(self, node: str) -> None:
        await self.cluster.start(node)
        await self.sleep(self.recovery_ns)

    async def _count_work(self, counter: WorkCounter, into: dict[str, Work]) -> None:
        writes, idle_ns = self.scaled(SINGLE_WRITES), 2 * self.recovery_ns
        into[IDLE] = await self._counted(counter, self.sleep(idle_ns), idle_ns / SECOND)
        into[SINGLE] = await self._counted(counter, self._serve(writes, GAP_NS, only_writes=True), writes)
        if not self._is_hopeless():
            into[HEAVY] = await self._counted(counter, self._serve(HEAVY_OPERATIONS), HEAVY_OPERATIONS)

    async def _counted(self, counter: WorkCounter, activity: Awaitable[object], per: float) -> Work:
        with counter.counting() as work:
            await activity
        self.usage.digests.append(self.cluster.world.hash)
        return {line: units / per for line, units in work.items()}

    def _counter(self) -> WorkCounter:
        return WorkCounter([self._log, *(node.honest_core for node in self._nodes)])

    def _sizes(self) -> Sizes:
        memory: Counter[Holder] = Counter()
        snapshots = disk = 0
        for node in self._nodes:
            memory += held(node.honest_core)
            files = {name: len(node.storage.files.read(name)) for name in node.storage.files.list()}
            snapshots += max((size for name, size in files.items() if name.startswith(SUMMARY)), default=0)
            disk += sum(files.values())
        return Sizes(self._operations, memory, snapshots, disk)


def measure_pair(spec: RunSpec, scenario: str, base: str) -> Pair:
    """Run a scenario on the base and on the working tree. Raises UsageError if one cannot be loaded."""
    old = _measure(in_version(spec, base), scenario, None)
    return old, _measure(spec, scenario, old)


def _measure(spec: RunSpec, scenario: str, of_base: Usage | None) -> Usage:
    run = LongRun(spec, of_base)
    scenarios = {GROWING: run.growing, BOUNDED: run.bounded, ABSENCE: run.absence}
    run.usage.stall = run.perform(scenarios[scenario])
    return run.usage
