"""Passes a message or record from one version of a protocol to another as bytes, and finds what is lost on the way.

A field that only one version has is no loss. It counts as renamed if the other version has a field of its own, and of
the same type, in its place.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import is_dataclass
from functools import cache
from typing import Any, NamedTuple

import msgspec
from msgspec import inspect as types

from checkers.replicas.compatibility import DROPPED, MOVED, UNDECODABLE
from harness.errors import one_line

encode = msgspec.msgpack.Encoder().encode
_SCALARS = (types.IntType, types.FloatType, types.BoolType, types.StrType, types.BytesType, types.NoneType)
_SEQUENCES = (types.CollectionType, types.TupleType)
_STEP = re.compile(r"\.(\w+)|\[(\d+|\.\.\.)\]")
"""one step of a path in msgspec's errors, such as ``$.entries[0]``"""


class Mismatch(NamedTuple):
    """What went wrong with a value. ``field`` is a dotted path of encoded names; empty: the type as a whole."""

    problem: str
    field: str
    why: str


class _Pairing(NamedTuple):
    """How the fields of a writer's class arrive in a reader's."""

    nested: list[tuple[types.Field, types.Field]]
    """fields that arrive, and may contain further classes"""
    astray: list[tuple[types.Field, types.Field, Mismatch]]
    """fields that do not arrive in their counterparts"""


@cache
def decoder(union: Any) -> msgspec.msgpack.Decoder[Any]:
    return msgspec.msgpack.Decoder(union)


@cache
def classes(union: Any) -> frozenset[type]:
    """Return the classes in a union of messages or records."""
    return frozenset(one.cls for one in _members(types.type_info(union)) if hasattr(one, "cls"))


def translated(value: Any, union: Any) -> tuple[Any, list[Mismatch]]:
    """Return ``value`` as a version with these types decodes it, or None if it cannot, and what went wrong."""
    try:
        decoded = decoder(union).decode(encode(value))
    except Exception as e:  # noqa: BLE001  a class's ``__post_init__`` may raise anything
        return None, [Mismatch(UNDECODABLE, _field_in(str(e), value), one_line(str(e)))]
    return decoded, list(_losses(value, decoded, ""))


def _losses(sent: Any, got: Any, path: str) -> Iterator[Mismatch]:
    if type(sent) in (list, tuple) and type(got) in (list, tuple):
        for one, other in zip(sent, got, strict=False):
            yield from _losses(one, other, path)
    elif type(sent) in (dict, frozendict) and type(got) in (dict, frozendict):
        for key in (key for key in sent if key in got):
            yield from _losses(sent[key], got[key], path)
    elif (pairing := _pairing(type(sent), type(got))) is not None:  # type: ignore[arg-type]
        for written, read, mismatch in pairing.astray:
            if encode(getattr(sent, written.name)) != encode(getattr(got, read.name)):
                yield mismatch._replace(field=path + mismatch.field)
        for written, read in pairing.nested:
            inner = getattr(sent, written.name), getattr(got, read.name)
            yield from _losses(*inner, f"{path}{written.encode_name}.")


@cache
def _places(cls: type) -> dict[str | int, types.Field] | None:
    """Return a class's fields by their name in a map or their index in an array; None if it has no fields."""
    is_tuple = issubclass(cls, tuple) and hasattr(cls, "_fields")
    if not (is_tuple or issubclass(cls, msgspec.Struct) or is_dataclass(cls)):
        return None
    try:
        info: Any = types.type_info(cls)
    except TypeError, NameError:  # a class inside an ``Any`` need not be decodable
        return None
    if is_tuple or getattr(info, "array_like", False):
        return dict(enumerate(info.fields, getattr(info, "tag", None) is not None))
    return {field.encode_name: field for field in info.fields}


@cache
def _pairing(writer: type, reader: type) -> _Pairing | None:
    written, read = _places(writer), _places(reader)
    if writer is reader or written is None or read is None:
        return None
    pairing = _Pairing([], [])
    namesakes = {field.name: place for place, field in read.items()}
    names = {field.name for field in written.values()}
    unfilled = [field for place, field in read.items() if place not in written and field.name not in names]
    for place, field in written.items():
        theirs = namesakes.get(field.name, place)
        if theirs != place and isinstance(place, int):
            why = f"it is written at index {place} of an array, but read from index {theirs}"
            pairing.astray.append((field, read[theirs], Mismatch(MOVED, field.encode_name, why)))
        elif theirs == place and place in read:
            if not all(isinstance(one, _SCALARS) for one in _members(field.type)):
                pairing.nested.append((field, read[place]))
        else:
            alike = [read[theirs]] if theirs != place else [f for f in unfilled if _kinds(f) & _kinds(field)]
            for other in alike[:1]:
                why = f"the reader expects `{other.encode_name}`"
                pairing.astray.append((field, other, Mismatch(DROPPED, field.encode_name, why)))
                unfilled = [one for one in unfilled if one is not other]
    return pairing


def _members(info: types.Type) -> tuple[types.Type, ...]:
    if isinstance(info, types.Metadata):
        return _members(info.type)
    return info.types if isinstance(info, types.UnionType) else (info,)


def _kinds(field: types.Field) -> set[type]:
    """Return the kinds of values that a field may have, apart from None."""
    kinds = {types.ListType if isinstance(one, _SEQUENCES) else type(one) for one in _members(field.type)}
    return kinds - {types.NoneType}


def _field_in(error: str, value: Any) -> str:
    """Return the field of ``value`` that a decoder's error is about, with names in place of indexes."""
    what, _, path = error.partition(" - at `$")
    names = []
    for name, index in _STEP.findall(path):
        if (places := _places(type(value))) is not None:  # type: ignore[arg-type]
            field = places.get(int(index) if index.isdigit() else name)
            if field is None:  # the tag
                break
            names.append(field.encode_name)
            value = getattr(value, field.name)
        elif isinstance(value, list | tuple) and index.isdigit():
            value = value[int(index)]
        elif isinstance(value, dict | frozendict):
            names += [name] if name else []
            value = value.get(name) if name else next(iter(value.values()), None)
    return ".".join([*names, *re.findall(r"(?:required|unknown) field `([^`]*)`", what)])
