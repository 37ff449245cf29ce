"""The faults under which backlogs build up and leaks show, and the scenarios that are made of them."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from functools import partial
from itertools import permutations
from typing import Literal, NamedTuple

from harness.gating.simulated.measuring.scenarios import MeasuredCluster
from harness.running.clients.caller import client_name
from harness.sim.malformed import spoiled
from nemeses.port import Damage, DiskTrouble, Lie, Link, LinkRule
from nemeses.types.disk import LOST
from workloads.port import CallTimeoutError

Need = Literal["", "failure", "leader", "liar", "spare", "spares", "hand-over", "lost disk", "no quorum"]
SHARE_PPM = 300_000
"""the share of the messages that a lossy link or a Byzantine node affects"""
FIRST_CLIENT = 2_000_000_000


class StressFault(NamedTuple):
    """A fault at one node, which is the leader if the fault ``needs`` one. It lasts for ``recoveries``."""

    applied: Callable[[MeasuredCluster, str], AbstractAsyncContextManager[None]]
    needs: Need = "failure"
    recoveries: float = 1.0
    is_lasting: bool = False
    """whether it stays from round to round, because its end may free what has leaked"""


@asynccontextmanager
async def _nothing(_run: MeasuredCluster, _node: str) -> AsyncIterator[None]:
    yield


@asynccontextmanager
async def _cut(
    links: Callable[[MeasuredCluster, str], Iterable[Link]], run: MeasuredCluster, node: str
) -> AsyncIterator[None]:
    cut = await run.cluster.cut(links(run, node))
    yield
    await run.cluster.release(cut)


def _outgoing(run: MeasuredCluster, node: str) -> list[Link]:
    return [link for link in run.links_of(node) if link[0] == node]


def _all_links(run: MeasuredCluster, _node: str) -> list[Link]:
    return list(permutations(run.targets, 2))


def _between_halves(run: MeasuredCluster, node: str) -> list[Link]:
    half = set(run.targets[::2])
    return [(a, b) for a, b in _all_links(run, node) if (a in half) != (b in half)]


_isolated, _muted = partial(_cut, MeasuredCluster.links_of), partial(_cut, _outgoing)
_scattered, _halved = partial(_cut, _all_links), partial(_cut, _between_halves)


@asynccontextmanager
async def _lossy(run: MeasuredCluster, node: str) -> AsyncIterator[None]:
    late_us = run.recovery_ns // 4_000
    rule = LinkRule(
        loss_ppm=SHARE_PPM, duplicate_ppm=SHARE_PPM, reorder_ppm=SHARE_PPM, reorder_us_max=late_us
    )
    shaped = await run.cluster.shape(_all_links(run, node), rule)
    yield
    await run.cluster.release(shaped)


@asynccontextmanager
async def _down(run: MeasuredCluster, node: str) -> AsyncIterator[None]:
    await run.cluster.kill(node)
    yield
    await run.cluster.start(node)


@asynccontextmanager
async def _interrupted(run: MeasuredCluster, node: str) -> AsyncIterator[None]:
    """The node crashes again while it catches up over slow links."""
    async with _down(run, node):
        yield
    slow = await run.cluster.shape(run.links_of(node), LinkRule(delay_us=run.recovery_ns // 16_000))
    await run.pause(0.5)
    async with _down(run, node):
        await run.cluster.release(slow)


@asynccontextmanager
async def _deposed(run: MeasuredCluster, node: str) -> AsyncIterator[None]:
    """The others overwrite what the node has accepted. A further election makes them search for the common part."""
    async with _isolated(run, node):
        yield
        await run.load(run.flooded // 4, away=[node], only_writes=True)
        await run.cluster.kill(successor := run.leader())
    await run.cluster.start(successor)
    await run.sleep(run.recovery_ns)


@asynccontextmanager
async def _wiped(run: MeasuredCluster, node: str) -> AsyncIterator[None]:
    yield
    await run.cluster.damage(node, Damage(LOST))
    await run.cluster.start(node)


@asynccontextmanager
async def _paused(run: MeasuredCluster, node: str) -> AsyncIterator[None]:
    await run.cluster.pause(node)
    yield
    await run.cluster.resume(node)


@asynccontextmanager
async def _slow_disks(run: MeasuredCluster, _node: str) -> AsyncIterator[None]:
    for node in run.targets:
        await run.cluster.set_disk(node, DiskTrouble(delay_us=run.recovery_ns // 4_000))
    yield
    for node in run.targets:
        await run.cluster.set_disk(node, DiskTrouble())


@asynccontextmanager
async def _lying(way: str, run: MeasuredCluster, node: str) -> AsyncIterator[None]:
    others = tuple(other for other in run.targets if other != node)
    await run.cluster.lie(node, Lie(way, others[::2], SHARE_PPM))
    yield
    await run.cluster.lie(node, Lie())


@asynccontextmanager
async def _visited(run: MeasuredCluster, _node: str) -> AsyncIterator[None]:
    """The next spare joins, and is removed again."""
    yield
    cluster = run.cluster
    members = cluster.nodes[: cluster.size]
    await cluster.regroup([*members, next(run.spares)], cluster.now())
    await cluster.regroup(members, cluster.now())


@asynccontextmanager
async def _handed_over(run: MeasuredCluster, _node: str) -> AsyncIterator[None]:
    await _ask(run, [run.leader()], {"type": run.planned.sut.hand_over})
    yield


@asynccontextmanager
async def _malformed(run: MeasuredCluster, _node: str) -> AsyncIterator[None]:
    yield
    draws, types = run.planned.streams.stream("malformed"), sorted(run.planned.workload.requests)
    for body in 2 * list(run.cluster.examples.values()):
        await _ask(run, list(run.planned.served), spoiled(draws, body, types))


async def _ask(run: MeasuredCluster, nodes: list[str], body: dict[str, object]) -> None:
    """Send a request of a new client, and ignore the outcome."""
    client, sign = client_name(FIRST_CLIENT + run.cluster.world.steps), run.planned.sut.sign
    unsigned = {name: value for name, value in body.items() if name != "signature"}
    sent = sign(run.planned.config, client, 1, unsigned) if sign else body
    with suppress(CallTimeoutError):
        await run.cluster.ask_all(client, nodes, sent, 1, run.recovery_ns // 4, lambda _, reply: reply)


MISSED, MUTED = "in a backlog that a node missed", "in a backlog at a node that cannot send"
MANY_MEMBERS = "in a partition of many members"
BACKLOGS = {
    MISSED: StressFault(_down),
    MUTED: StressFault(_muted, recoveries=3),
    "in a backlog at a cut-off leader": StressFault(_deposed, "leader", 2),
    "in a backlog at a paused leader": StressFault(_paused, "leader", 0.25),
    "in a backlog behind slow disks": StressFault(_slow_disks, "", 0.25),
    "in a backlog without a quorum": StressFault(_scattered, ""),
    "in a backlog over lossy links": StressFault(_lossy, ""),
    "in a backlog for a new member": StressFault(_visited, "spare", 0.25),
    MANY_MEMBERS: StressFault(_halved, "no quorum", 2),
}
"""the scenarios in which many clients send a request each, at once"""

CALM, NEW_MEMBERS = "without faults", "as new members come and go"
ELECTIONS = "under repeated partitions of the leader"
LOSSY, CRASHES = "while links are lossy", "under repeated crashes of a node"
REPEATED = {
    CALM: StressFault(_nothing, "", 0.5),
    ELECTIONS: StressFault(_isolated, "leader"),
    "under repeated partitions of a node": StressFault(_isolated, recoveries=2),
    CRASHES: StressFault(_interrupted),
    "under repeated losses of a disk": StressFault(_wiped, "lost disk"),
    "under repeated hand-overs": StressFault(_handed_over, "hand-over"),
    "under repeated total partitions": StressFault(_scattered, ""),
    "under malformed requests": StressFault(_malformed, "", 0.5),
    "as a member comes and goes": StressFault(_visited, "spare"),
    NEW_MEMBERS: StressFault(_visited, "spares"),
    "while a node is unreachable": StressFault(_isolated, is_lasting=True),
    "while a node cannot send": StressFault(_muted, is_lasting=True),
    LOSSY: StressFault(_lossy, "", 3, is_lasting=True),
    **{
        f"under byzantine:{way}": StressFault(partial(_lying, way), "liar", is_lasting=True)
        for way in ("improvise", "equivocate", "tamper", "replay")
    },
}
"""the scenarios with many rounds of a few requests"""
STRESS_FAULTS = BACKLOGS | REPEATED
