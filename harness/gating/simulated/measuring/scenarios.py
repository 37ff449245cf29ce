"""The scenarios in which the gate measures a protocol. Each runs on a new simulated cluster, and waits for the
cluster instead of following a schedule, so it lasts no longer than it must.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Sequence
from itertools import cycle, permutations
from statistics import fmean

import msgspec

from checkers.formatting import quantiles_ms
from checkers.runs.stats import refused
from harness.comparing.metrics import COSTS
from harness.gating.costs.rejected_requests import Response, responses
from harness.gating.simulated.measuring.loaded_cluster import Done, LoadedCluster, StallError
from harness.planning.plan import Plan, looked_up
from harness.planning.spec import MS, SECOND, RunSpec
from harness.sim import probes
from harness.sim.environment import seldom_collecting
from harness.sim.node import SimNode
from nemeses.port import LinkRule

Key = tuple[str, str]
"""the name of a metric, and the circumstances in which it was measured"""

OPERATIONS, GAP_NS = 80, 10 * MS
"""steady load"""
BUSY_OPERATIONS, BUSY_CLIENTS = 240, 32
MISSED = 60
"""the number of writes that a node has to catch up on"""
BYZANTINE_SHARE = 0.4
"""Byzantine protocols get this share of single operations, because each one takes messages between all nodes."""
BRIDGED_WRITES, BRIDGED_RECOVERIES = 12, 2
"""While a node reaches only the leader, the others get this many writes, spread over this many recovery times."""
SLOW_LINK = LinkRule(delay_us=10_000)
POSITION = "apply"
NO_CATCH_UP = "did not catch up"
REPAIR_MESSAGES = "repair_messages"
"""no metric: it only gives the size of the messages in ``repair_bytes``"""


class Measurements(msgspec.Struct):
    """What one run measured. ``stall`` says why it ended early, and ``digest`` hashes the times of all steps."""

    values: dict[Key, float]
    stall: str
    digest: int
    responses: Counter[Response] = msgspec.field(default_factory=Counter)


class MeasuredCluster(LoadedCluster):
    """A cluster with the measurements so far. Repeated measurements are averaged."""

    def __init__(self, planned: Plan, make_node: Callable[..., SimNode] = SimNode) -> None:
        probes.attach()
        super().__init__(planned, make_node)
        self.values: dict[Key, list[float]] = defaultdict(list)
        self.responses: Counter[Response] = Counter()
        self.settle_ns = int(planned.sut.settle_s * SECOND)
        self.targets = planned.sut.exemptions.targets(self.cluster.nodes)
        """the nodes that may get faults"""
        self.spares = cycle(self.cluster.nodes[self.cluster.size :])

    def perform(self, scenario: Callable[[], Awaitable[None]]) -> str:
        """Start the cluster and run a scenario. Return why it stalled; "" if it did not."""

        async def whole() -> None:
            await self.start()
            await scenario()
            self.check()

        try:
            with seldom_collecting():
                self.cluster.drive(whole())
        except StallError as e:
            return str(e)
        return ""

    def scaled(self, operations: int) -> int:
        return int(operations * BYZANTINE_SHARE) if self.cluster.may_lie else operations

    def took(self, name: str, when: str, ns: int) -> None:
        self.values[name, when].append(ns / SECOND)

    def follower(self, turn: int = 0) -> str:
        """Return a node that may fail and does not lead."""
        nodes = [node for node in self.expendable() if node != self.cluster.leader()] or self.expendable()
        return nodes[-1 - turn % len(nodes)]

    def leader(self, turn: int = 0) -> str:
        """Return the leader if there is one that may fail, and else any node that may."""
        leader = self.cluster.leader()
        return leader if leader is not None and leader in self.expendable() else self.follower(turn)

    def expendable(self) -> list[str]:
        grouped = [node for group in self.planned.sut.groups if group.may_fail for node in group.nodes]
        return grouped or [
            node for node in self.cluster.members if node in self.cluster.core and node in self.targets
        ]

    def links_of(self, node: str) -> list[tuple[str, str]]:
        return [link for link in permutations(self.targets, 2) if node in link]

    async def measure_load(self, when: str, load: Awaitable[list[Done]]) -> list[Done]:
        """Measure the costs and the tail latency of some operations, and return those that a node did not reject."""
        before = self.cluster.costs()
        done = await load
        self.responses += responses(one.op for one in done)
        await self.sleep(self.settle_ns / 5 or GAP_NS)  # replication may follow the reply
        costs, served = self.cluster.costs().since(before), sum(one.served for one in done)
        if not served:
            raise StallError(f"no operation succeeded {when}")
        for name in COSTS:
            self.values[name, when].append(getattr(costs, name) / served)
        self.values["unanswered", when].append(1 - served / len(done))
        timed = [one for one in done if one.served or not refused(one.op.error)]
        self.values["latency_p99", when].append(_quantile_s(timed, "p99"))
        return timed

    def measure_median(self, when: str, done: list[Done]) -> None:
        """Measure reads and writes apart, and at each node. A median of them all would jump from kind to kind."""
        alike: dict[tuple[bool, str | None], list[Done]] = defaultdict(list)
        for one in done:
            alike[one.is_read, one.invoke.node].append(one)
        for (is_read, _), some in alike.items():
            kind = "reads" if is_read else "writes"
            self.values["latency_p50", f"of {kind} {when}"] += [_quantile_s(some, "p50")] * len(some)

    async def catch_up(self, node: str, when: str) -> int:
        """Wait until a node that has just come back has what the others have, and return how long that took."""
        cluster, began, behind = self.cluster, self.cluster.now(), f"{node} {NO_CATCH_UP} {when}"
        if is_compared(self.planned):
            return await self.until(self.reads_agree, behind)
        if goal := max((at for (kind, _), at in cluster.positions.items() if kind == POSITION), default=0):

            async def has_applied() -> bool:
                return cluster.positions.get((POSITION, node), 0) >= goal

            return await self.until(has_applied, behind)

        # The protocol reports no positions. The node has caught up when it has written to its log, and then stopped.
        async def has_stored() -> bool:
            return began < self.synced_ns.get(node, 0) < cluster.now() - 2 * self.recovery_ns

        await self.until(has_stored, behind)
        return self.synced_ns[node] - began

    async def measure_repair(self, node: str, when: str) -> None:
        """Measure how a node catches up. Its links are slow meanwhile, so that each round trip shows."""
        before = self.cluster.costs()
        slow = await self.cluster.shape(self.links_of(node), SLOW_LINK)
        self.took("convergence", when, await self.catch_up(node, when))
        await self.cluster.release(slow)
        await self.cluster.sleep_until(before.ns + 2 * self.recovery_ns)
        costs = self.cluster.costs().since(before)
        self.values["repair_bytes", when].append(costs.bytes)
        self.values[REPAIR_MESSAGES, when].append(costs.messages)


def _quantile_s(done: Sequence[Done], name: str) -> float:
    return quantiles_ms([one.ns for one in done])[name] / 1000


def is_compared(planned: Plan) -> bool:
    """Return whether the workload's final reads show if the nodes have converged."""
    return "convergence" in planned.workload.checkers and planned.workload.final is not None


