"""A service starts while its dependencies are down, as after the reboot of a machine. They start later."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from msgspec.structs import replace

from nemeses import services
from nemeses.crash import NEEDS, died, evidence
from nemeses.draws import Draws
from nemeses.family import BETWEEN, LIFE, Effect, Family, Shape, Shrinking, Words, each, linger
from nemeses.fault import Fault
from nemeses.phrases import Phrase, mapping
from nemeses.port import NodeState, ProcessPort
from nemeses.targets import Resolved, resolve
from splitbrain_io.english import count, listing, were

NAME = "start-order"


async def _choose(fault: Fault, port: ProcessPort, stream: Draws) -> Resolved:
    """Resolve the target. A random node is one that has dependencies, if any has."""
    chosen = await resolve(fault.target, port, stream)
    if fault.target == "one":
        for node in (*chosen.nodes, *stream.shuffle(port.members)):
            if chosen.states[node].up and await services.dependencies(fault, port, [node]):
                return replace(chosen, nodes=(node,))
    return chosen


@asynccontextmanager
async def applied(fault: Fault, port: ProcessPort, stream: Draws) -> AsyncIterator[Effect]:
    """Stop both sides, and start the service. If it exits, only its own restart policy brings it back."""
    chosen = await _choose(fault, port, stream)
    before = chosen.states
    needed = await services.dependencies(fault, port, chosen.nodes)
    early = [node for node in chosen.nodes if before[node].up]
    detail = {"shape": fault.shape, **chosen.detail, "services": list(chosen.nodes), "dependencies": needed}
    if not early or not needed:
        why = f"has no known dependency; name one, as in {NAME}:A/B" if early else "was already down"
        yield Effect(list(chosen.nodes), detail, {"bit": False, "idle": f"{listing(chosen.nodes)} {why}"})
        return
    effect = Effect([*early, *needed], detail)
    since = port.now()
    stopped = [node for node in effect.targets if before[node].up]
    try:
        await each(port, stopped, port.stop)
        tried = await services.attempts(port, early, needed)
        down = await port.observe()
        stopped = [node for node in stopped if node not in early]
        await each(port, early, port.start)
        await services.until_connecting(port, early, needed, tried)
        yield effect
        await linger(fault, port, since)
        effect.evidence = _evidence(before, down, await port.observe(), early, needed)
        if tried is not None:
            effect.evidence["attempts"] = (await services.attempts(port, early, needed) or 0) - tried
    finally:
        await each(port, stopped, port.start)


def _evidence(
    before: dict[str, NodeState],
    down: dict[str, NodeState],
    after: dict[str, NodeState],
    early: list[str],
    needed: list[str],
) -> dict[str, Any]:
    """Compare the states before the fault, with both sides down, and just before the dependencies start."""
    nodes = {node: evidence(before[node], down[node]) for node in (*early, *needed)}
    starts = {node: after[node].incarnation - down[node].incarnation for node in early}
    absent = [node for node in needed if not down[node].up and not after[node].up]
    return {
        "nodes": nodes,
        "starts": starts,
        "exited": [node for node in early if starts[node] > 1 or not after[node].up],
        "absent": absent,
        "bit": bool(absent) and any(starts[node] and died(nodes[node]) for node in early),
    }


def _phrase(targets: list[str], detail: dict[str, Any]) -> Phrase:
    early = detail.get("services") or targets
    needed = detail.get("dependencies") or str(detail.get("others", "")).split()
    absent = f"{listing(needed)} {were(needed)}" if needed else "its dependencies were"
    return Phrase(listing(early) or "a node", were(early), f"restarted while {absent} down")


def _observed(seen: dict[str, Any]) -> str:
    if "starts" not in seen:
        return str(seen.get("idle", ""))
    parts = [
        f"{node} started {count(starts, 'time')}" + (" and exited" if node in seen["exited"] else "")
        for node, starts in mapping(seen["starts"]).items()
    ]
    absent = seen["absent"]
    parts.append(f"{listing(absent)} {were(absent)} down" if absent else "no dependency stayed down")
    if "attempts" in seen:
        parts.append(count(seen["attempts"], "connection attempt"))
    return "; ".join(parts)


FAMILY = Family(
    NAME,
    "a node starts while its dependencies are down",
    (
        Shape("one", "one node starts before all its dependencies", 1, nodes_min=2, percent=(70, 120)),
        Shape(
            "between",
            "the named nodes start before the nodes in `others`",
            0,
            parameters=(replace(BETWEEN[0], doc="the dependencies"),),
            percent=(70, 120),
        ),
    ),
    applied,
    takes=(LIFE,),
    needs=NEEDS,
    in_turn=True,
    uses=(ProcessPort,),
    words=Words(_phrase, _observed, rank=53),
    shrinking=Shrinking(pinned=services.pinned),
    evidence="the node started while a dependency was down",
    details="Both sides are stopped gracefully. The node starts at once, and its dependencies when the fault ends. "
    "If the node exits meanwhile, its restart policy decides whether it starts again. `start-order:api/db` names the "
    "dependency. Otherwise a Compose service depends on those in its `depends_on` and those that it has connected "
    "to, and any other node on all members. For a service, the fault's time counts from its first attempt to "
    "connect, which is awaited for up to 10 s.",
)
