"""The end of a short run's main phase (option ``short``): after the last heal, clients run until the system recovers.

That takes the place of the quiet period. A correct system serves a write, and its nodes catch up, within about one
recovery time. Any other keeps getting requests until the liveness checkers have enough failures for a verdict.
"""

from __future__ import annotations

from collections.abc import Collection, Container, Mapping
from typing import Protocol

import msgspec

from checkers.history import Op
from checkers.liveness.quorums import CONTESTED
from checkers.runs.stats import answers
from harness.planning.environment import Cluster
from harness.running.clients.client_threads import Interpreter
from workloads.generators import Context, Emission, Gen

POLLS = 4
"""how often in a recovery time the end is considered, and a write is sent"""
OVERDUE = 3
"""for how many recovery times requests go on after the longest allowance has passed"""
BACKLOG = 50
"""for how many recovery times the final reads wait for replicas that are still receiving updates"""


class ClusterWithPositions(Cluster, Protocol):
    positions: Mapping[tuple[str, str], int]
    """(kind of trace event, node) -> how far the running node has got, such as its commit index"""
    core: Container[str]
    """the nodes that replicate the log"""
    replicated_ns: int | None
    """when a ``status`` event last showed that a replica had gained updates"""


class EarlyEnd:
    """Decides when the main phase ends. ``reads`` names the workload's read-only operations."""

    def __init__(self, reads: frozenset[str]) -> None:
        self.over = False
        self.threads: Collection[int] | None = None
        """after the last heal, the clients of the nodes that remain"""
        self._reads = reads
        self._served = False

    def completed(self, op: Op) -> None:
        if self.threads is not None and op.f not in self._reads and answers(op):
            self._served = True

    async def wait(
        self,
        cluster: ClusterWithPositions,
        interpreter: Interpreter,
        nodes: list[str],
        recovery_ns: int,
        allowance_ns: int,
    ) -> None:
        """Send writes to ``nodes`` until one was served and all have caught up with it, or it is too late for
        that.
        """
        self.threads = interpreter.threads_of(nodes)
        goal: dict[str, int] | None = None
        allowed = allowance_ns // recovery_ns + 1
        for poll in range(POLLS * (OVERDUE + CONTESTED * allowed) if nodes else 0):
            if goal is not None and poll >= POLLS * (OVERDUE + allowed):
                break  # only elections get the longer allowance
            reached = [(kind, at) for (kind, node), at in cluster.positions.items() if node in nodes]
            if self._served and cluster.leader() not in (None, *nodes):
                break  # a half-connected leader need not reach every node
            if goal is None and self._served:
                goal = dict(sorted(reached))
            if goal is not None and all(
                cluster.positions.get((kind, node), 0) >= at
                for kind, at in goal.items()
                for node in nodes
                if kind == "status" or node in cluster.core
            ):
                break
            if goal is None or poll >= POLLS:
                interpreter.prompt(nodes[poll % len(nodes)], read=False)
            await cluster.sleep_until(cluster.now() + recovery_ns // POLLS)
        self.over = True
        interpreter.wake()


async def await_backlog(cluster: ClusterWithPositions, recovery_ns: int) -> None:
    """Wait until no replica has gained an update for one recovery time.

    The tiny limits of a short run throttle anti-entropy, so a backlog can take longer than the usual settling time.
    """
    for _ in range(BACKLOG):
        if cluster.replicated_ns is None or cluster.now() > cluster.replicated_ns + recovery_ns:
            return
        await cluster.sleep_until(cluster.now() + recovery_ns)


class UntilWell(msgspec.Struct, frozen=True):
    """A generator that yields the operations of ``gen`` until ``end`` is over."""

    end: EarlyEnd
    gen: Gen

    def op(self, ctx: Context) -> Emission:
        if self.end.over:
            return None
        if (threads := self.end.threads) is not None:
            free = tuple(thread for thread in ctx.free if thread in threads)
            ctx = Context(ctx.time, ctx.threads, free, ctx.processes, ctx.stream, ctx.asked)
        answer = self.gen.op(ctx)
        return None if answer is None else (answer[0], UntilWell(self.end, answer[1]))

    def update(self, ctx: Context, op: Op) -> Gen:
        self.end.completed(op)
        return UntilWell(self.end, self.gen.update(ctx, op))
