"""Resolves a fault's symbolic target to concrete nodes at injection time.

Random choices include only current cluster members and prefer running ones, since a fault on a dead node tests
nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import msgspec

from nemeses.draws import Draws
from nemeses.fault import Target
from nemeses.port import BasePort, NodeState


class Resolved(msgspec.Struct, frozen=True):
    """A target's ``nodes`` in cluster order, all ``states`` just before their selection, and its ``detail``."""

    nodes: tuple[str, ...]
    states: dict[str, NodeState]
    detail: dict[str, Any]


def able(states: dict[str, NodeState], node: str) -> bool:
    """Return whether a node was up and not paused, as last observed."""
    return node in states and states[node].up and not states[node].paused


Pick = Callable[[list[str], str, int], list[str]]

# Maps each target name to a function ``(members, leader, minority size) -> selected nodes``. The members are passed
# in random order, running ones first.
WAYS: dict[str, Pick] = {
    "one": lambda order, *_: order[:1],
    "leader": lambda _, leader, __: [leader],
    "follower": lambda order, leader, _: [n for n in order if n != leader][:1] or order[:1],
    "followers": lambda order, leader, _: [n for n in order if n != leader] or order,
    "minority": lambda order, _, few: order[:few],
    "leader-minority": lambda order, leader, few: [leader, *(n for n in order if n != leader)][:few],
    "half": lambda order, *_: order[: max(1, len(order) // 2)],
    "majority": lambda order, *_: order[: len(order) // 2 + 1],
    "all": lambda order, *_: order,
}
LEADERS = ("leader", "follower", "followers", "leader-minority")
"""targets whose nodes depend on who is the leader"""
NAMES = {
    "one": "a random node",
    "leader": "the leader, or a random node if the leader is unknown, down or paused",
    "follower": "a random node other than the leader",
    "followers": "all nodes except the leader",
    "minority": "a random minority, as large as the system can tolerate losing",
    "leader-minority": "like `minority`, but including the leader",
    "half": "a random half of the nodes, rounded down",
    "first-half": "the first half of the nodes, rounded down",
    "majority": "a random bare majority",
    "all": "all nodes",
    "random": "a random non-empty subset",
}
"""target -> the nodes that it selects"""
NAMED_MAX = 20
"""if there are more nodes than this, an error message names only the first and the last one"""


def check(target: Target, nodes: Sequence[str] | None = None) -> None:
    """Raise ValueError if ``target`` is invalid or names a node that is not in ``nodes``."""
    if isinstance(target, str):
        if target not in NAMES:
            raise ValueError(
                f"unknown target {target!r}; expected a list of nodes or one of {', '.join(NAMES)}"
            )
        return
    if not target:
        raise ValueError("the list of nodes is empty; expected at least one node name")
    if len(dict.fromkeys(target)) < len(target):
        raise ValueError("a node is listed twice")
    strangers = [] if nodes is None else [name for name in target if name not in frozenset(nodes)]
    if nodes is not None and strangers:
        known = ", ".join(nodes) if len(nodes) <= NAMED_MAX else f"{nodes[0]} to {nodes[-1]}"
        raise ValueError(f"unknown node {strangers[0]!r}; the nodes are {known}")


async def resolve(target: Target, port: BasePort, stream: Draws) -> Resolved:
    """Choose the target's nodes at this moment. Raises ValueError if a named node does not exist."""
    check(target, port.nodes)
    states = await port.observe()
    if not isinstance(target, str):
        return Resolved(tuple(n for n in port.nodes if n in target), states, {})
    drawn = stream.shuffle(port.members)
    order = sorted(drawn, key=lambda n: not able(states, n))
    detail: dict[str, Any] = {"target": target}
    leader = order[0]
    if target in LEADERS:
        known = port.leader()
        detail["leader"] = known
        if known is None:
            detail["fallback"] = f"no leader known: chose {leader} at random"
        elif not able(states, known):
            detail["fallback"] = f"{known} is down or paused: chose {leader} at random"
        else:
            leader = known
    if target == "random":
        chosen = order[: stream.between(1, len(order))]
    elif target == "first-half":
        chosen = list(port.members[: max(1, len(port.members) // 2)])
    else:
        few = max(1, min(port.may_fail, (len(order) - 1) // 2))
        chosen = WAYS[target](order, leader, few)
    meant = frozenset(chosen)
    return Resolved(tuple(n for n in port.nodes if n in meant), states, detail)
