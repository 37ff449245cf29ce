"""A sorted list, with which the cost of a page does not depend on the size of the board."""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from collections.abc import Iterable
from typing import Any, TypeVar

K = TypeVar("K", bound=str | tuple[Any, ...])


class Index(list[K]):
    """A sorted list of distinct keys. Indexes are not part of snapshots."""

    __slots__ = ()

    def __init__(self, keys: Iterable[K] = ()) -> None:
        super().__init__(sorted(keys))

    def add(self, key: K) -> None:
        insort(self, key)

    def drop(self, key: K) -> None:
        """Remove a key, which must be there."""
        del self[bisect_left(self, key)]

    def has(self, key: K) -> bool:
        return bisect_left(self, key) < bisect_right(self, key)

    def page(self, after: K | None, limit: int) -> list[K]:
        start = 0 if after is None else bisect_right(self, after)
        return self[start : start + limit]


def with_prefix(names: Index[str], prefix: str, after: str, limit: int) -> tuple[list[str], int]:
    """Return a page of the names that begin with ``prefix``, and how many such names there are in all."""
    first = bisect_left(names, prefix)
    end = bisect_right(names, prefix, first, key=lambda name: name[: len(prefix)])
    start = max(first, bisect_right(names, after))
    return names[start : min(end, start + limit)], end - first
