"""Measures the recovery time of a real cluster, holding each fault until the system has recovered from it.

The leader is cut off, then the next one is killed, then all nodes are restarted at once. Only acknowledged writes
count as service: a follower may serve reads, or reject a compare-and-set, all through a failover.

If the system does not report its leader, the trial targets the node that acknowledged the last write. If no other
node takes over from it, the recovery time is that of the restart. If a reported leader is never replaced, the
recovery time is assumed to be at least 8 seconds, unless the groups declare that it may not fail. Such a *fixed
primary* is away only briefly, and the recovery time is that of its return.

The trial waits up to 90 seconds for a failover, or 10 seconds if the system does not report its leader. If its time
is limited, a wait for a failover leaves a third of it for the restart. A slow failover is measured only once.
"""

from __future__ import annotations

import math
from collections.abc import AsyncIterator, Callable, Container, Iterable
from contextlib import asynccontextmanager
from functools import partial

import msgspec

from checkers.history import Op
from checkers.liveness.streaks import only_reads
from checkers.runs.stats import refused
from harness.errors import UsageError
from harness.live.cluster import LiveCluster
from harness.planning.environment import Cluster
from harness.planning.plan import Plan
from harness.planning.spec import SECOND
from harness.planning.system_under_test import SystemUnderTest
from harness.running import phases
from harness.running.clients import phase_requests
from harness.running.clients.client_threads import Interpreter
from harness.running.drivers.user_functions import Functions
from harness.running.verdict.stop_at_first_violation import Until
from nemeses import registry as nemeses
from nemeses.fault import Fault

LIMIT_S = 90.0
"""the longest failover or restart that can be measured"""
UNLED_LIMIT_S = 10.0
"""the limit for a failover if the system reports no leader, and so may have no failover at all"""
UNLED_RESTART_S = 30.0
"""the limit for the restart of such a system"""
FIXED_LIMIT_S = 2.0
"""the limit for a failover that the groups do not promise"""
REJOIN_S = 15.0
"""how long the next fault waits for the node that the last one hit"""
SLOW_S = 15.0
"""a failover that takes longer is not measured a second time"""
FAILOVER_SHARE = 2 / 3
HELD_MS = 200
"""the shortest fault in a run that repeats the trial"""
POLL_NS = SECOND // 50
SHAPES = (("partition", "isolated-leader", "leader"), ("kill", "leader", "leader"), ("kill", "all", "all"))


class Recovery(msgspec.Struct):
    """What a trial measured, in seconds. None: it was not seen."""

    failover_s: float | None = None
    """the longest time from a fault on the leader to a write that another node acknowledged. Unless ``led``, the
    fault hit the last node that wrote, which the others may not have needed."""
    restart_s: float | None = None
    """the longest time from a restart to the next acknowledged write, if one came after each"""
    waited_s: float = 0.0
    """how long a fault on the leader was held in vain; 0 if another node always took over"""
    led: bool = False
    """whether the system reports its leader"""
    stalled_s: float = 0.0
    """how long no write was acknowledged after a fault had ended, if the trial gave up waiting for one"""
    hurried: bool = False
    """whether the trial gave up a wait early, because its time was limited"""
    request_s: float = 0.0
    """how long nine in ten successful requests took at most, before the first fault"""
    error: str = ""
    """why a node could not be brought back after a fault"""
    crash: str = ""
    """how the first node ended that exited by itself"""
    faults: list[Fault] = []
    """the faults that were injected, with their times since the trial began"""
    history: list[Op] = []
    logs: dict[str, bytes] = {}
    """the end of each node's log, if the caller collects them"""
    writers: list[str] = []
    """as from ``writers_in``, before the first fault"""
    has_fixed_primary: bool = False

    @property
    def has_stayed_down(self) -> bool:
        """Whether the cluster did not come back from the last of ``faults``."""
        return bool(self.faults and (self.stalled_s or self.error))


def faults(able: Container[str]) -> list[Fault]:
    """Return the trial's faults of the families in ``able``. The trial ignores their times."""
    return [
        Fault(start_ms=number, stop_ms=number + 1, family=family, shape=shape, target=target)
        for number, (family, shape, target) in enumerate(SHAPES)
        if family in able
    ]


def writers_in(history: Iterable[Op], reads: frozenset[str], leader: str | None) -> list[str]:
    """Return the nodes that acknowledged writes; only the ``leader`` if there is one, as others pass them on."""
    if leader is not None:
        return [leader]
    return sorted({op.node for op in history if op.node and op.type == "ok" and not only_reads(op, reads)})


