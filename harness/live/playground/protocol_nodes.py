"""A protocol's nodes in a cluster for experiments: their addresses, status, requests and membership."""

from __future__ import annotations

import asyncio
import secrets
import time
from functools import partial
from typing import Any

from harness.errors import UsageError
from harness.live.cluster import LiveCluster
from harness.live.errors import StartError
from harness.live.links.client_proxies import ClientProxies, Streams
from harness.live.members.channel import CLIENT, METRICS, TcpChannel
from harness.live.playground.health import fetch_health
from harness.live.playground.messages import Node, state_of
from harness.planning.plan import Plan
from harness.planning.spec import SECOND
from harness.running.phases import caller_of
from harness.systems.port import UNANSWERED
from nemeses.port import NodeState
from nodes.description import Membership
from workloads.port import CallError, CallTimeoutError

READY_S = 60.0
"""how long the first election, or a change of members, may take"""
ANSWER_S = 5.0
HAND_OVER_S = 2.0
"""how long a leaving member may take to hand over its data"""
POLL_S = 0.05


class ProtocolNodes:
    """Users reach the nodes through proxies on the loopback interface, whose addresses survive restarts.

    A spare node is neither started nor listed until it is added, unless membership faults were announced.
    """

    def __init__(self, planned: Plan, cluster: LiveCluster) -> None:
        self._planned = planned
        self._cluster = cluster
        self._membership = planned.membership
        self._proxies = ClientProxies(self._dial)

    async def start(self) -> None:
        """Start the nodes, and wait until all respond and, if the protocol has one, a leader is elected."""
        if not self._planned.may_have("membership"):
            for spare in self._cluster.nodes[self._cluster.size :]:
                await self._cluster.retire(spare)
        await self._cluster.start_all()
        deadline = time.monotonic() + READY_S
        while problem := self._start_problem(await self.status()):
            if time.monotonic() > deadline:
                raise StartError(f"{problem} within {READY_S:g} s")
            await asyncio.sleep(POLL_S)

    def _start_problem(self, nodes: list[Node]) -> str:
        """Say why the cluster is not ready yet; "" if it is. Raises StartError if a node has exited."""
        for node in nodes:
            if node.state == "down":
                raise StartError(f"{node.name} {node.exit_reason or 'exited immediately'}")
            if node.role == "-":
                return f"{node.name} did not respond"
        if self._planned.sut.roles.leader is not None and not any(node.leads for node in nodes):
            return "no leader was elected"
        return ""

    def close(self) -> None:
        self._proxies.close()

    async def status(self) -> list[Node]:
        observed = await self._cluster.observe()
        present = [name for name in observed if not observed[name].asleep]
        return await asyncio.gather(*(self._status(name, observed[name]) for name in present))

    async def _status(self, name: str, observed: NodeState) -> Node:
        clients = self._proxies.endpoint(name, CLIENT)
        metrics = self._proxies.endpoint(name, METRICS)
        node = Node(
            name,
            state_of(observed, is_serving=self._cluster.serving(name)),
            role="-",
            addresses=["{}:{}".format(*clients)],
            exit_reason=self._cluster.member(name).end,
            metrics="{}:{}".format(*metrics),
        )
        if node.state == "running":
            node.report(await asyncio.to_thread(fetch_health, *metrics))
        return node

    async def _dial(self, name: str, port: int) -> Streams:
        channel = self._cluster.member(name).channel
        assert isinstance(channel, TcpChannel)
        dial = channel.port.dialer(port)
        if dial is None:
            raise ConnectionRefusedError(f"{name} is down")
        # Not in a thread: requests for health pages may occupy them all while they wait for this connection.
        return await asyncio.open_connection(sock=dial())

    async def request(self, node: str, body: dict[str, Any]) -> dict[str, Any]:
        """Send a request as a test's client would, with its retries, signature and quorum. Return the reply."""
        make_caller = partial(caller_of(self._planned, self._cluster), nodes=tuple(await self._present()))
        sign = self._planned.sut.sign
        if sign is not None and self._planned.client_keys is not None:
            config = {**self._planned.config, "signing_keys": str(self._planned.client_keys)}
            make_caller = partial(make_caller, sign=partial(sign, config))
        call = make_caller(self._cluster, process=secrets.randbits(48), timeout_ns=int(ANSWER_S * SECOND))
        try:
            return await call(node, body)
        except CallError as e:
            return {"type": "error", "code": e.code if e.definite else UNANSWERED, "text": e.text}
        except CallTimeoutError:
            return {"type": "error", "code": UNANSWERED, "text": f"no response within {ANSWER_S:g} s"}

    async def _present(self) -> list[str]:
        return [name for name, observed in (await self._cluster.observe()).items() if not observed.asleep]

    async def change(self, *, come: str | None = None, go: str | None = None) -> None:
        """Add the node ``come``, remove the node ``go`` and delete its data, or both. Raises UsageError.

        If ``come`` is "", the first unused name is chosen.
        """
        if self._membership is None:
            raise UsageError(f"{self._planned.sut.name} does not support membership changes")
        present = await self._present()
        if go is not None and go not in present:
            raise UsageError(f"unknown node {go!r}; the nodes are {', '.join(present)}")
        if come is None and present == [go]:
            raise UsageError(f"{go} is the last node; stop it with `splitbrain cluster down`")
        cluster = self._cluster
        if come is not None:
            come = _chosen(come, self._unused(present, self._membership))
            await cluster.retire(come)
        hands_over = go is not None and bool(self._membership.leave) and cluster.serving(go)
        if why := await cluster.swap(come, go, cluster.now() + int(READY_S * SECOND)):
            raise UsageError(why)
        if hands_over:
            await asyncio.sleep(HAND_OVER_S)
        if go is not None:
            await cluster.retire(go)

    def _unused(self, present: list[str], membership: Membership) -> list[str]:
        """List the names for a new node. Where spares run before they are added, theirs are unused too."""
        used = present if membership.joins else self._cluster.members
        return [name for name in self._cluster.nodes if name not in used]


def _chosen(wanted: str, unused: list[str]) -> str:
    """Return the name ``wanted``, or the first unused one. Raises UsageError."""
    if not unused:
        raise UsageError("cannot start a new node: all of the cluster's reserved node names are in use")
    if wanted and wanted not in unused:
        raise UsageError(f"cannot start {wanted}: the available names are {', '.join(unused)}")
    return wanted or unused[0]
