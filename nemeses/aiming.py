"""Aims faults at named groups or nodes: ``kill:worker``, ``kill:all:worker`` and ``partition:worker/db``.

An aimed fault is an ordinary variant whose targets the seed chooses among the named nodes, so a schedule holds only
variants and node names. The name of a variant always means that variant, even if a group has the same name. Likewise,
a name ends in a duration, as ``kill:worker:30s`` does, only if no variant, group or node is called that.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from difflib import get_close_matches
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from nemeses import durations
from nemeses.family import MESSAGES, PAIR, Family, Series, Shape, Slot
from nemeses.fault import Fault
from nemeses.links import OTHERS
from nemeses.registry import UnknownNameError, parse
from nemeses.targets import LEADERS, WAYS
from nemeses.types import lose_reply

Places = Mapping[str, Sequence[str]]
"""the names of a system's groups and nodes, each with its nodes"""
EXPLICIT = "explicit"
LEADERLESS = {"leader": "one", "follower": "one", "leader-minority": "minority", "followers": "majority"}
"""a target that depends on the leader -> its counterpart in a system without one"""


class Aim(NamedTuple):
    """A fault name, resolved. ``nodes`` is empty if it names no nodes, and ``others`` if it names no other end."""

    family: Family
    shape: Shape | None
    nodes: tuple[str, ...] = ()
    others: tuple[str, ...] = ()
    length_ms: int = 0
    """the duration in the name; 0 if it has none"""

    def covers(self, fault: Fault) -> bool:
        """Return whether ``fault`` is of this family, and on these nodes."""
        others = str(fault.parameters.get(OTHERS, "")).split()
        on_nodes = {*fault.target} <= {*self.nodes} and {*others} <= {*self.others}
        return fault.family == self.family.name and (
            not self.nodes or (on_nodes and bool(others) == bool(self.others))
        )


def kind_of(name: str) -> tuple[Family, Shape | None]:
    """Return the family and variant in a fault name, whatever nodes it names. Raises UnknownNameError."""
    family_name, _, rest = name.partition(":")
    family = parse(family_name)[0]
    return family, family.shape(rest.partition(":")[0])


def aim(name: str, places: Places) -> Aim:
    """Resolve ``FAMILY[:VARIANT][:NAME[/NAME]][:DURATION]``. Raises UnknownNameError."""
    family, shape = kind_of(name)
    rest, length_ms = durations.split(name)
    last = name.split(":", 2 if shape else 1)[-1]
    is_variant = shape is not None and name.count(":") == 1
    if length_ms is None or is_variant or last in places:
        return _without_duration(name, name, places)
    if not family.is_timed:
        raise UnknownNameError(f"nemesis {name!r}: {family.name} faults have no duration; use {rest!r}")
    if not 0 < length_ms <= durations.LONGEST_MS:
        raise UnknownNameError(f"nemesis {name!r}: expected a duration from 1ms to 12h")
    return _without_duration(name, rest, places)._replace(length_ms=length_ms)


def _without_duration(name: str, rest: str, places: Places) -> Aim:
    """Resolve ``rest``, which is what ``name`` has before its duration."""
    family, shape = kind_of(rest)
    parts = rest.split(":", 2 if shape else 1)
    if len(parts) == (2 if shape else 1):
        return Aim(family, shape)
    ends = parts[-1].split("/", 1)
    if family is lose_reply.FAMILY and len(ends) > 1 and ends[0] in places:
        places = {lose_reply.CLIENTS: (lose_reply.CLIENTS,), **places}
    for end in ends:
        if end not in places:
            if any(map(_is_numeric, end.split(":"))) and not any(map(_is_numeric, places)):
                raise UnknownNameError(
                    f"nemesis {name!r}: expected one duration at the end of the name, such as 500ms, 30s, 1.5m or 1h"
                )
            if shape is None and len(ends) == 1 and not get_close_matches(end, places, 1, 0.75):
                parse(rest)  # it is more likely a misspelt variant
            known = ", ".join(list(places)[:20])
            raise UnknownNameError(
                f"nemesis {name!r}: unknown group or node {end!r}; expected one of {known}"
            )
    others = tuple(places[ends[1]]) if len(ends) > 1 else ()
    return Aim(family, shape, tuple(places[ends[0]]), others)


def _is_numeric(word: str) -> bool:
    return word.lstrip("-.")[:1].isdigit()


