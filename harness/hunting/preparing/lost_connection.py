"""Finds out what a client reports when a node dies with its request unread.

The nodes are paused, get a read and a write, and are killed. The client cannot know that these requests were never
processed, so it must report an unknown outcome. In a run, a crash hits a request only now and then.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple

from checkers.history import Op
from harness.live.cluster import LiveCluster
from harness.live.third_party.conversation import EXPECTED, AdapterChannel
from harness.planning.plan import Plan
from harness.systems.port import UNSERVED, RefusedError, blame
from harness.systems.user_client import REJECTED
from workloads.port import CallError

SENDING_S = 0.3
"""how long a client gets to send its request"""
RESPONDING_S = 3.0
"""how long it gets to notice the crash; the outcome of a slower request is unknown anyway"""
REMEDY = "let the error pass, or raise OSError, which means an unknown outcome"
FAULTS = ("pause", "kill")


class Misreport(NamedTuple):
    """``is_certain`` is false if the client may have known that it had not sent the request yet."""

    text: str
    is_certain: bool = True


class _Request(NamedTuple):
    node: str
    body: Mapping[str, Any]
    is_read: bool


def applies_to(planned: Plan) -> bool:
    """Return whether the run's requests go to nodes that only Splitbrain starts and stops, and that may crash."""
    spec = planned.spec
    if planned.sut.exemptions.targets(planned.served, *FAULTS) != planned.served:
        return False
    return not (spec.drivers or planned.sut.has_services or planned.sut.clients_start_servers)


async def misreported(planned: Plan, cluster: LiveCluster, history: Sequence[Op]) -> Misreport | None:
    """Repeat requests that succeeded in ``history`` while all nodes crash, and return the worst wrong outcome."""
    requests = await _samples(planned, history)
    sending = [partial(send, cluster, request.node, request.body) for request in requests]
    with suppress(TimeoutError):
        async with asyncio.timeout(RESPONDING_S):  # so that each has an open connection
            await asyncio.gather(*(begin() for begin in sending))
    nodes = planned.sut.exemptions.targets(cluster.members, *FAULTS)
    await cluster.at_once([partial(cluster.pause, node) for node in nodes])
    tasks = [asyncio.ensure_future(begin()) for begin in sending]
    try:
        await asyncio.sleep(SENDING_S)
        await cluster.at_once([partial(cluster.kill, node) for node in nodes])
        if tasks:
            await asyncio.wait(tasks, timeout=RESPONDING_S)
        ended = [
            (request, task.result()) for request, task in zip(requests, tasks, strict=True) if task.done()
        ]
    finally:
        for task in tasks:
            task.cancel()
    found = [wrong for request, result in ended if (wrong := _judge(request, result))]
    return max(found, key=lambda one: one.is_certain, default=None)


async def _samples(planned: Plan, history: Sequence[Op]) -> list[_Request]:
    """Return the first requests of a write and of a read that have succeeded."""
    invoked: dict[int | str, Op] = {}
    chosen: dict[bool, tuple[Op, str]] = {}
    for op in history:
        if op.type == "invoke":
            invoked[op.process] = op
        elif op.type == "ok" and op.node and op.f != "cas":  # which may read before it writes
            chosen.setdefault(op.f in planned.workload.reads, (invoked[op.process], op.node))
    requests = []
    for is_read, (op, served_by) in sorted(chosen.items()):

        async def note(node: str, body: Mapping[str, Any], is_read: bool = is_read) -> dict[str, Any]:
            requests.append(_Request(node, body, is_read))
            raise CallError(UNSERVED, "not sent", definite=True)

        with suppress(CallError):
            await planned.workload.client().invoke(op, served_by, note)
    return requests


async def send(cluster: LiveCluster, node: str, body: Mapping[str, Any]) -> dict[str, Any] | Exception:
    """Give a request directly to a node's client, and return its reply or its error."""
    channel = cluster.member(node).channel
    assert isinstance(channel, AdapterChannel)
    assert channel.client is not None
    try:
        return await channel.client.request(dict(body))
    except Exception as e:  # noqa: BLE001  a user's client may raise anything
        return e


def _judge(request: _Request, result: dict[str, Any] | Exception) -> Misreport | None:
    kind = request.body["type"]
    when = "when its node died during the request"
    if isinstance(result, dict):
        if request.is_read and any(result.values()):  # it may come from the client's cache
            return None
        said = "returned no value" if request.is_read else "reported success"
        return Misreport(
            f"`{kind}` {said} {when}, so the client swallows errors or does not wait for that node; {REMEDY}"
        )
    if not isinstance(result, EXPECTED):
        name = type(result).__name__
        advice = f"if that means a lost connection, declare __splitbrain__ = {{'unknown_errors': ({name},)}}"
        return Misreport(f"{when}, {blame(f'client on {kind}', result)}; {advice}, or raise EOFError")
    if request.is_read or not isinstance(result, RefusedError) or result.code == UNSERVED:
        return None
    is_false = str(result).endswith(REJECTED)
    said = "returned False" if is_false else f"raised RefusedError({result.code}, {str(result)!r})"
    return Misreport(f"`{kind}` {said} {when}, which claims that it had no effect; {REMEDY}", is_false)
