"""Derives lies from a message's type: one field, at any depth, is forged, swapped or replayed.

A receiver checks each field in its own place, and a message that is wrong in many ways fails the first check.
So most lies change one field only. A flag often selects other checks, so some also flip one. Some change a second
field, in case a receiver checks the two only against each other.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache
from typing import Any, NamedTuple, TypeVar, get_args

import msgspec

from nodes.kernel import Choices
from nodes.rewriting import FIXED
from nodes.type_hints import unaliased

T = TypeVar("T")

ATTEMPTS = 4
"""how often a field is chosen, in search of a change that the message's type allows"""
FLAG_ONE_IN = 3
SECOND_ONE_IN = 5


class _Field(NamedTuple):
    """A part of a message. The elements of a collection have its ``name``, followed by ``[]``."""

    path: tuple[Any, ...]
    name: str
    value: Any
    parent: Any


def tampered(message: T, earlier: Iterable[Any], choices: Choices) -> T:
    """Return a copy of the message with one or two false fields, which may come from an ``earlier`` message.

    The copy has the message's type, so the receiver can decode it. If there is no such copy, return ``message``.
    """
    known = [field for one in (message, *earlier) for field in (_Field((), "", one, None), *_fields(one))]
    lie = _with_false_field(message, known, choices)
    second = message if choices.below(SECOND_ONE_IN) else _with_false_field(lie, known, choices)
    return lie if second == message else second


def _with_false_field(message: T, known: list[_Field], choices: Choices) -> T:
    fields = list(_fields(message))
    outer = [field for field in fields if len(field.path) == 1]
    flags = [field for field in fields if type(field.value) is bool]
    for _ in range(ATTEMPTS if fields else 0):
        # Each name is as likely as any other, however many elements have it. The outer fields get an extra share.
        among = _pick((outer, fields, fields), choices)
        name = _pick(sorted({field.name for field in among}), choices)
        field = _pick([field for field in among if field.name == name], choices)
        with suppress(TypeError, ValueError, OverflowError, msgspec.ValidationError):  # its type rejects it
            lie = message
            if flags and not choices.below(FLAG_ONE_IN):
                flag = _pick(flags, choices)
                lie = _with(lie, flag.path, not flag.value)
            lie = _falsified(lie, field, fields, known, choices)
            lie = msgspec.msgpack.decode(msgspec.msgpack.encode(lie), type=type(message))
            if lie != message:
                return lie
    return message


def _falsified(message: Any, field: _Field, own: list[_Field], known: list[_Field], choices: Choices) -> Any:
    """Swap a field with one of the message's ``own``, replay a ``known`` value of it, or forge one."""
    way = _pick(("swap", "replay", "forge"), choices)
    if way == "swap":
        siblings = [other for other in own if other.path[:-1] == field.path[:-1] and other is not field]
        if alike := [other for other in siblings if type(other.value) is type(field.value)]:
            other = _pick(alike, choices)
            return _with(_with(message, field.path, other.value), other.path, field.value)
    old = [other.value for other in known if _fits(other, field) and other.value != field.value]
    values = old if way == "replay" and old else _declared(field) or _forged(field.value)
    return _with(message, field.path, _pick(values, choices))


def _fits(other: _Field, field: _Field) -> bool:
    """Return whether ``other`` can stand in for a field: it has the same name, or is a struct of the same type."""
    is_struct = isinstance(field.value, msgspec.Struct)
    return type(other.value) is type(field.value) if is_struct else other.name == field.name


def _declared(field: _Field) -> list[Any]:
    """Return the other values of a field that is declared as a ``Literal``."""
    if not isinstance(field.parent, msgspec.Struct):
        return []
    return [value for value in _literals(type(field.parent))[field.name] if value != field.value]


@cache
def _literals(struct: Any) -> dict[str, list[Any]]:
    return {
        field.name: [value for value in get_args(unaliased(field.type)) if isinstance(value, str | int)]
        for field in msgspec.structs.fields(struct)
    }


def _forged(value: Any) -> Sequence[Any]:
    """Return false values. One of a string keeps its length and alphabet, as a digest or a signature must."""
    match value:
        case bool():
            return (not value,)
        case int() | float():
            return value - 1, value + 1, value + 1000, 0, -1
        case str() | bytes() if value:
            return value[::-1], value[:0], None
        case list() | tuple():
            return value[1:], value[:-1], [*value, *value[:1]], value[::-1], ()
        case Mapping():
            items = [*value.items()]
            return dict(items[1:]), dict(items[:1]), {f"{key} ": part for key, part in items}, {}
    return None, 0, "0"


def _fields(value: Any, path: tuple[Any, ...] = (), name: str = "") -> Iterator[_Field]:
    parts: Iterable[tuple[Any, Any]] = ()
    if isinstance(value, msgspec.Struct):
        parts = msgspec.structs.asdict(value).items()
    elif isinstance(value, Mapping):
        parts = [(key, part) for key, part in value.items() if path or key not in FIXED]
    elif isinstance(value, list | tuple):
        parts = enumerate(value)
    has_names = isinstance(value, msgspec.Struct) or not path
    for key, part in parts:
        field = _Field((*path, key), str(key) if has_names else f"{name}[]", part, value)
        yield field
        yield from _fields(part, field.path, field.name)


def _with(value: Any, path: Sequence[Any], new: Any) -> Any:
    """Return a copy of ``value`` that has ``new`` at ``path``."""
    if not path:
        return new
    key, *rest = path
    if isinstance(value, msgspec.Struct):
        return msgspec.structs.replace(value, **{key: _with(getattr(value, key), rest, new)})
    copied = dict(value) if isinstance(value, Mapping) else list(value)
    copied[key] = _with(value[key], rest, new)
    return copied


def _pick(items: Sequence[T], choices: Choices) -> T:
    return items[choices.below(len(items))]