def aimed_shapes(name: str, aimed: Aim, usual: Sequence[Shape]) -> list[Shape]:
    """Return variants that plan their faults on the nodes of ``aimed``. Raises ValueError if there are none.

    ``usual`` are the variants that the name would stand for without its nodes.
    """
    family = aimed.family
    if aimed.others:
        shapes = [
            s for s in family.shapes if aimed.shape in (None, s) and OTHERS in [p.name for p in s.parameters]
        ]
        if not shapes or len({*aimed.nodes, *aimed.others}) == 1:
            why = "a node has no link to itself" if shapes else "this fault does not act between two sides"
            raise ValueError(f"nemesis {name!r}: {why}; name one group or node, or use {_between(family)}")
    else:
        shapes = [
            s for s in usual if (_ways(s) if aimed.shape else "one" in dict(s.targets)) and not s.succession
        ]
        if not shapes or family.liars:
            raise ValueError(f"nemesis {name!r}: this fault chooses its own nodes, so it cannot be aimed")
    # Each name gets the same share of its family's faults.
    total = sum(max(1, s.weight) for s in shapes)
    return [
        replace(
            s,
            weight=max(1, 20 * max(1, s.weight) // total),
            targets=_ways(s) if aimed.shape and not aimed.others else (("one", 1),),
            series=partial(_series, aimed, s.series),
        )
        for s in shapes
    ]


def _between(family: Family) -> str:
    is_paired = any(p.name == OTHERS for shape in family.shapes for p in shape.parameters)
    return f"{family.name if is_paired else 'partition'}:A/B"


def _ways(shape: Shape) -> tuple[tuple[str, int], ...]:
    """Return the targets of a variant that can be chosen within a group before the run."""
    return tuple((way, weight) for way, weight in shape.targets if way in WAYS and way not in LEADERS)


def _series(aimed: Aim, series: Series, family: str, shape: Shape, slot: Slot) -> list[Fault]:
    """Plan a variant's faults on the nodes of ``aimed``. Unless the user named the variant, a third hit all nodes."""
    stream, faults = slot.stream, []
    for planned in series(family, shape, replace(slot, nodes=aimed.nodes)):
        fault = planned
        if isinstance(fault.target, str):
            order = stream.shuffle(aimed.nodes)
            is_whole = aimed.shape is None and len(order) > 1 and set(aimed.others).isdisjoint(order)
            if MESSAGES in aimed.family.takes and len(order) == len(slot.nodes):
                is_whole = False  # no node would be left on the other side
            way = "all" if is_whole and not stream.below(3) else fault.target
            chosen = WAYS.get(way, WAYS["one"])(order, order[0], max(1, (len(order) - 1) // 2))
            if way != fault.target and not fault.parameters and aimed.family.shape(EXPLICIT):
                fault = replace(fault, shape=EXPLICIT)
            fault = replace(fault, target=tuple(node for node in aimed.nodes if node in chosen))
        if aimed.others:
            others = [node for node in aimed.others if node not in fault.target]
            if not others:  # the other end is the one node that was chosen
                others, fault = list(aimed.others), replace(fault, target=_without(aimed.nodes, aimed.others))
            both = {"direction": "both"} if "direction" in fault.parameters and stream.below(2) else {}
            fault = replace(fault, parameters={**fault.parameters, OTHERS: " ".join(others), **both})
        faults.append(fault)
    return faults


def _without(nodes: Sequence[str], others: Sequence[str]) -> tuple[str, ...]:
    return tuple(node for node in nodes if node not in others)


def with_nodes(fault: Fault, places: Places) -> Fault:
    """Replace the names of groups in a handwritten fault by their nodes."""

    def nodes(names: Sequence[str]) -> tuple[str, ...]:
        return tuple(node for name in names for node in places.get(name, (name,)))

    parameters = dict(fault.parameters)
    if OTHERS in parameters:
        parameters[OTHERS] = " ".join(nodes(str(parameters[OTHERS]).split()))
    target = fault.target if isinstance(fault.target, str) else nodes(fault.target)
    return replace(fault, target=target, parameters=parameters)


def needs_leader(shape: Shape) -> bool:
    """Return whether a variant means nothing without a leader."""
    return shape.succession or all(way in ("leader", "followers") for way, _ in shape.targets)


def without_leader(family: Family, fault: Fault, nodes: int) -> Fault:
    """Return a planned fault for a system without a leader: if it is aimed at one, it hits random nodes instead."""
    shape = family.shape(fault.shape)
    if fault.target not in LEADERLESS or shape is None:
        return fault
    target = LEADERLESS[str(fault.target)] if nodes > PAIR else "one"
    if needs_leader(shape):
        alike = (s for s in family.shapes if s.weight and not s.parameters and not s.if_tolerated)
        shape = next((s for s in alike if s.targets[0][0] == target), shape)
    return replace(fault, shape=shape.name, target=target)
