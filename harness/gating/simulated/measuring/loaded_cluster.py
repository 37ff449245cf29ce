"""A simulated cluster with clients that a scenario controls. It has no files, checkers or invariants."""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable, Collection, Sequence
from functools import partial
from typing import Any, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from checkers.history import Op
from checkers.runs.stats import answers, error_code
from harness.errors import UsageError, one_line
from harness.planning.plan import Plan
from harness.planning.random_streams import Stream, mix
from harness.planning.spec import MS, SECOND
from harness.running import phases
from harness.running.clients import phase_requests
from harness.running.clients.client_threads import Interpreter, is_read
from harness.running.verdict.stop_at_first_violation import Until
from harness.sim.cluster import SimCluster, link_maker
from harness.sim.node import SimNode
from nodes import panics
from workloads.generators import Context, Emission, Gen, Pending

CLIENTS = 48
PATIENCE, PATIENCE_NS = 20, 20 * SECOND
"""A cluster has stalled if it keeps a scenario waiting for this many recovery times, and for at least this long."""
POLL_NS, POLL_SHARE = 8 * MS, 8
"""The pause between two attempts: the time waited so far divided by ``POLL_SHARE``, and at least ``POLL_NS``."""
RETRY_NS = MS // 10
"""the first pause of a client that a node has sent elsewhere; a longer one would hide the cluster's own latency"""
WRITE_DRAWS = 20
ABORTED = 30


class StallError(Exception):
    """The cluster did not do what a scenario waited for. The message says what that was."""


class Done(NamedTuple):
    """A completed operation. It is ``served`` if it succeeded or failed for a legitimate reason."""

    invoke: Op
    op: Op
    is_read: bool

    @property
    def ns(self) -> int:
        return self.op.time - self.invoke.time

    @property
    def served(self) -> bool:
        return answers(self.op) or error_code(self.op.error) == ABORTED


class _Paced(Struct, frozen=True):
    """A generator that sends the operations of ``gen`` to ``nodes`` in turn, up to the one with the number ``last``.

    Each operation has a random stream of its own. So both versions get the same reads and writes, whatever their
    timing is.
    """

    gen: Gen
    key: int
    number: int
    last: float
    nodes: Sequence[str]
    clients: int
    gap_ns: Callable[[], int]
    wanted: Callable[[Op], bool]
    due: int = 0

    def op(self, ctx: Context) -> Emission:
        if self.number >= self.last:
            return None
        stream = Stream(mix(self.key ^ self.number))
        gap_ns = self.gap_ns() * stream.between(50, 150) // 100
        free = tuple(thread for thread in ctx.free if thread < self.clients)
        own = Context(ctx.time, ctx.threads, free, ctx.processes, stream, ctx.asked)
        for _ in range(WRITE_DRAWS):
            if (emitted := self.gen.op(own)) is None:
                return None
            op, after = emitted
            if isinstance(op, Pending):
                return op, replace(self, gen=after)
            if self.wanted(op):
                break
        assert isinstance(op, Op)
        op.time = max(op.time, self.due)
        if op.node not in self.nodes:
            op.node = self.nodes[self.number % len(self.nodes)]
        return op, replace(self, gen=after, number=self.number + 1, due=op.time + gap_ns)

    def update(self, ctx: Context, op: Op) -> Gen:
        return replace(self, gen=self.gen.update(ctx, op))


