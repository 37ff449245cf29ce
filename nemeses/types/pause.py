"""Pause faults: a process is suspended (SIGSTOP) and later resumed."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from nemeses.crash import shapes
from nemeses.draws import Draws
from nemeses.family import EXECUTION, REACHABLE, Effect, Family, Words, each, linger
from nemeses.fault import Fault
from nemeses.phrases import Phrase, of_nodes, unasked
from nemeses.port import ProcessPort
from nemeses.services import services_of
from nemeses.targets import resolve
from splitbrain_io.english import count, listing, were

CATCH_UP_NS = 300_000_000
"""packets that a service sends this soon after a pause count as held up by it"""


@asynccontextmanager
async def applied(fault: Fault, port: ProcessPort, stream: Draws) -> AsyncIterator[Effect]:
    chosen = await resolve(fault.target, port, stream)
    before, leader = chosen.states, port.leader()
    effect = Effect(list(chosen.nodes), {"shape": fault.shape, **chosen.detail})
    since = port.now()
    held = list(chosen.nodes)  # a node that is down is paused when it restarts (nemeses/overlap.py)
    try:
        await each(port, held, port.pause)
        # Observe the nodes right away as well, because another fault may kill them before the pause ends.
        during = await port.observe()
        yield effect
        await linger(fault, port, since)
        after = await port.observe()
        nodes = {
            n: {
                "paused": during[n].paused or after[n].paused,
                "stalled": after[n].stalled - before[n].stalled,
            }
            for n in chosen.nodes
        }
        paused = [name for name, node in nodes.items() if node["paused"]]
        successor = port.leader() if leader in paused else None
        replaced = successor is not None and successor not in chosen.nodes
        effective = replaced or any(nodes[name]["stalled"] > 0 for name in paused)
        effect.evidence = {
            "nodes": nodes,
            "bit": effective,
            **({"successor": successor} if replaced else {}),
            **({"idle": unasked(paused, "paused")} if paused and not effective else {}),
        }
        # Do not resume nodes that restarted after being paused: the new process may be paused by another fault.
        # ``during`` identifies the process that was paused; ``before`` may describe an earlier one.
        held = [n for n in held if after[n].incarnation == during[n].incarnation]
        if "idle" in effect.evidence and (services := services_of(port)) is not None:
            sent = {node: await services.packets_sent(node) for node in held}
            held = []
            await each(port, sent, port.resume)
            await port.sleep_until(port.now() + CATCH_UP_NS)
            for node, packets in sent.items():
                nodes[node]["overdue"] = await services.packets_sent(node) - packets
            if any(nodes[node]["overdue"] for node in sent):  # as with a worker that polls
                effect.evidence = {"nodes": nodes, "bit": True}
    finally:
        await each(port, held, port.resume)


def _observed(evidence: dict[str, Any]) -> str:
    seen = [
        f"{name} {'paused' if state.get('paused') else 'not paused'},"
        f" {count(state.get('stalled', 0), 'message')} stalled"
        + (f", {count(state['overdue'], 'packet')} sent on resuming" if state.get("overdue") else "")
        for name, state in of_nodes(evidence)
    ]
    successor = evidence.get("successor")
    return "; ".join([*seen, f"{successor} became leader"] if successor else seen)


FAMILY = Family(
    "pause",
    "processes are paused for a while",
    shapes(
        {"one": 2, "minority": 2, "majority": 1, "all": 1, "leader": 5, "followers": 1, "random": 1},
        "pause",
        (30, 70),
    ),
    applied,
    takes=(EXECUTION,),
    needs=REACHABLE,
    uses=(ProcessPort,),
    words=Words(
        lambda targets, _: Phrase(listing(targets) or "a node", were(targets), "paused"), _observed, rank=60
    ),
    evidence="messages to the node waited, another node became leader, or a Compose service sent packets on resuming",
    details="Nodes get SIGSTOP, and are resumed when the fault ends.",
)