async def steady(run: MeasuredCluster) -> None:
    """Reads and writes that seldom overlap."""
    await run.pause(1)
    when = "under steady load"
    run.measure_median(when, await run.measure_load(when, run.load(run.scaled(OPERATIONS), GAP_NS)))


async def busy(run: MeasuredCluster) -> None:
    """Many clients that never pause, so that batches fill."""
    await run.pause(1)
    when = "under heavy load"
    run.measure_median(when, await run.measure_load(when, run.load(BUSY_OPERATIONS, clients=BUSY_CLIENTS)))


async def idle(run: MeasuredCluster) -> None:
    """No requests, after enough writes that a message with the whole state would be large."""
    await run.load(MISSED, only_writes=True)
    await run.sleep(run.settle_ns + 2 * run.recovery_ns)
    before = run.cluster.costs()
    await run.pause(12)
    costs = run.cluster.costs().since(before)
    for name in COSTS:
        run.values[f"idle_{name}", ""].append(getattr(costs, name) * SECOND / costs.ns)


async def failover(run: MeasuredCluster) -> None:
    """The leader crashes, several times. Without a leader, the longest wait counts until its turn has passed."""
    cluster, when = run.cluster, "after a crash"
    for turn in range(run.scaled(5)):
        await run.pause(1)
        node, is_led = run.leader(turn), cluster.leader() is not None
        await cluster.kill(node)
        waits = [await run.first_write(when, [node])]
        if not is_led:
            done = await run.load(len(cluster.nodes), clients=1, away=[node], only_writes=True)
            waits += [one.ns for one in done]
        run.took("failover", when, max(waits))
        await cluster.start(node)
        await run.pause(1)
        await run.first_write("after a restart")


