"""Describes all of a core's state as text, down to single items, within limits on depth and size."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from logging import Logger
from types import ModuleType
from typing import Any

from harness.planning.random_streams import Stream
from harness.sim.state_changes import SCALARS, attributes, is_opaque, is_outbox, text_of
from nodes.liar import Liar, Signer

DEPTH_MAX = 7
ITEMS_MAX = 200
"""of a longer list or mapping, the last items are described"""
PATHS_MAX = 3_000
TEXT_MAX = 1_000
"""a tuple or record with a longer description is taken apart, and any other value is cut"""
OUTBOX = "(effects)"
"""stands for a list in which a core collects its effects"""
_NO_STATE = (ModuleType, Logger, Stream)


def whole_state(core: object) -> dict[str, str]:
    """Return path -> value, as in ``followers.by_name['n1'].match`` -> ``4``. Outer paths come first."""
    found: dict[str, str] = {}
    inner = _honest(core.core if isinstance(core, Signer) else core)
    pending = deque((name, value, 1) for name, value in attributes(inner))
    if _honest(core) is not inner:
        pending.append((type(core).__name__, core, 1))
    # Holding each object keeps its address from being used again.
    seen = {id(inner): ("the node itself", inner)}
    while pending and len(found) < PATHS_MAX:
        path, value, depth = pending.popleft()
        if isinstance(value, SCALARS):
            found[path] = text_of(value, TEXT_MAX)
        elif id(value := _honest(value)) in seen:
            found[path] = f"same as {seen[id(value)][0]}"
        elif not callable(value) and not isinstance(value, _NO_STATE):
            text, parts = _parts(value) if depth < DEPTH_MAX else (text_of(value, TEXT_MAX), [])
            if text:
                found[path] = text
            if parts:
                seen[id(value)] = path, value
                pending += [(path + name, part, depth + 1) for name, part in parts]
    if pending:
        found["(not shown)"] = f"{len(pending)} deeper values"
    return found


def _honest(value: object) -> object:
    return value.core if type(value) is Liar else value


def _parts(value: object) -> tuple[str, list[tuple[str, Any]]]:
    """Return the text for a value, and its parts that are described on their own."""
    if isinstance(value, dict):
        return _entries(value)
    if isinstance(value, (list, deque)):
        return (OUTBOX, []) if is_outbox(value) else _items(value)
    text = "" if is_opaque(value) else text_of(value, TEXT_MAX)
    if 0 < len(text) < TEXT_MAX and " object>" not in text and _is_record(value):
        return text, []
    if isinstance(value, tuple):
        return _items(value)
    parts = [(f".{name}", part) for name, part in attributes(value)]
    return text.partition("(")[0] if parts else text, parts


def _is_record(value: object) -> bool:
    """Return whether a value is immutable, so that it changes only as a whole."""
    settings = getattr(type(value), "__struct_config__", None) or getattr(value, "__dataclass_params__", None)
    return bool(settings.frozen) if settings else not hasattr(value, "__dict__")


def _entries(mapping: dict[Any, Any]) -> tuple[str, list[tuple[str, Any]]]:
    listed = list(mapping.items())
    return _counted(len(listed)), [(f"[{text_of(key, TEXT_MAX)}]", item) for key, item in listed[-ITEMS_MAX:]]


def _items(sequence: Iterable[object]) -> tuple[str, list[tuple[str, Any]]]:
    listed = list(sequence)
    last = range(len(listed))[-ITEMS_MAX:]
    return _counted(len(listed)), [(f"[{index}]", listed[index]) for index in last]


def _counted(count: int) -> str:
    text = {0: "empty", 1: "1 item"}.get(count, f"{count} items")
    return f"{text}; the last {ITEMS_MAX} are shown" if count > ITEMS_MAX else text
