"""Describes the state of any core as text, attribute by attribute, to show what a step changed."""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterator
from enum import Enum
from typing import Any

from nodes.kernel import Effect

DEPTH_MAX = 2
ITEMS_MAX = 100
"""a longer list or mapping is described by its length and its last item"""
TEXT_MAX = 160
CHANGES_MAX = 24
HIDDEN = "splitbrain_hidden"
"""the class attribute that names the attributes to leave out"""

_ADDRESS = re.compile(r" at 0x[0-9a-f]+")
SCALARS = (str, bytes, int, float, Enum, type(None))


def snapshot(core: object) -> dict[str, str]:
    """Return the core's state as path -> value, such as ``log[3]`` -> ``Entry(term=2)``. Outer paths come first."""
    found: dict[str, str] = {}
    seen = {id(core): core}
    pending = deque((name, value, 0) for name, value in attributes(core))
    while pending:
        path, value, depth = pending.popleft()
        if isinstance(value, SCALARS):
            found[path] = text_of(value)
        elif (
            callable(value)
            or is_outbox(value)
            or (not isinstance(value, (tuple, frozenset, frozendict)) and id(value) in seen)
        ):
            continue
        elif isinstance(value, (dict, frozendict, list, deque)) and depth < DEPTH_MAX:
            seen[id(value)] = value
            items = list(value.items() if isinstance(value, (dict, frozendict)) else enumerate(value))
            if len(items) > ITEMS_MAX:
                found[path] = f"{len(items)} items, ending with {text_of(items[-1][1])}"
            else:
                pending += ((f"{path}[{key!r}]", item, DEPTH_MAX - is_opaque(item)) for key, item in items)
        elif is_opaque(value):
            seen[id(value)] = value
            inner = attributes(value) if depth < DEPTH_MAX else ()
            pending += ((f"{path}.{name}", item, depth + 1) for name, item in inner)
        elif not (
            isinstance(value, tuple)
            and any(isinstance(item, dict | list) and id(item) in seen for item in value)
        ):
            found[path] = text_of(value)
    return found


def changes(before: dict[str, str], after: dict[str, str]) -> dict[str, Any]:
    """Return path -> [old, new] for what differs between two snapshots; None stands for an absent value."""
    paths = [path for path in {**after, **before} if before.get(path) != after.get(path)]
    found = {path: [before.get(path), after.get(path)] for path in paths[:CHANGES_MAX]}
    if len(paths) > CHANGES_MAX:
        found["others changed"] = [None, str(len(paths) - CHANGES_MAX)]
    return found


def is_opaque(value: object) -> bool:
    """Return whether an object's ``repr`` says nothing of its state."""
    return type(value).__repr__ is object.__repr__


def attributes(value: object) -> Iterator[tuple[str, Any]]:
    slots = (name for kind in type(value).__mro__ for name in vars(kind).get("__slots__", ()))
    hidden = getattr(type(value), HIDDEN, ())
    hidden = hidden if isinstance(hidden, (tuple, list, set, frozenset)) else (hidden,)
    for name in (*getattr(value, "__dict__", ()), *slots):
        if not name.startswith("__") and name not in hidden and hasattr(value, name):
            yield name, getattr(value, name)


def is_outbox(value: object) -> bool:
    """Return whether a value is a list in which a core has collected effects. Those are shown on their own."""
    return isinstance(value, list) and bool(value) and isinstance(value[-1], Effect)


def text_of(value: object, limit: int = TEXT_MAX) -> str:
    try:
        if type(value) is int:
            text = repr(value)
        elif isinstance(value, (set, frozenset)):
            text = "{" + ", ".join(sorted(map(repr, value))) + "}"
        else:
            text = value.name if isinstance(value, Enum) else repr(value)
    except Exception as e:  # noqa: BLE001  a user's ``__repr__`` must not change the run
        text = f"<{type(e).__name__} in repr>"
    if "0x" in text:
        text = _ADDRESS.sub("", text)
    return text if len(text) <= limit else text[: limit - 1] + "\u2026"
