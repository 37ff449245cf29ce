"""Faults whose name states how long they last, such as ``kill:redis:30s``.

They come after the run's other faults, one at a time, and repeat if the time limit has room for another round.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from fractions import Fraction
from typing import NamedTuple

from nemeses.draws import Draws, weighted
from nemeses.family import Family, Shape, Slot
from nemeses.fault import Fault

UNITS_MS = {"ms": 1, "s": 1_000, "m": 60_000, "h": 3_600_000}
LONGEST_MS = 12 * UNITS_MS["h"]
OTHERS_MS = 10_000
"""the time that the other faults of such a run get, unless they need more or the stated faults take less"""

_DURATION = re.compile(r"([0-9]{1,12}(?:\.[0-9]{1,6})?)(ms|s|m|h)")


class Stated(NamedTuple):
    """A fault of a stated length. Its variant is one of ``shapes``, and its targets are among ``nodes``."""

    family: Family
    shapes: Sequence[Shape]
    nodes: tuple[str, ...]
    length_ms: int


def split(name: str) -> tuple[str, int | None]:
    """Return a fault's name without its duration, and the duration in ms; None if it ends in none."""
    rest, colon, last = name.rpartition(":")
    found = _DURATION.fullmatch(last)
    if not colon or found is None:
        return name, None
    return rest, int(Fraction(found[1]) * UNITS_MS[found[2]])


def round_ms(lengths_ms: Sequence[int], interval_ms: int) -> int:
    """Return the time for one fault of each length, with an interval before each."""
    return sum(lengths_ms) + len(lengths_ms) * interval_ms


def needed_ms(lengths_ms: Sequence[int], others: int, interval_ms: int) -> int:
    """Return the shortest time limit for faults of these lengths, and for so many ``others`` without a duration."""
    stated_ms = round_ms(lengths_ms, interval_ms)
    others_ms = min(stated_ms, max(OTHERS_MS, 3 * others * interval_ms)) if others else 0
    return others_ms + stated_ms + interval_ms


def rounds(lengths_ms: Sequence[int], time_limit_ms: int, interval_ms: int, *, has_others: bool) -> int:
    """Return how often each fault comes. Repetitions leave half of the run to the other faults, if it has some."""
    room_ms = time_limit_ms // (2 if has_others else 1) - interval_ms
    return max(1, room_ms // round_ms(lengths_ms, interval_ms))


def in_rounds(
    stated: Sequence[Stated], count: int, start_ms: int, interval_ms: int, stream: Draws
) -> Iterator[Fault]:
    """Yield ``count`` rounds of faults from ``start_ms`` on. The seed chooses their order and moves them a little."""
    for _ in range(count):
        for family, shapes, nodes, length_ms in stream.shuffle(stated):
            shape = weighted(stream, [(one, one.likelihood(len(nodes))) for one in shapes])
            begin_ms = start_ms + interval_ms - stream.below(1 + interval_ms // 3)
            slot = Slot(begin_ms, length_ms, nodes, stream, max(1, interval_ms))
            yield from shape.series(family.name, shape, slot)
            start_ms += interval_ms + length_ms