async def detection(run: MeasuredCluster) -> None:
    """A node crashes, and the others drop it from their lists of members."""
    cluster = run.cluster
    await run.pause(1)
    node = run.follower()
    await cluster.kill(node)

    async def is_dropped() -> bool:
        return not any(node in members for members in (await cluster.roster()).values())

    run.took("detection", "", await run.until(is_dropped, f"the others did not notice the crash of {node}"))


async def lost_quorum(run: MeasuredCluster) -> None:
    """All nodes restart. Then all are cut off from one another, for long enough that their timeouts may grow."""
    cluster = run.cluster
    for _ in range(2):
        await run.load(len(cluster.nodes), only_writes=True)
        for node in run.targets:
            await cluster.kill(node)
        for node in run.targets:
            await cluster.start(node)
        run.took("quorum_recovery", when := "after all nodes restart", await run.first_write(when))
        await run.pause(1)
        cut = await cluster.cut(permutations(run.targets, 2))
        await run.offer(len(cluster.nodes), GAP_NS)
        await run.pause(6)
        await cluster.release(cut)
        run.took("quorum_recovery", when := "after a total partition", await run.first_write(when))
        await run.pause(1)


async def partition(run: MeasuredCluster) -> None:
    """The leader is cut off and still gets writes, while the others go on."""
    cluster = run.cluster
    # Replicas that find one another by a slow timer converge at a random time, so they get more and lighter turns.
    turns = max(2, 18 // len(cluster.nodes)) if is_compared(run.planned) else 2
    for turn in range(turns):
        writes = run.scaled(MISSED) * 2 // turns
        await run.pause(1)
        node = run.leader(turn)
        cut = await cluster.cut(run.links_of(node))
        if node in run.planned.served:
            await run.offer(writes // 3, MS, set(cluster.nodes) - {node})
        await run.first_write("during a partition", [node])
        await run.load(writes, clients=4, away=[node], only_writes=True)
        await run.pause(0.5)
        await run.pause(1.5)  # the others may give the node up for dead
        await cluster.release(cut)
        await run.measure_repair(node, "after a partition")


async def partial_partition(run: MeasuredCluster) -> None:
    """Each node in turn reaches only the leader, which still reaches all. A protocol may prefer any of them."""
    cluster, when = run.cluster, "during a partial partition"
    writes = run.scaled(BRIDGED_WRITES)
    gap_ns = BRIDGED_RECOVERIES * run.recovery_ns // writes
    unanswered, leader_changes = [], 0
    for node in run.expendable():
        isolation = await cluster.cut(run.links_of(node))
        await run.first_write("during a partition", [node])  # If the node was the leader, another one is now.
        bridge = await cluster.cut([link for link in run.links_of(node) if cluster.leader() not in link])
        await cluster.release(isolation)
        changes_before = run.leader_changes
        done = await run.offer(writes, gap_ns, [node])
        leader_changes += run.leader_changes - changes_before
        unanswered.append(1 - fmean(one.served for one in done))
        await cluster.release(bridge)
        await run.first_write("after a partial partition")
    run.values["unanswered", when].append(max(unanswered))
    run.values["leader_changes", when].append(leader_changes)


SCENARIOS: dict[str, Callable[[MeasuredCluster], Awaitable[None]]] = {
    "steady load": steady,
    "heavy load": busy,
    "idle": idle,
    "failover": failover,
    "crash detection": detection,
    "lost quorum": lost_quorum,
    "partition": partition,
    "partial partition": partial_partition,
}


def measure(spec: RunSpec, scenario: str) -> Measurements:
    """Run a scenario. Raises UsageError if the protocol cannot be loaded."""
    run = MeasuredCluster(looked_up(spec))
    stall = run.perform(lambda: SCENARIOS[scenario](run))
    values = {} if stall else {key: fmean(repeated) for key, repeated in run.values.items()}
    return Measurements(values, stall, run.cluster.world.hash, run.responses)
