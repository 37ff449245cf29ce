"""Finds what was active during a period, without looking at everything else."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from itertools import accumulate
from operator import itemgetter


class Spans[T]:
    """Items, each given as ``(first, last, item)`` with the times at which it began and ended."""

    def __init__(self, spans: Iterable[tuple[int, int, T]]) -> None:
        self._spans = sorted(spans, key=itemgetter(0, 1))
        self._reached = list(accumulate((last for _, last, _ in self._spans), max))

    def during(self, first: int, last: int) -> list[T]:
        """Return the items that overlap or touch a period, in the order in which they began."""
        near = self._spans[
            bisect_left(self._reached, first) : bisect_right(self._spans, last, key=itemgetter(0))
        ]
        return [item for _, ended, item in near if ended >= first]