class LoadedCluster:
    """The cluster of a plan. ``recovery_ns`` is the scale of all waits, and is the same for both versions."""

    def __init__(self, planned: Plan, make_node: Callable[..., SimNode] = SimNode) -> None:
        spec = planned.spec
        self.planned = planned
        self.recovery_ns = int((spec.recovery_s or 1.0) * SECOND)
        self.patience_ns = max(PATIENCE_NS, PATIENCE * self.recovery_ns)
        self.synced_ns: dict[str, int] = {}
        """node -> when it last completed a sync"""
        self.flooded = 0
        """the number of operations in the latest flood"""
        self.leader_changes = 0
        """how often a node has become the leader"""
        self._leader: str | None = None
        self._defect = ""
        self.cluster = SimCluster(
            replace(spec, options={**spec.options, "short": True}),  # nodes then do not measure their state
            replace(planned.sut.as_protocol, invariants=(), step_invariants=()),
            planned.streams,
            observers=[self._observe],
            parts=(make_node, link_maker(spec)),
        )
        self._gen = planned.workload.generator(planned.workload_options)
        self._key, self._number = planned.streams.stream("operations").bits(), 0
        self._began: dict[int | str, Op] = {}
        self._done: list[Done] = []
        self._written_ns: int | None = None
        self._generation = 0
        self._clients = self._interpreter(0, CLIENTS)
        self._probes = self._interpreter(10**6, CLIENTS, sessions=False)
        self._readers = self._interpreter(2 * 10**6, len(planned.served), sessions=False)

    def _interpreter(self, first: int, threads: int, **settings: Any) -> Interpreter:
        planned, cluster = self.planned, self.cluster
        caller = partial(phases.caller_of(planned, cluster), cluster, pause_ns=RETRY_NS, **settings)
        stream = planned.streams.stream("generator")
        return Interpreter(
            planned.workload,
            cluster,
            self,
            planned.served,
            threads,
            lambda p: caller(process=first + p),
            stream,
        )

    def replace_clients(self) -> None:
        """Let clients with new names make the further load."""
        self._generation += 1
        self._clients = self._interpreter((2 + self._generation) * 10**6, CLIENTS)

    def serving(self, away: Collection[str] = ()) -> Sequence[str]:
        """Return the nodes that take requests, without the spares, and without those ``away`` if any remain."""
        spares = self.cluster.nodes[self.cluster.size :]
        nodes = [node for node in self.planned.served if node not in spares]
        return [node for node in nodes if node not in away] or nodes

    def _observe(self, _index: int, time: int, node: str, kind: str, data: dict[str, Any]) -> None:
        if kind == "synced":
            self.synced_ns[node] = time
        elif kind == "role" and self.cluster.leader() != self._leader:
            self._leader = self.cluster.leader()
            self.leader_changes += self._leader is not None
        elif kind == panics.KIND:
            self._defect = self._defect or one_line(f"{node} crashed ({data.get('why')})")
        elif kind == "storm":
            self._defect = self._defect or f"{node} caused a message storm"

    def record(self, op: Op) -> Op:
        """Take an op from a client (``Sink``)."""
        if op.type == "invoke":
            self._began[op.process] = op
        elif op.process in self._began:
            self._done.append(
                done := Done(self._began.pop(op.process), op, is_read(op, self.planned.workload))
            )
            if self._written_ns is None and op.type == "ok" and not done.is_read:
                self._written_ns = op.time
        return op

    def check(self) -> None:
        """Raise StallError if a node has crashed or has caused a message storm."""
        if self._defect:
            raise StallError(self._defect)

    async def start(self) -> None:
        """Start the nodes, and wait until they serve."""
        planned, cluster = self.planned, self.cluster
        await cluster.start_all()
        call = phases.setup_caller(planned, cluster, cluster)
        try:
            await phase_requests.set_up(
                planned.workload, cluster, call, absent=set(cluster.nodes) - set(self.serving())
            )
        except UsageError as e:
            raise StallError(str(e)) from e
        await self.first_write("after the start")

    async def sleep(self, ns: float) -> None:
        await self.cluster.sleep_until(self.cluster.now() + int(ns))

    async def pause(self, recoveries: float) -> None:
        """Sleep for about this many recovery times. The length varies, so that faults meet timers in any phase."""
        await self.sleep(
            recoveries * self.recovery_ns * self.planned.streams.stream("pauses").between(75, 125) / 100
        )

    async def load(
        self,
        count: int,
        gap_ns: int = 0,
        *,
        clients: int = CLIENTS,
        away: Collection[str] = (),
        only_writes: bool = False,
    ) -> list[Done]:
        """Perform ``count`` operations, about ``gap_ns`` apart, at the nodes that are not ``away``."""
        return await self._run(self._clients, count, lambda: gap_ns, self.serving(away), clients, only_writes)

    async def offer(self, count: int, gap_ns: int, away: Collection[str] = ()) -> list[Done]:
        """Send ``count`` writes that may well fail, and do not retry them."""
        return await self._run(self._probes, count, lambda: gap_ns, self.serving(away))

    async def flood(self, count: int, nodes: Sequence[str], within_ns: int, end_ns: int) -> None:
        """Let new clients send ``count`` operations to ``nodes`` in turn. They give up at about ``end_ns``."""
        self._generation += 1
        self.flooded = count
        timeout_ns = end_ns - self.cluster.now() - within_ns
        clients = self._interpreter(
            (2 + self._generation) * 10**6, count, sessions=False, timeout_ns=timeout_ns
        )
        await self._run(clients, count, lambda: within_ns // count, nodes, count, only_writes=False)

    async def first_write(self, when: str, away: Collection[str] = ()) -> int:
        """Send writes until one is acknowledged, and return how long that took. Raises StallError."""
        began = self.cluster.now()

        def is_over() -> bool:
            return (
                self._written_ns is not None
                or self.cluster.now() > began + self.patience_ns
                or bool(self._defect)
            )

        gap_ns = partial(self._poll_ns, began)
        await self._run(self._probes, math.inf, gap_ns, self.serving(away), is_over=is_over)
        if self._written_ns is None:
            raise self._stalled(f"no write was acknowledged {when}")
        return self._written_ns - began

    async def _run(
        self,
        interpreter: Interpreter,
        count: float,
        gap_ns: Callable[[], int],
        nodes: Sequence[str],
        clients: int = CLIENTS,
        only_writes: bool = True,
        is_over: Callable[[], bool] = lambda: False,
    ) -> list[Done]:
        self._done, self._written_ns = [], None

        def wanted(op: Op) -> bool:
            return not (only_writes and is_read(op, self.planned.workload))

        end = self.cluster.now() + 2 * self.patience_ns
        paced = _Paced(
            self._gen, self._key, self._number, self._number + count, nodes, clients, gap_ns, wanted
        )
        rest = await interpreter.run(Until(lambda: is_over() or self.cluster.now() > end, paced))
        assert isinstance(rest, Until)
        assert isinstance(rest.gen, _Paced)
        # The number of attempts differs between the versions, and must not shift the operations that follow.
        self._gen, self._number = rest.gen.gen, (self._number >> 32) + 1 << 32
        self.check()
        return self._done

    async def until(self, holds: Callable[[], Awaitable[bool]], otherwise: str) -> int:
        """Poll until ``holds()``, and return how long that took. Raises StallError, which says ``otherwise``."""
        began = self.cluster.now()
        while not await holds():
            if self._defect or self.cluster.now() > began + self.patience_ns:
                raise self._stalled(otherwise)
            await self.sleep(self._poll_ns(began))
        return self.cluster.now() - began

    async def reads_agree(self) -> bool:
        """Return whether the workload's final reads give the same values at all nodes that serve reads."""
        self._done = []
        await self._readers.run(phase_requests.final(self.planned, self.cluster))
        return phase_requests.agree([done.op for done in self._done])

    def _poll_ns(self, began: int) -> int:
        return max(POLL_NS, (self.cluster.now() - began) // POLL_SHARE)

    def _stalled(self, what: str) -> StallError:
        return StallError(self._defect or f"{what} within {self.patience_ns / SECOND:g} s")