def is_indispensable(system: SystemUnderTest, node: str) -> bool:
    """Return whether a node is a group of its own, which may not fail."""
    return any(group.nodes == (node,) and not group.may_fail for group in system.groups)


def crash_in(cluster: Cluster, system: SystemUnderTest) -> str:
    """Describe a node that is down because it exited by itself; "" if none is. Services may be jobs, which end."""
    if system.has_services or not isinstance(cluster, LiveCluster):
        return ""
    return next((f"{node} {why}" for node in cluster.nodes if (why := cluster.exit_reason(node))), "")


def may_exit(system: SystemUnderTest) -> bool:
    """Return whether a run might excuse a node's exit."""
    return system.is_supervised or system.promises.panics_by_design


class _Service:
    """A sink of ops that keeps, for each node, when the last operation began that it served or rejected."""

    def __init__(self, reads: frozenset[str]) -> None:
        self._reads = reads
        self._began: dict[int | str, int] = {}
        self._writes = False
        self.served: dict[str | None, int] = {}
        """Only writes count, if the workload has any."""
        self.responded: dict[str | None, int] = {}
        self.latencies: list[int] = []
        self.history: list[Op] = []

    def record(self, op: Op) -> Op:
        op = msgspec.structs.replace(op, index=len(self.history))
        self.history.append(op)
        if op.type == "invoke":
            self._began[op.process] = op.time
            self._writes |= op.f not in self._reads
        elif (began := self._began.pop(op.process, None)) is not None:
            if op.type == "ok" or refused(op.error):
                self.responded[op.node] = max(began, self.responded.get(op.node, 0))
            if op.type == "ok" and not (self._writes and op.f in self._reads):
                self.latencies.append(op.time - began)
                self.served[op.node] = max(began, self.served.get(op.node, 0))
        return op

    def serves(self, since: int, besides: str = "") -> bool:
        return any(began >= since for node, began in self.served.items() if node != besides)

    def responds(self, since: int, node: str) -> bool:
        return self.responded.get(node, -1) >= since


