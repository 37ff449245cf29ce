"""Estimates the memory that an object holds, by a model that depends on neither the machine nor Python's version."""

from __future__ import annotations

import gc
from collections import Counter, deque
from collections.abc import Iterable
from functools import cache, partial
from types import FunctionType, MemberDescriptorType, ModuleType
from typing import Any, NamedTuple

REFERENCE_BYTES, OBJECT_BYTES = 16, 48
"""A reference includes room for a number, which counts as no object."""
TEXT = (str, bytes, bytearray)
COLLECTIONS = (list, tuple, set, frozenset, deque)
_NO_DATA = (int, float, type(None), type, ModuleType)


class Holder(NamedTuple):
    """An attribute of a class."""

    owner: str
    attribute: str

    def __str__(self) -> str:
        return f"{self.owner}.{self.attribute}"


LIMITED = Holder("deque", "maxlen")
"""stands for all queues that have a limit"""


def held(root: object) -> Counter[Holder]:
    """Return the bytes that ``root`` reaches, by the attribute that holds them.

    All that is inside a collection belongs to the attribute with the collection. A shared object counts once.
    """
    sizes: Counter[Holder] = Counter()
    seen: set[object] = set()
    pending = [(root, Holder(type(root).__name__, "self"), False)]
    for value, above, is_element in pending:  # grows while it is read
        identity = value if isinstance(value, (str, bytes)) else id(value)
        if identity in seen:
            continue
        seen.add(identity)
        holder = LIMITED if isinstance(value, deque) and value.maxlen else above
        if isinstance(value, TEXT):
            sizes[holder] += OBJECT_BYTES + len(value)
            continue
        inside, named = elements(value), attributes(value)
        sizes[holder] += OBJECT_BYTES + REFERENCE_BYTES * (len(inside) + len(named))
        pending += [(one, holder, True) for one in inside if not isinstance(one, _NO_DATA)]
        for name, one in named.items():
            if not isinstance(one, _NO_DATA):
                pending.append(
                    (one, holder if is_element else Holder(type(value).__name__, name), is_element)
                )
    return sizes


def elements(value: object) -> list[Any]:
    """Return what a collection, a closure or a partial function contains."""
    if isinstance(value, COLLECTIONS):
        return list(value)
    if isinstance(value, dict | frozendict):
        return [*value, *value.values()]
    if isinstance(value, partial):
        return [value.func, value.args, value.keywords]
    if isinstance(value, FunctionType):
        return gc.get_referents(*value.__closure__ or ())
    return []


def attributes(value: object) -> dict[str, Any]:
    """Return an object's stored attributes, without running any of its properties."""
    if isinstance(value, FunctionType):
        return {}
    slots = {name: getattr(value, name, None) for name in _slots(type(value).__mro__)}
    return slots | getattr(value, "__dict__", {}) if type(value).__dictoffset__ else slots


@cache
def _slots(classes: Iterable[type]) -> list[str]:
    members = (item for kind in classes for item in vars(kind).items())
    return [
        name for name, member in members if isinstance(member, MemberDescriptorType) and name != "__dict__"
    ]
