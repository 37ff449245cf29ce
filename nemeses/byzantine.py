"""Byzantine faults: members deviate from the protocol (Lamport, Shostak, Pease 1982).

nodes/liar.py implements the behaviours. Byzantine members ("liars") collude: all deceive the same half of the other
members. Each counts its lies, as evidence that the fault had an effect.

The set of liars is fixed for the whole run, because a node that has lied once counts as faulty from then on. There
are as many liars as the system tolerates, but at least one.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from nemeses.draws import Draws
from nemeses.family import (
    HONESTY,
    PERHAPS_LIFE,
    SPOKEN_TO,
    Effect,
    Family,
    Parameter,
    Shape,
    Slot,
    Words,
    each,
    linger,
)
from nemeses.fault import Fault
from nemeses.port import FaultPort, Lie, NodeState
from nemeses.targets import resolve
from nemeses.words import Phrase, count, listing, of_nodes

PPM = 1_000_000
SPAN_MS_MAX = 60_000


@asynccontextmanager
async def applied(fault: Fault, port: FaultPort, stream: Draws) -> AsyncIterator[Effect]:
    liars = await resolve(fault.target, port, stream)
    others = stream.shuffle([node for node in port.nodes if node not in liars.nodes])
    victims = sorted(others[: (len(others) + 1) // 2], key=port.nodes.index)
    lie = Lie(
        fault.shape,
        tuple(victims),
        int(fault.parameters.get("share_ppm", PPM)),
        int(fault.parameters.get("span_ms", 0)),
    )
    effect = Effect(
        list(liars.nodes), {"shape": fault.shape, **liars.detail, "victims": victims, **fault.parameters}
    )
    since = port.now()
    after = liars.states
    try:
        await each(port, liars.nodes, lambda node: port.lie(node, lie))
        yield effect
        await linger(fault, port, since)
        after = await port.observe()
        counts = {node: after[node].lies - liars.states[node].lies for node in liars.nodes}
        effect.evidence = {
            "nodes": {node: {"lies": lies} for node, lies in counts.items()},
            "bit": any(lies > 0 for lies in counts.values()),
        }
    finally:
        await each(port, liars.nodes, lambda node: port.lie(node, Lie()))
        await each(port, [node for node in liars.nodes if _gave_up(after[node])], port.start)


def _gave_up(state: NodeState) -> bool:
    """Return whether the node exited with an error status. Byzantine nodes may do so after an unexpected reply."""
    return not state.up and (state.exit_status or 0) > 0


def _by_all(family: str, shape: Shape, slot: Slot) -> list[Fault]:
    """Plan one fault that targets all of the run's Byzantine members."""
    return [
        Fault(
            start_ms=slot.start_ms,
            stop_ms=slot.start_ms + slot.length_ms,
            family=family,
            shape=shape.name,
            target=slot.nodes,
            parameters=shape.draw(slot.stream),
        )
    ]


# Byzantine behaviour -> its description in reports; {} stands for the deceived members.
_LIES = {
    "equivocate": "told {} something else than the others",
    "withhold": "kept messages from {}",
    "delay": "spoke late",
    "replay": "said old messages again",
    "corrupt": "got values wrong",
    "censor": "passed over requests of some clients",
    "forge": "spoke in the name of {}",
    "amnesia": "forgot what they had said",
    "twin": "lived twice, one of them for {}",
    "improvise": "made up messages",
}


def _phrase(targets: list[str], detail: dict[str, Any]) -> Phrase:
    victims = detail.get("victims")
    named = listing([str(name) for name in victims] if isinstance(victims, list) else [])
    return Phrase(
        listing(targets) or "a member", "", _LIES.get(str(detail.get("shape")), "lied").format(named)
    )


def _observed(evidence: dict[str, Any]) -> str:
    return "; ".join(f"{name} lied {count(state['lies'], 'time')}" for name, state in of_nodes(evidence))


def _shape(name: str, doc: str, weight: int, *parameters: Parameter, by_name: bool = False) -> Shape:
    return Shape(name, doc, weight, parameters=parameters, nodes_min=2, by_name=by_name, bout=_by_all)


_SHARE = Parameter("share_ppm", 1, PPM, lambda s: s.between(50_000, PPM))
_LATE = Parameter("span_ms", 1, SPAN_MS_MAX, lambda s: s.between(20, 500))
_BACK = Parameter("span_ms", 1, SPAN_MS_MAX, lambda s: s.between(50, 400))

FAMILY = Family(
    "byzantine",
    "members lie",
    (
        _shape("equivocate", "other values, other proposals and votes to other members", 4),
        _shape("withhold", "nothing, or not all, to some members", 2, _SHARE),
        _shape("delay", "everything is said late", 1, _LATE),
        _shape("replay", "old messages and old answers, again", 2, _SHARE),
        _shape("corrupt", "a value somewhere in a message is wrong", 2, _SHARE),
        _shape("censor", "some clients' requests are passed over", 1),
        _shape(
            "forge", "messages in the name of others, which signatures must stop", 1, _SHARE, by_name=True
        ),
        _shape("amnesia", "a member forgets what it has said lately", 1, _BACK, by_name=True),
        _shape("twin", "one member is two, which speak to different others", 1, by_name=True),
        _shape("improvise", "anything that a member's key allows, to anybody", 12, _SHARE, by_name=True),
    ),
    applied,
    liars=True,
    takes=(HONESTY,),
    needs=(*SPOKEN_TO, PERHAPS_LIFE, HONESTY),
    words=Words(_phrase, _observed, rank=10),
)
