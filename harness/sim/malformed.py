"""Sends malformed requests at the end of a simulated run, and then restarts every node. No node may fail.

Each request is one that a client sent, with one field missing or of another type. Such a request may still be valid
and change the data, so this happens after the final reads, and the trace records nothing of it but failures:
crashes and violated invariants. With ``unusual_data``, most requests are rare ones instead (rare_requests.py).
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from harness.planning.random_streams import Stream
from harness.planning.run_options import UNUSUAL_DATA
from harness.planning.spec import SECOND
from harness.planning.subject import Subject
from harness.sim.cluster import SimCluster
from harness.sim.rare_requests import rare_requests
from nodes import panics
from workloads.port import CallTimeoutError

CLIENT = "c1000000300"
DEPTH = 30
REQUEST_MAX = 200
"""how many characters of the latest request are recorded with a crash"""
WRONG: tuple[Any, ...] = (
    None,
    True,
    -1,
    1 << 63,
    0.5,
    "",
    "x",
    [],
    ["x"],
    [[1]],
    [None, None],
    {},
    {"x": []},
)


async def send_malformed(subject: Subject, cluster: SimCluster, count: int) -> None:
    """Send ``count`` malformed requests, each to all serving nodes, and make the nodes read their logs again."""
    system, draws = subject.system, subject.streams.stream("malformed")
    assert system is not None
    cluster.world.only = panics.KIND
    sent = list(cluster.examples.values())
    patience_ns = int(subject.spec.op_timeout * SECOND) // 4
    rare = rare_requests(draws, system, cluster.members) if UNUSUAL_DATA.of(subject.spec) else None
    for msg_id in range(1, count + 1):
        body = next(rare) if rare else draws.choice(sent) if sent else {}
        if not rare or not draws.below(4):
            body = spoiled(draws, body, sorted(system.requests))
        cluster.world.context = {"request": repr(body)[:REQUEST_MAX]}
        if system.sign is not None:
            body = system.sign(subject.config, CLIENT, msg_id, body)
        with suppress(CallTimeoutError):
            asked = [node for node in cluster.members if node in subject.served]
            await cluster.ask_all(CLIENT, asked, body, msg_id, patience_ns, lambda _, reply: reply)
    await cluster.sleep_until(cluster.now() + patience_ns)
    for node in subject.sut.exemptions.targets(cluster.nodes, "kill"):
        if cluster.up(node):
            await cluster.kill(node)
            await cluster.start(node)


def spoiled(draws: Stream, body: dict[str, Any], types: Sequence[str]) -> dict[str, Any]:
    """Return ``body`` as a request of another type, or with one value removed or replaced."""
    if not body or not draws.below(5):
        return {**body, "type": draws.choice(types)}
    changed: dict[str, Any] = _changed(draws, body)
    return changed


def _changed(draws: Stream, value: dict[Any, Any] | list[Any]) -> Any:
    copy: Any = value.copy()
    place = draws.choice(list(copy) if isinstance(copy, dict) else range(len(copy)))
    inner = copy[place]
    if isinstance(inner, dict | list) and inner and draws.below(2):
        copy[place] = _changed(draws, inner)
    elif (way := draws.below(8)) == 0:
        del copy[place]
    elif way < 3:
        for _ in range(1 if way == 1 else DEPTH):
            copy[place] = [copy[place]]
    else:
        copy[place] = draws.choice(WRONG)
    return copy