class FailoverTrial:
    """A trial of the plan's workload and ``faults``. ``found`` is filled as it goes, so an error loses nothing."""

    def __init__(self, planned: Plan) -> None:
        self._planned = planned
        self._service = _Service(planned.workload.reads)
        self._over = False
        self._end_s = math.inf
        self._began = 0
        self.found = Recovery(history=self._service.history)

    async def run(self, cluster: Cluster, within_s: float = math.inf) -> None:
        """Measure on a cluster that has started, and stop waiting for it after ``within_s``."""
        planned, found = self._planned, self.found
        self._began = cluster.now()
        self._end_s = cluster.now() / SECOND + within_s
        caller = partial(phases.caller_of(planned, cluster), cluster)
        setup_call = phases.setup_caller(planned, cluster, cluster)
        await phase_requests.set_up(
            planned.workload,
            cluster,
            setup_call,
            absent=set(cluster.nodes) - set(planned.served),
            follows_leader=planned.sut.is_probed,
        )
        functions = Functions(planned, cluster, self._service)
        await functions.set_up()
        workload, served = functions.clients(planned)
        clients = Interpreter(
            workload,
            cluster,
            self._service,
            served,
            planned.spec.clients(),
            lambda process: caller(process=process),
            planned.streams.stream("generator"),
            routing=phases.routing_of(planned, cluster),
        )

        async def load() -> None:
            await clients.run(Until(lambda: self._over, phase_requests.main(planned, cluster)))

        cluster.spawn(load())
        try:
            if await _took_s(cluster, partial(self._service.serves, 0), REJOIN_S) is None:
                return
            await cluster.sleep_until(cluster.now() + SECOND)  # for the leader to be reported
            latencies = sorted(self._service.latencies)
            found.request_s = latencies[len(latencies) * 9 // 10] / SECOND
            found.writers = writers_in(self._service.history, planned.workload.reads, cluster.leader())
            for fault in planned.schedule.faults:
                found.crash = found.crash or crash_in(cluster, planned.sut)  # A fault may restart that node.
                if found.stalled_s or self._left_s(cluster) <= 2 * (found.restart_s or 0.0):
                    break
                if fault.target == "all":
                    await self._restart(cluster, fault)
                elif len(served) > 1 and self._has_time_for_failover(cluster):
                    await self._fail_over(cluster, fault)
        except UsageError as e:
            found.error = str(e)
            raise
        finally:
            self._over = True
            found.crash = found.crash or crash_in(cluster, planned.sut)

    @asynccontextmanager
    async def _applied(self, fault: Fault, cluster: Cluster, repeated: Fault) -> AsyncIterator[None]:
        """Hold ``fault`` during the block, and note ``repeated`` with its times for a run that repeats the trial."""
        start_ms = (cluster.now() - self._began) * 1000 // SECOND
        port = self._planned.sut.exemptions.port_of(fault, cluster)
        async with nemeses.get(fault.family).applied(fault, port, self._planned.streams.stream("nemesis")):
            yield
            stop_ms = max(start_ms + HELD_MS, (cluster.now() - self._began) * 1000 // SECOND)
            self.found.faults.append(msgspec.structs.replace(repeated, start_ms=start_ms, stop_ms=stop_ms))

    def _left_s(self, cluster: Cluster) -> float:
        return max(0.0, self._end_s - cluster.now() / SECOND)

    def _has_time_for_failover(self, cluster: Cluster) -> bool:
        last_s = self.found.failover_s or 0.0
        was_in_vain = self.found.waited_s or self.found.has_fixed_primary
        return not was_in_vain and last_s < min(SLOW_S, self._left_s(cluster) / 4)

    async def _fail_over(self, cluster: Cluster, fault: Fault) -> None:
        service, found = self._service, self.found
        leader = cluster.leader()
        found.led |= leader is not None
        hit = leader or str(max(service.served, key=service.served.__getitem__))
        if not self._planned.sut.exemptions.targets([hit], fault.family):
            return
        usual_s = UNLED_LIMIT_S if leader is None else LIMIT_S
        may_be_fixed = found.writers == [hit] and is_indispensable(self._planned.sut, hit)
        limit_s = min(FIXED_LIMIT_S if may_be_fixed else usual_s, FAILOVER_SHARE * self._left_s(cluster))
        aimed = msgspec.structs.replace(fault, target=(hit,), shape="explicit")
        async with self._applied(aimed, cluster, fault if leader else aimed):
            # Clients of other nodes may still reach the old leader, so their writes alone show no failover.
            since = cluster.now()
            elected_s = await _took_s(
                cluster, lambda: not leader or cluster.leader() not in (None, hit), limit_s
            )
            serves = partial(service.serves, cluster.now(), hit)
            if elected_s is not None and await _took_s(cluster, serves, limit_s - elected_s) is not None:
                found.failover_s = max(found.failover_s or 0.0, (cluster.now() - since) / SECOND)
            elif may_be_fixed:
                found.has_fixed_primary = True
            else:
                found.waited_s, found.hurried = limit_s, limit_s < usual_s
        await self._recover(
            cluster, cluster.now(), restarted=fault.family == "kill" or found.has_fixed_primary
        )
        rejoin_s = min(REJOIN_S, self._left_s(cluster) / 2)
        await _took_s(cluster, partial(service.responds, cluster.now(), hit), rejoin_s)
        await cluster.sleep_until(cluster.now() + int(min(2.0, found.failover_s or 0.0) * SECOND))

    async def _restart(self, cluster: Cluster, fault: Fault) -> None:
        async with self._applied(fault, cluster, fault):
            since = cluster.now()
        await cluster.tend()
        await self._recover(cluster, since, restarted=True)

    async def _recover(self, cluster: Cluster, since: int, *, restarted: bool) -> None:
        found = self.found
        usual_s = LIMIT_S if found.led else UNLED_RESTART_S
        limit_s = min(usual_s, self._left_s(cluster))
        system, serves = self._planned.sut, partial(self._service.serves, since)

        def is_dead() -> bool:
            has_crashed = crash_in(cluster, system) and not system.is_supervised
            return bool(has_crashed) and not any(map(cluster.up, cluster.nodes))

        await _took_s(cluster, lambda: serves() or is_dead(), limit_s)
        outage_s = (cluster.now() - since) / SECOND
        if not serves():
            found.restart_s, found.stalled_s = None, outage_s
            found.hurried |= limit_s < usual_s
        elif restarted:
            found.restart_s = max(found.restart_s or 0.0, outage_s)
        elif found.failover_s is not None:  # the return of a node can cause another election
            found.failover_s = max(found.failover_s, outage_s)


async def _took_s(cluster: Cluster, done: Callable[[], bool], limit_s: float) -> float | None:
    """Wait until ``done()``, and return how many seconds that took; None after ``limit_s``."""
    began = cluster.now()
    while not done():
        if cluster.now() - began > limit_s * SECOND:
            return None
        await cluster.sleep_until(cluster.now() + POLL_NS)
    return (cluster.now() - began) / SECOND
