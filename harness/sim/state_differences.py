"""Compares the states of a node's two versions, which often differ long before their messages do.

The comparison is rough, because it is made often: it sees plain values and the sizes of containers.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from itertools import islice
from typing import Any

from harness.sim.value_profile import SIZED

PLAIN = frozenset((type(None), bool, int, float, str, bytes))
DEPTH = 4
ENTRIES_MAX = 5
"""how many values of a mapping are compared: enough for one about each peer"""
Pair = tuple[str, int, Any, Any]
"""the name of a field, the position in it if it is a mapping, and the values of both versions"""


def differing_fields(own: Any, other: Any) -> Iterator[str]:
    """Yield the names of the fields that both versions have, with different values."""
    pending = [("", 0, own, other, 0)]
    seen: set[tuple[type, str, int]] = set()
    for name, position, left, right, depth in pending:  # grows while it is read
        if isinstance(left, SIZED):
            if isinstance(right, SIZED) and len(left) != len(right):
                yield name
                continue
            pairs = _entries(name, left, right)
        elif (type(left), name, position) in seen:  # the parts of a node refer to one another
            continue
        else:
            seen.add((type(left), name, position))
            pairs = _fields(left, right)
        for field, place, first, second in pairs:
            if type(first) not in PLAIN and type(second) not in PLAIN:
                pending += [(field, place, first, second, depth + 1)] if depth < DEPTH else ()
            elif type(first) is not type(second) or first != second:
                yield field


def _entries(name: str, own: Any, other: Any) -> Iterator[Pair]:
    if isinstance(own, dict | frozendict) and isinstance(other, dict | frozendict):
        keys = islice(own, ENTRIES_MAX)
        yield from ((name, n, own[key], other[key]) for n, key in enumerate(keys) if key in other)


def _fields(own: Any, other: Any) -> Iterator[Pair]:
    kind: type = type(own)
    if own is other or callable(own) or kind.__name__ != type(other).__name__:
        return
    for name in (*_slots(kind), *getattr(own, "__dict__", ())):
        try:
            yield name, 0, getattr(own, name), getattr(other, name)
        except AttributeError:
            continue


@cache
def _slots(kind: type) -> tuple[str, ...]:
    names = (name for base in kind.__mro__ for name in vars(base).get("__slots__", ()))
    return tuple(name for name in names if not name.startswith("__"))
