"""A family of faults from another package: a node that answers each request twice.

The package also brings the way of lying that the node needs for it.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from splitbrain import Reply
from splitbrain.faults import (
    HONESTY,
    REACHABLE,
    Draws,
    Effect,
    Family,
    Fault,
    FaultPort,
    Lie,
    Phrase,
    Shape,
    Way,
    Words,
    count,
    each,
    linger,
    listing,
    of_nodes,
    resolve,
)

TWICE = Way(say=lambda _, word: [word, word] if isinstance(word, Reply) else [word])


@asynccontextmanager
async def applied(fault: Fault, port: FaultPort, stream: Draws) -> AsyncIterator[Effect]:
    chosen = await resolve(fault.target, port, stream)
    effect = Effect(list(chosen.nodes), {"shape": fault.shape})
    since = port.now()
    try:
        await each(port, chosen.nodes, lambda node: port.lie(node, Lie("twice")))
        yield effect
        await linger(fault, port, since)
        after = await port.observe()
        again = {node: after[node].lies - chosen.states[node].lies for node in chosen.nodes}
        effect.evidence = {
            "nodes": {node: {"repeated": n} for node, n in again.items()},
            "bit": any(again.values()),
        }
    finally:
        await each(port, chosen.nodes, lambda node: port.lie(node, Lie()))


def phrase(targets: list[str], _: dict[str, Any]) -> Phrase:
    return Phrase(listing(targets), "", "answered twice")


def observed(evidence: dict[str, Any]) -> str:
    return "; ".join(f"{name} repeated {count(n['repeated'], 'answer')}" for name, n in of_nodes(evidence))


FAMILY = Family(
    "twice",
    "nodes answer each request twice",
    (Shape("one", "one node", 1),),
    applied,
    takes=(HONESTY,),
    needs=REACHABLE,
    words=Words(phrase, observed),
)
