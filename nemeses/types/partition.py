"""Network partitions: messages on chosen links are dropped, in one or both directions.

A fault's target nodes are called its *side*. The number of messages dropped on each link, counted at the receiver,
shows whether the fault had an effect.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from typing import Any, TypeAlias

import msgspec

from nemeses.draws import Draws
from nemeses.family import (
    BETWEEN,
    DIRECTION,
    MESSAGES,
    NEW_LEADER,
    REACHABLE,
    Effect,
    Family,
    Parameter,
    Shape,
    Shrinking,
    Slot,
    Words,
    linger,
    not_felt,
    on_new_leader,
    on_trigger,
)
from nemeses.fault import Fault, Trigger
from nemeses.links import (
    OTHERS,
    Between,
    Distant,
    Links,
    counted,
    frames,
    idle,
    messages,
    named,
    on_one_link,
    only_between,
)
from nemeses.phrases import Phrase
from nemeses.port import NetworkPort
from nemeses.targets import resolve
from splitbrain_io.english import listing, were

Cut: TypeAlias = tuple[Links, dict[str, Any]]
"""(links to cut, details of the cut for the run's record)"""
Choose: TypeAlias = Callable[[Sequence[str], Sequence[str], Fault, Draws], Cut]
"""(all nodes, the side, fault, stream) -> the cut"""
DIRECTIONS = ("in", "out")
EXPELLED = "expelled"
IDLE = "no messages were sent over the links that were cut"
"""the reason that a report gives if no message was refused"""
LEAKED = (
    "data that were sent after the cut still arrived ({}); check that no NAT rewrites the sender's address, and that "
    "no other program changes the receiver's iptables rules"
)


def others(nodes: Sequence[str], side: Sequence[str]) -> list[str]:
    chosen = frozenset(side)
    return [n for n in nodes if n not in chosen]


def _split(nodes: Sequence[str], side: Sequence[str], _fault: Fault, _stream: Draws) -> Cut:
    rest = others(nodes, side)
    return Between(side, rest), {"groups": [list(side), rest]}


def _one_way(nodes: Sequence[str], side: Sequence[str], fault: Fault, _stream: Draws) -> Cut:
    """Cut one direction: ``in`` drops messages to the nodes in ``side``, ``out`` drops messages from them."""
    rest = others(nodes, side)
    direction = fault.parameters["direction"]
    links = Between(side, rest, into=direction == "in", out=direction == "out")
    return links, {"groups": [list(side), rest], "direction": direction}


def _bridge(nodes: Sequence[str], side: Sequence[str], _fault: Fault, stream: Draws) -> Cut:
    """Split the cluster into two halves that are connected only through the bridge node in ``side``."""
    rest = stream.shuffle(others(nodes, side))
    half = len(rest) // 2
    a, b = sorted(rest[:half]), sorted(rest[half:])
    return Between(a, b), {"groups": [a, list(side), b]}


def _partial(nodes: Sequence[str], side: Sequence[str], _fault: Fault, stream: Draws) -> Cut:
    """Cut ``side`` off from a random group of nodes, while the remaining nodes can still reach both."""
    rest = stream.shuffle(others(nodes, side))
    size = stream.between(1, max(1, len(rest) - 1))
    cut_off, reached = sorted(rest[:size]), sorted(rest[size:])
    return Between(side, cut_off), {"groups": [list(side), cut_off, reached]}


def _between(_nodes: Sequence[str], side: Sequence[str], fault: Fault, _stream: Draws) -> Cut:
    groups = [list(side), str(fault.parameters[OTHERS]).split()]
    return named(side, fault.parameters), {"groups": groups, "direction": fault.parameters["direction"]}


def _ring(nodes: Sequence[str], _side: Sequence[str], _fault: Fault, stream: Draws) -> Cut:
    """Arrange the nodes in a random ring, where each can reach just enough neighbours to form a majority.

    Every node sees a different majority.
    """
    ring = stream.shuffle(nodes)
    reach = (len(ring) // 2 + 1) // 2
    return Distant(ring, reach), {"ring": ring, "reach": reach}


CUTS: dict[str, Choose] = {
    "one-way": _one_way,
    "bridge": _bridge,
    "partial": _partial,
    "majorities-ring": _ring,
    "between": _between,
}
"""shape -> the function that chooses its links; other shapes separate the side from all other nodes"""


@asynccontextmanager
async def applied(
    fault: Fault, port: NetworkPort, stream: Draws, cut: Choose = _split
) -> AsyncIterator[Effect]:
    """Cut the links that ``cut`` chooses, unless the variant is in ``CUTS``."""
    side = await resolve(fault.target, port, stream)
    links, detail = CUTS.get(fault.shape, cut)(port.nodes, side.nodes, fault, stream)
    effect = Effect(list(side.nodes), {"shape": fault.shape, **side.detail, **detail})
    before, leaked_before = frames(port, links, "refused"), frames(port, links, "leaked")
    since = port.now()
    handle = await port.cut(links)
    try:
        if fault.shape == EXPELLED:
            await port.expel(side.nodes[0])
        yield effect
        await linger(fault, port, since)
        await port.refresh()
        after = frames(port, links, "refused")
        refused = {name: after[name] - before[name] for name in after}
        effective = any(n > 0 for n in refused.values())
        effect.evidence = {"refused": refused, "bit": effective, **({} if effective else idle(port, IDLE))}
        if leaked := Counter(frames(port, links, "leaked")) - Counter(leaked_before):
            why = LEAKED.format(listing([name.replace(">", " → ") for name in leaked]))
            effect.evidence = not_felt({**effect.evidence, "leaked": dict(leaked), "bit": True}, why)
    finally:
        await port.release(handle)


def _prelude(slot: Slot) -> Fault:
    """Plan a partition that isolates the leader for about as long as electing a new one takes."""
    return Fault(
        start_ms=slot.start_ms,
        stop_ms=slot.start_ms + slot.recovery_ms * slot.stream.between(80, 200) // 100,
        family="partition",
        shape="isolated-leader",
        target="leader",
    )


def _successive_leaders(family: str, shape: Shape, slot: Slot) -> list[Fault]:
    """Plan partitions that reproduce Figure 8 of the Raft paper.

    1. Leader A is isolated with a minority, to which it keeps replicating entries.
    2. The majority elects leader B, which is isolated immediately or after committing a few entries.
    3. The minority rejoins. A third leader is elected, and is isolated while replicating its log.
    4. B rejoins, holding entries from a later term than A's.
    """
    length_ms = max(4 * slot.recovery_ms, slot.length_ms)
    minority_ms, second_ms, stop_ms = (slot.start_ms + length_ms * share // 100 for share in (35, 60, 100))
    first = Fault(
        start_ms=slot.start_ms, stop_ms=minority_ms, family=family, shape="majority", target="leader-minority"
    )
    longest_ms = max(2, slot.recovery_ms // 5)
    second_leads_ms = slot.stream.choice((0, slot.stream.between(1, longest_ms)))
    # One tuple per new leader: (election number, ms until it is isolated, time at which it rejoins).
    successors = ((1, second_leads_ms, second_ms), (2, slot.stream.between(1, longest_ms), stop_ms))
    return [first] + [
        on_trigger(
            family,
            shape,
            slot,
            Trigger(kind="role", where=dict(NEW_LEADER), nth=nth, delay_ms=leads_ms),
            slot.start_ms,
            until_ms,
        )
        for nth, leads_ms, until_ms in successors
    ]


SUCCESSORS = 6
"""the number of new leaders that one series of ``every-leader`` cuts off"""


def _every_leader(family: str, shape: Shape, slot: Slot) -> list[Fault]:
    """Plan partitions that isolate the current leader, and then each new leader soon after its election.

    Each partition lasts about one election, so a deposed leader can rejoin and be re-elected. This exposes stale
    state left over from its earlier term.
    """

    def percent(low: int, high: int) -> int:
        return max(1, slot.recovery_ms * slot.stream.between(low, high) // 100)

    cuts = [msgspec.structs.replace(_prelude(slot), stop_ms=slot.start_ms + percent(55, 75))]
    for nth in range(1, SUCCESSORS + 1):
        trigger = Trigger(
            kind="role", where=dict(NEW_LEADER), nth=nth, delay_ms=percent(1, 20), hold_ms=percent(30, 60)
        )
        cuts.append(
            on_trigger(family, shape, slot, trigger, slot.start_ms, slot.start_ms + nth * slot.recovery_ms)
        )
    return cuts


# --- descriptions -------------------------------------------------------------------------------------------

Groups: TypeAlias = list[list[str]]


def _apart(groups: Groups, _: dict[str, Any]) -> Phrase:
    small, large = sorted(groups, key=len)
    rest = listing(large) if len(small) > 1 or len(large) < 3 else "all others"
    return Phrase(listing(small), were(small), f"cut off from {rest}")


def _deaf_or_mute(groups: Groups, detail: dict[str, Any]) -> Phrase:
    side, rest = groups
    what = "unable to receive from" if detail.get("direction") == "in" else "unable to send to"
    return Phrase(listing(side), were(side), f"{what} {listing(rest)}")


def _bridged(groups: Groups, _: dict[str, Any]) -> Phrase:
    a, bridge, b = groups
    return Phrase(
        listing(a), were(a), f"cut off from {listing(b)}, with {listing(bridge)} connected to both sides"
    )


def _in_part(groups: Groups, _: dict[str, Any]) -> Phrase:
    side, cut_off, reached = groups
    return Phrase(
        listing(side),
        were(side),
        f"cut off from {listing(cut_off)}, with {listing(reached)} connected to both sides",
    )


def _expelled(groups: Groups, _: dict[str, Any]) -> Phrase:
    return Phrase(
        listing(groups[0]), were(groups[0]), f"cut off from {listing(groups[1])} and removed from the cluster"
    )


def _from_others(groups: Groups, detail: dict[str, Any]) -> Phrase:
    if detail.get("direction") == "both":
        return Phrase(listing(groups[0]), were(groups[0]), f"cut off from {listing(groups[1])}")
    return Phrase(messages(groups[0], groups[1], detail.get("direction")), "were", "lost")


# (partition variant or "" as the fallback, number of node groups) -> function that describes the fault
_PHRASES: dict[tuple[str, int], Callable[[Groups, dict[str, Any]], Phrase]] = {
    ("one-way", 2): _deaf_or_mute,
    ("bridge", 3): _bridged,
    ("partial", 3): _in_part,
    ("between", 2): _from_others,
    (EXPELLED, 2): _expelled,
    ("", 2): _apart,
}


def _phrase(targets: list[str], detail: dict[str, Any]) -> Phrase:
    found, shape = detail.get("groups"), str(detail.get("shape", ""))
    groups = [[str(name) for name in group] for group in found or () if isinstance(group, list) and group]
    say = _PHRASES.get((shape, len(groups))) or _PHRASES.get(("", len(groups)))
    if say is not None:
        return say(groups, detail)
    if isinstance(ring := detail.get("ring"), list):
        neighbours = f"only its neighbours on the ring {', '.join(str(n) for n in ring)}"
        return Phrase("each node", "reached", neighbours)
    cut_off = f"partitioned {f'({shape})' if shape else ''}".strip()
    return Phrase(listing(targets) or "links", were(targets), cut_off)


def _pinned(fault: Fault, detail: dict[str, Any]) -> list[Fault]:
    """Return deterministic partitions that cut exactly the links that ``fault`` cut, as recorded in ``detail``."""
    groups, ring = detail.get("groups"), detail.get("ring")
    if groups and fault.shape == EXPELLED:
        return [msgspec.structs.replace(fault, target=tuple(groups[0]))]
    if ring:
        links = Distant(ring, detail["reach"])
        apart = [([one], [o for o in ring[n:] if (one, o) in links]) for n, one in enumerate(ring)]
        return [only_between(fault, one, far) for one, far in apart if far]
    if not groups:
        return [fault]
    side, rest = (groups[0], groups[2]) if fault.shape == "bridge" else groups[:2]
    return [only_between(fault, side, rest, detail.get("direction", "both"))]


_DIRECTION = Parameter("direction", 0, 0, lambda s: s.choice(DIRECTIONS), DIRECTIONS, doc=DIRECTION)
# In many systems followers talk only to the leader, so a cut between two followers has no effect. Partitions
# therefore favour the leader's links.
_SIDES = (("one", 1), ("leader", 2), ("minority", 1))

FAMILY = Family(
    "partition",
    "the network drops all messages on selected links",
    (
        Shape("halves", "the nodes are split into two halves by name", 1, (("first-half", 1),), nodes_min=2),
        Shape("random-halves", "the nodes are split into two random halves", 1, (("half", 1),), nodes_min=2),
        Shape(
            "majority",
            "a minority is cut off from the majority",
            3,
            (("minority", 1), ("leader-minority", 2)),
            nodes_min=2,
        ),
        Shape("majorities-ring", "every node sees a different majority", 1, (("all", 1),), nodes_min=4),
        Shape("bridge", "two halves are connected only through one node", 1, (("follower", 1),), nodes_min=3),
        Shape("isolated-node", "one node is cut off", 1, (("one", 1), ("follower", 1)), nodes_min=2),
        Shape(
            EXPELLED,
            "one node is cut off, and the others remove it from the cluster while it is still running",
            2,
            nodes_min=3,
            if_tolerated=True,
        ),
        Shape("isolated-leader", "the leader is cut off", 4, (("leader", 1),), nodes_min=2),
        Shape("one-way", "one side can receive but not send, or the reverse", 2, _SIDES, (_DIRECTION,), 2),
        Shape(
            "partial",
            "two groups are cut off from each other, but a third group can reach both",
            1,
            (("leader", 2), ("leader-minority", 1)),
            nodes_min=3,
        ),
        Shape(
            "new-leader",
            "a leader is cut off just after its election",
            3,
            (("leader", 1),),
            nodes_min=2,
            succession=True,
            series=on_new_leader(_prelude),
        ),
        Shape(
            "successive-leaders",
            "the leader is isolated in a minority partition, and then the next two leaders are cut off in "
            "turn (Figure 8 of the Raft paper)",
            3,
            (("leader", 1),),
            nodes_min=3,
            succession=True,
            series=_successive_leaders,
        ),
        Shape(
            "every-leader",
            "seven leaders in a row are cut off briefly, which exposes stale state in a re-elected leader",
            8,
            (("leader", 1),),
            nodes_min=3,
            by_name=True,
            succession=True,
            series=_every_leader,
        ),
        Shape("explicit", "the named nodes are cut off from the rest", 0, nodes_min=2),
        Shape(
            "between",
            "the named nodes are cut off from the nodes in `others`",
            0,
            parameters=BETWEEN,
            nodes_min=2,
        ),
    ),
    applied,
    takes=(MESSAGES,),
    needs=REACHABLE,
    uses=(NetworkPort,),
    words=Words(_phrase, counted("refused", "blocked"), "partitions", rank=40),
    shrinking=Shrinking(pinned=_pinned, parts=on_one_link),
    evidence="a message was dropped",
    details="The targets form one side of the partition. For a third-party system, partitions require root unless "
    "it runs in containers.",
)
