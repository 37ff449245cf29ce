"""Resource faults: CPU throttling and memory limits."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from nemeses.crash import died
from nemeses.crash import evidence as death
from nemeses.crash import observed as deaths
from nemeses.draws import Draws
from nemeses.family import (
    REACHABLE,
    STABILITY,
    Effect,
    Family,
    Parameter,
    Shape,
    Words,
    each,
    linger,
)
from nemeses.fault import Fault
from nemeses.phrases import Phrase, number, of_nodes, unasked
from nemeses.port import NodeState, ResourcePort
from nemeses.targets import resolve
from splitbrain_io.english import count, duration, listing, were

HEADROOM_KB_MAX = 1 << 30
NO_LIMIT = 100
"""the ``percent`` of a processor that stands for no limit"""


@asynccontextmanager
async def applied(fault: Fault, port: ResourcePort, stream: Draws) -> AsyncIterator[Effect]:
    chosen = await resolve(fault.target, port, stream)
    before = chosen.states
    effect = Effect(list(chosen.nodes), {"shape": fault.shape, **chosen.detail, **fault.parameters})
    since = port.now()
    slow = fault.shape == "slow-cpu"

    async def begin(node: str) -> None:
        if slow:
            await port.limit_cpu(node, int(fault.parameters["percent"]))
        else:
            await port.limit_memory(node, int(fault.parameters["headroom_kb"]))

    try:
        await each(port, chosen.nodes, begin)
        yield effect
        await linger(fault, port, since)
        after = await port.observe()
        measure, starved = (_throttling, _waited_for) if slow else (death, died)
        nodes = {n: measure(before[n], after[n]) for n in chosen.nodes}
        effective = any(map(starved, nodes.values()))
        stood = [name for name, node in nodes.items() if node.get("throttled_ns")]
        idle = {"idle": unasked(stood, "starved of CPU")} if stood and not effective else {}
        effect.evidence = {"nodes": nodes, "bit": effective, **idle}
    finally:
        await each(port, chosen.nodes, lambda node: _heal(port, node, slow=slow))


async def _heal(port: ResourcePort, node: str, *, slow: bool) -> None:
    if slow:
        await port.limit_cpu(node, NO_LIMIT)
    else:
        await port.limit_memory(node, None)
        await port.start(node)


def _throttling(before: NodeState, after: NodeState) -> dict[str, Any]:
    """Return how long a node was CPU-throttled during the fault, and how many messages that delayed."""
    return {
        "throttled_ns": after.throttled_ns - before.throttled_ns,
        "waited": after.waited - before.waited,
    }


def _waited_for(node: dict[str, Any]) -> bool:
    """Return whether CPU throttling delayed any message to the node."""
    return bool(node["throttled_ns"] > 0 and node["waited"] != 0)


def _phrase(targets: list[str], detail: dict[str, Any]) -> Phrase:
    whose = listing(targets) or "a node"
    if detail.get("shape") == "memory":
        left = f"limited to {number(detail, 'headroom_kb'):,} kB of additional memory"
        return Phrase(whose, were(targets), left)
    return Phrase(whose, were(targets), f"limited to {number(detail, 'percent')} % of a CPU")


def _observed(evidence: dict[str, Any]) -> str:
    if any("throttled_ns" not in state for _, state in of_nodes(evidence)):
        return deaths(evidence)
    return "; ".join(
        f"{name} was throttled for {duration(state['throttled_ns'])}"
        + (f", {count(state['waited'], 'message')} waited" if "waited" in state else "")
        for name, state in of_nodes(evidence)
    )


_PERCENT = "the share of every 100 ms in which the node runs"
_HEADROOM = "the memory allowed beyond what the node uses when the fault begins or the node starts"
_TARGETS = (("one", 2), ("leader", 3), ("minority", 1), ("majority", 1), ("all", 1))

FAMILY = Family(
    "resource",
    "nodes run short of CPU or memory",
    (
        Shape(
            "slow-cpu",
            "a node gets only a fraction of a CPU",
            3,
            _TARGETS,
            (Parameter("percent", 1, NO_LIMIT - 1, lambda s: s.between(5, 60), doc=_PERCENT),),
        ),
        Shape(
            "memory",
            "the memory limit is set just above current usage",
            1,
            (("one", 2), ("leader", 3), ("minority", 2)),
            (Parameter("headroom_kb", 0, HEADROOM_KB_MAX, lambda s: s.between(0, 4), doc=_HEADROOM),),
            by_name=True,
        ),
    ),
    applied,
    takes=(STABILITY,),
    needs=REACHABLE,
    uses=(ResourcePort,),
    words=Words(_phrase, _observed, rank=90),
    evidence="messages waited for a throttled node, or a node exited under its memory limit",
    details="A node that exits or is killed for lack of memory is restarted when the fault ends. The memory "
    "limit applies to a container as a whole, and otherwise to each process.",
)
