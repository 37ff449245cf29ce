"""Random numbers for trials on a copy of a node, which leave the run's own as they are."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypeVar
from zlib import crc32

T = TypeVar("T")


class TrialChoices:
    """Depends only on a text. It is the linear congruential generator of Knuth's MMIX."""

    def __init__(self, seed: str) -> None:
        self._state = crc32(seed.encode())

    def below(self, n: int) -> int:
        self._state = (self._state * 6364136223846793005 + 1442695040888963407) % (1 << 64)
        return self._state * n >> 64

    def choice(self, items: Sequence[T]) -> T:
        return items[self.below(len(items))]
