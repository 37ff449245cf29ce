"""Byzantine faults: members deviate from the protocol (Lamport, Shostak, Pease 1982).

nodes/liar.py implements the behaviours. The set of Byzantine members is fixed for the whole run, because a node that
has misbehaved once counts as faulty from then on.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from msgspec.structs import replace

from nemeses.draws import Draws
from nemeses.family import (
    HONESTY,
    REACHABLE,
    STABILITY,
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
from nemeses.phrases import Phrase, of_nodes
from nemeses.port import ByzantinePort, CorePort, Lie, NodeState
from nemeses.targets import resolve
from splitbrain_io.english import count, listing, were

PPM = 1_000_000
SPAN_MS_MAX = 60_000
TAMPER = "tamper"


@asynccontextmanager
async def applied(fault: Fault, port: ByzantinePort, stream: Draws) -> AsyncIterator[Effect]:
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
    return [slot.fault(family, shape, slot.nodes)]


# Byzantine behaviour -> what a node was told to do, which it may have had no occasion for; {} stands for the victims.
_LIES = {
    "equivocate": "equivocate",
    "withhold": "withhold messages from {} and some clients",
    "delay": "delay outgoing messages",
    "replay": "replay old messages",
    "corrupt": "corrupt values in its messages",
    "censor": "censor some clients' requests",
    "forge": "forge messages from {}",
    "amnesia": "forget recently sent messages",
    "twin": "run as two instances, one of which talks to {}",
    "improvise": "fabricate messages",
    TAMPER: "falsify single fields of messages",
}


def _phrase(targets: list[str], detail: dict[str, Any]) -> Phrase:
    victims = detail.get("victims")
    named = listing([str(name) for name in victims] if isinstance(victims, list) else [])
    behaviour = _LIES.get(str(detail.get("shape")), "misbehave").format(named)
    return Phrase(listing(targets) or "a node", were(targets or [""]), f"made to {behaviour}")


def _observed(evidence: dict[str, Any]) -> str:
    return "; ".join(
        f"{name} misbehaved {count(state['lies'], 'time')}" for name, state in of_nodes(evidence)
    )


def _shape(name: str, doc: str, weight: int, *parameters: Parameter, by_name: bool = False) -> Shape:
    return Shape(name, doc, weight, parameters=parameters, nodes_min=2, by_name=by_name, series=_by_all)


def _of_core(name: str, doc: str, *parameters: Parameter) -> Shape:
    return replace(_shape(name, doc, 1, *parameters, by_name=True), uses=(CorePort,))


_SHARE = Parameter(
    "share_ppm", 1, PPM, lambda s: s.between(50_000, PPM), doc="the fraction of messages affected"
)
_LATE = Parameter("span_ms", 1, SPAN_MS_MAX, lambda s: s.between(20, 500), doc="the maximum delay")
_BACK = Parameter("span_ms", 1, SPAN_MS_MAX, lambda s: s.between(50, 400), doc="the time between rollbacks")

FAMILY = Family(
    "byzantine",
    "nodes exhibit Byzantine behaviour",
    (
        _shape("equivocate", "a node sends conflicting values, proposals and votes to different nodes", 4),
        _shape("withhold", "a node withholds some or all messages from some nodes", 2, _SHARE),
        _shape("delay", "a node delays everything that it sends", 1, _LATE),
        _shape(
            "replay", "a node resends old messages, and answers new requests with old responses", 2, _SHARE
        ),
        _shape("corrupt", "a node changes a random value in a message", 2, _SHARE),
        _shape("censor", "a node ignores half of the clients, even when peers forward their requests", 1),
        _shape(
            "forge",
            "a node forges messages from other nodes; signature checks must reject them",
            1,
            _SHARE,
            by_name=True,
        ),
        _of_core("amnesia", "a node repeatedly rolls back to an earlier state", _BACK),
        _of_core("twin", "a node runs as two instances, each talking to different peers"),
        _shape(
            "improvise",
            "a node replaces messages with new ones that it builds from earlier traffic",
            12,
            _SHARE,
            by_name=True,
        ),
        _shape(
            TAMPER,
            "a node forges, swaps or replays one or two fields of a message, such as a signature",
            4,
            _SHARE,
            by_name=True,
        ),
    ),
    applied,
    liars=True,
    takes=(HONESTY,),
    needs=(*REACHABLE, STABILITY, HONESTY),
    uses=(ByzantinePort,),
    words=Words(_phrase, _observed, rank=10),
    evidence="the node altered, withheld or ignored a message",
    details="The same nodes stay Byzantine for the whole run, and the run's `liars` field sets how many there "
    "are. They collude to deceive the same half of the other nodes and clients.",
)
