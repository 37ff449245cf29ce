"""The random stream for planning and applying faults."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol, TypeVar

T = TypeVar("T")


class Draws(Protocol):
    """A seeded random number generator. It uses only integers, so results are equal on all Python versions."""

    def below(self, n: int, /) -> int: ...
    def between(self, low: int, high: int, /) -> int: ...
    def chance(self, ppm: int, /) -> bool: ...
    def choice(self, items: Sequence[T], /) -> T: ...
    def shuffle(self, items: Sequence[T], /) -> list[T]: ...


def weighted(stream: Draws, items: Sequence[tuple[T, int]]) -> T:
    """Pick a random item from ``(item, weight)`` pairs, with probability proportional to its weight."""
    at = stream.below(sum(weight for _, weight in items))
    for item, weight in items:
        at -= weight
        if at < 0:
            return item
    raise AssertionError("weights are positive")


def magnitude(stream: Draws, low: int, high: int) -> int:
    """Return an integer with a random sign and a roughly log-uniform magnitude from ``low`` (>= 1) to ``high``."""
    power = stream.between(low.bit_length() - 1, high.bit_length() - 1)
    size = min(high, max(low, stream.between(1 << power, (2 << power) - 1)))
    return size if stream.below(2) else -size
