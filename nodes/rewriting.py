"""Tampers with any protocol's structs or JSON. Client data are recognised by Maelstrom's field names at any depth."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from itertools import count
from typing import Any, TypeVar

import msgspec

from nodes.kernel import Choices

M = TypeVar("M")
Change = Callable[[Any], Any]

CONTENT = frozenset({"value", "message", "messages", "element", "delta", "echo", "msg", "msgs"})
"""names of message fields with data that clients wrote or will read"""
FIXED = frozenset({"type", "msg_id", "in_reply_to"})
"""names of fields that are never changed: they say what a message is, and which request it answers"""


def otherwise(message: M) -> M:
    """Return a copy with client values altered and booleans negated: deterministically, so that liars collude."""
    return _possible(message, _contents(message, inside=False))


def damaged(message: M, choices: Choices) -> M:
    """Return a copy of the message with one randomly chosen value slightly altered."""
    found: list[Any] = []
    _each(message, found.append)
    at = choices.below(len(found)) if found else 0
    numbers = count()
    return _possible(message, _each(message, lambda v: _near(v, choices) if next(numbers) == at else v))


def renamed(message: M, name: str, other: str) -> M:
    """Replace the member's name ``name`` by ``other`` everywhere in the message."""
    return _possible(message, _each(message, lambda value: other if value == name else value))


def recombined(message: M, others: Iterable[Any], choices: Choices) -> M:
    """Return a copy of the message in which about half of the fields come from ``others`` of the same type."""
    if not isinstance(message, msgspec.Struct | dict):
        return message
    donors = [_fields(other) for other in others if type_of(other) == type_of(message)]

    def change(name: str, part: Any) -> Any:
        if name in FIXED or not donors or choices.below(2):
            return part
        return donors[choices.below(len(donors))].get(name, part)

    return _possible(message, _parts(message, change))


def type_of(message: Any) -> object:
    return (dict, message.get("type")) if isinstance(message, dict) else type(message)


def _fields(message: Any) -> dict[str, Any]:
    return message if isinstance(message, dict) else msgspec.structs.asdict(message)


def _possible(message: M, instead: Any) -> M:
    """Return ``instead``, or the original ``message`` if ``instead`` violates the message's schema."""
    if isinstance(message, msgspec.Struct):
        try:
            msgspec.convert(msgspec.to_builtins(instead), type(message))
        except msgspec.ValidationError:
            return message
    changed: M = instead
    return changed


def _parts(value: Any, change: Callable[[str, Any], Any]) -> Any:
    """Map ``change(name, item)`` over a struct, dict, list or tuple. Sequence items have an empty name."""
    if isinstance(value, msgspec.Struct):
        fields = value.__struct_fields__
        return msgspec.structs.replace(value, **{f: change(f, getattr(value, f)) for f in fields})
    if isinstance(value, Mapping):
        changed = {name: change(str(name), part) for name, part in value.items()}
        return changed if isinstance(value, dict) else type(value)(changed)  # type: ignore[call-arg]
    return type(value)(change("", part) for part in value)


def _contents(value: Any, *, inside: bool) -> Any:
    def change(name: str, part: Any) -> Any:
        if name == "txn" and isinstance(part, list):
            # In a micro-operation [f, key, value], alter only the value.
            return [[*micro[:2], *_contents(micro[2:], inside=True)] for micro in part]
        return _contents(part, inside=inside or name in CONTENT)

    if isinstance(value, msgspec.Struct | Mapping | list | tuple):
        return _parts(value, change)
    return _another(value) if inside or isinstance(value, bool) else value


def _each(value: Any, change: Change) -> Any:
    """Apply ``change`` to every leaf value in order, skipping the fields in ``FIXED``."""
    if isinstance(value, msgspec.Struct | Mapping | list | tuple):
        return _parts(value, lambda name, part: part if name in FIXED else _each(part, change))
    return change(value)


def _another(value: Any) -> Any:
    """Return a different value: negate a boolean, map n to -1 - n, or append a quote to a string."""
    if isinstance(value, bool):
        return not value
    if isinstance(value, int | float):
        return -1 - value
    return f"{value}'" if isinstance(value, str) else value


def _near(value: Any, choices: Choices) -> Any:
    if isinstance(value, bool):
        return not value
    if isinstance(value, int | float):
        return value + (-2, -1, 1, 2)[choices.below(4)]
    return f"{value}'" if isinstance(value, str) else value
