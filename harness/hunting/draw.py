"""Draws one run of a hunt by its seed."""

from __future__ import annotations

from collections.abc import Container

import msgspec

from harness.hunting.ground import Ground
from harness.spec import RunSpec
from harness.streams import Stream, Streams
from harness.vary import varied
from nemeses import registry as nemeses
from nemeses.draws import weighted
from nemeses.family import LIFE, MESSAGES, MOTION

FAMILIES = ((1, 3), (2, 5), (3, 2), (9, 1))
"""pairs: the most families of faults that one run may mix, and the weight with which this number is drawn"""
ABSENCE = frozenset({LIFE, MOTION, MESSAGES})
"""What a fault may take from a member: its life (by a crash), its motion (by a pause) or its messages (by a
partition). Without one of these the member is absent from the cluster for a time."""


def drawn(ground: Ground, seed: int, stated: Container[str] = (), number: int = 0) -> RunSpec:
    """Draw a workload, faults and an environment. ``stated``: fields that stay as they are.

    Real clusters have time for few runs, so the first runs play the gravest faults, one in each run. ``number``
    counts the runs from 0.
    """
    draws = Streams(seed).stream("hunt")
    first = [] if ground.base.simulated else ground.gravest[number : number + 1]
    spec = msgspec.structs.replace(
        ground.base,
        seed=seed,
        workload=draws.choice(ground.workloads),
        nemesis=first or _nemesis(draws, ground.faults),
    )
    return varied(spec, stated)


def _nemesis(draws: Stream, faults: dict[str, list[str]]) -> list[str]:
    """Draw some families, each as a whole or in one of its shapes, so that rare shapes have runs of their own.

    Faults that remove members for a time are mixed with others, because the damage of a wrong clock or a slow disk
    often shows only when another member has to take over.

    If the system claims to tolerate lying members, most runs have some: its promises must hold in spite of them.
    """
    count = weighted(draws, FAMILIES)
    first, *others = draws.shuffle(list(faults))
    others.sort(key=lambda family: _removes(family) == _removes(first))
    chosen = [first, *others][:count]
    chosen += [name for name in others[count - 1 :] if nemeses.get(name).liars and draws.below(2)]
    return [family if draws.below(2) else _shape(draws, faults[family]) for family in chosen]


def _shape(draws: Stream, names: list[str]) -> str:
    """Draw one shape of a family. Shapes that runs of the whole family leave out are drawn more often here."""
    shapes = [(name, nemeses.parse(name)[1]) for name in names]
    return weighted(draws, [(name, s.weight if s is not None and s.by_name else 1) for name, s in shapes])


def _removes(family: str) -> bool:
    return not ABSENCE.isdisjoint(nemeses.get(family).takes)
