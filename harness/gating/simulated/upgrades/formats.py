"""Compares the message and record types of two versions of a protocol, without running either.

A difference is a failure if one version cannot read, or misreads, what the other's types say that it writes. It is a
warning if that depends on the values, as for a new type of message: runs must then show whether one crosses versions.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

import msgspec
from msgspec import inspect as types

from harness.gating.answers import SourceRange
from harness.gating.simulated.class_source_lookup import is_instantiated, place_of
from nodes.description import System

Level = Literal["failure", "warning"]
Composite = types.StructType | types.DataclassType | types.TypedDictType | types.NamedTupleType
Sequence = types.ListType | types.VarTupleType | types.SetType | types.FrozenSetType
Mapping = types.DictType | types.FrozenDictType
Choice = types.EnumType | types.LiteralType
Opaque = types.AnyType | types.RawType
LIMITS = ("gt", "ge", "lt", "le", "multiple_of", "min_length", "max_length", "pattern")
NAMES = {"none": "None", "bytearray": "bytes", "memoryview": "bytes"}


@dataclass
class FormatDifference:
    """One difference between the formats of two versions."""

    key: str
    """the kind, the tag and the path of encoded field names, as in ``message:append_entries.term``"""
    text: str
    level: Level
    place: SourceRange | None
    carriers: list[str] = field(default_factory=list)
    """the messages and records that it affects, as in ``message:append_entries``"""


class _Site(NamedTuple):
    """A position within a message or record, and the class and attribute that define it in the new version."""

    kind: str
    path: tuple[str, ...]
    owner: type | None = None
    attribute: str = ""

    def inside(self, name: str, owner: type | None, attribute: str) -> _Site:
        declared = (owner, attribute) if owner else (self.owner, self.attribute)
        return _Site(self.kind, (*self.path, name), *declared)

    def __str__(self) -> str:
        whole = f"{self.kind} `{self.path[0]}`"
        return f"field `{'.'.join(self.path[1:])}` of {whole}" if self.path[1:] else whole


class _Layout(NamedTuple):
    """How a struct, a tuple or a similar type is encoded."""

    fields: tuple[types.Field, ...]
    is_array: bool
    owner: type | None = None
    tag: tuple[str | None, object] = (None, None)
    is_strict: bool = False
    """whether a decoder rejects unknown fields"""
    omits_defaults: bool = False


def differences(old: System, new: System) -> list[FormatDifference]:
    """Return the differences that matter while the two versions share a cluster or a disk."""
    comparison = _Comparison()
    comparison.unions("message", old.messages, new.messages)
    comparison.unions("record", old.records, new.records)
    return list(comparison.found.values())


class _Comparison:
    """Walks through the types of both versions side by side, and collects their differences."""

    def __init__(self) -> None:
        self.found: dict[Hashable, FormatDifference] = {}
        self._open: set[tuple[type | None, type | None]] = set()
        """the pairs of classes that are being compared, at which a recursive type ends"""

    def unions(self, kind: str, old: Any, new: Any) -> None:
        was, now = by_tag(old), by_tag(new)
        added = {tag: struct for tag, struct in now.items() if tag not in was}
        for tag, struct in was.items():
            site = _Site(kind, (tag,))
            if tag in now and _has_other_tag(struct, now[tag], was, now):
                text = f"is now the tag of {now[tag].cls.__name__}, but the base reads it as {struct.cls.__name__}"
                self._add(site._replace(owner=now[tag].cls), "failure", text)
            elif tag in now:
                self._compare(site._replace(owner=now[tag].cls), struct, now[tag])
            elif (successor := _successor(struct, added)) is not None:
                text = f"is now tagged `{successor}`, so neither version can decode the other's"
                renamed = self._add(site._replace(owner=added.pop(successor).cls), "failure", text)
                renamed.carriers.append(f"{kind}:{successor}")
            elif kind == "record":
                self._add(site, "failure", "was removed, so a log that contains one no longer opens")
            elif is_instantiated(struct.cls):
                self._add(site, "failure", "was removed, but the base still creates it")
            else:
                self._add(site, "warning", "was removed; the base does not seem to create it")
        condition = "reaches a node of the base" if kind == "message" else "is written before a rollback"
        for tag, struct in added.items():
            text = f"is new. The base cannot decode it, which is a break if one {condition}"
            self._add(_Site(kind, (tag,), struct.cls), "warning", text)

    def _add(self, site: _Site, level: Level, text: str) -> FormatDifference:
        """Note a difference. That of a nested class counts once, however many messages and records contain it."""
        identity = (site.owner, site.attribute, text) if site.owner else site
        if identity not in self.found:
            key = "_".join(f"{site.kind}:{'.'.join(site.path)}".split())
            place = place_of(site.owner, site.attribute) if site.owner else None
            self.found[identity] = FormatDifference(key, f"The {site} {text}.", level, place)
        found, carrier = self.found[identity], f"{site.kind}:{site.path[0]}"
        if carrier not in found.carriers:
            found.carriers.append(carrier)
        return found

    def _compare(self, site: _Site, old: types.Type, new: types.Type) -> None:
        """Compare two types, either of which may be a union."""
        was, now = _members(old), _members(new)
        change = f"changed from {_name(old)} to {_name(new)}"
        opaque = [any(isinstance(member, Opaque) for member in members) for members in (was, now)]
        if any(opaque):
            if not all(opaque):
                self._add(site, "warning", f"{change}, which is a break unless all its values fit both")
            return
        lost, gained = [], list(now)
        for member in was:
            partner = _partner(member, gained, is_alone=len(was) == len(now) == 1)
            if partner is None:
                lost.append(member)
            else:
                gained.remove(partner)
                self._alike(site, member, partner)
        if lost:
            self._add(site, "failure", f"{change}, so one version cannot decode what the other writes")
        elif gained:
            self._add(site, "warning", f"{change}, which is a break if a new value reaches the base")

    def _alike(self, site: _Site, old: types.Type, new: types.Type) -> None:
        """Compare two types that are encoded in the same way, such as a list and a tuple."""
        was, now = _layout(old), _layout(new)
        if was and now:
            self._layouts(site, was, now)
        elif isinstance(old, Sequence) and isinstance(new, Sequence):
            self._compare(site, old.item_type, new.item_type)
        elif isinstance(old, Mapping) and isinstance(new, Mapping):
            self._compare(site, old.key_type, new.key_type)
            self._compare(site, old.value_type, new.value_type)
        elif isinstance(old, Choice) and isinstance(new, Choice):
            self._choices(site, old, new)
        elif was or now or isinstance(old, Choice) or isinstance(new, Choice):
            text = (
                f"changed from {_name(old)} to {_name(new)}, which is a break unless all its values fit both"
            )
            self._add(site, "warning", text)
        if limits := [name for name in LIMITS if getattr(old, name, None) != getattr(new, name, None)]:
            text = f"has another `{limits[0]}` constraint, which is a break unless all its values meet both"
            self._add(site, "warning", text)

    def _choices(self, site: _Site, old: Choice, new: Choice) -> None:
        was, now = _values(old), _values(new)
        lost = [value for value in was.values() if value not in now.values()]
        gained = [value for value in now.values() if value not in was.values()]
        if lost:
            self._add(site, "failure", f"no longer accepts the value {lost[0]!r}, which the base may write")
        elif moved := next((name for name in was if now.get(name, was[name]) != was[name]), None):
            self._add(site, "failure", f"now encodes {moved} as {now[moved]!r} instead of {was[moved]!r}")
        elif gained:
            self._add(
                site, "warning", f"has the new value {gained[0]!r}, which is a break if it reaches the base"
            )

    def _layouts(self, site: _Site, old: _Layout, new: _Layout) -> None:
        pair = old.owner, new.owner
        if pair in self._open:
            return
        whole = site._replace(owner=new.owner, attribute="") if new.owner else site
        if old.is_array != new.is_array:
            forms = ("an array", "a map") if old.is_array else ("a map", "an array")
            self._add(whole, "failure", f"was encoded as {forms[0]}, and is now {forms[1]}")
        elif _tags_clash(old, new):
            self._add(whole, "failure", f"had {_tag_text(old)}, and now has {_tag_text(new)}")
        else:
            self._open |= {pair} if any(pair) else set()
            (self._positions if new.is_array else self._names)(site, old, new)
            self._open.discard(pair)

    def _positions(self, site: _Site, old: _Layout, new: _Layout) -> None:
        """Compare the fields of arrays. Their names are not encoded, but tell when a field has moved."""
        was, now = [f.name for f in old.fields], [f.name for f in new.fields]
        for position, (before, after) in enumerate(zip(old.fields, new.fields, strict=False), 1):
            at = site.inside(after.name, new.owner, after.name)
            if before.name != after.name and (before.name in now or after.name in was):
                text = f"is at position {position} of an array, where the base has `{before.name}`"
                self._add(at, "failure", text)
                return
            self._field(at, before, after, old, new)
        self._surplus(site, old.fields[len(now) :], new.fields[len(was) :], old, new)

    def _names(self, site: _Site, old: _Layout, new: _Layout) -> None:
        """Compare the fields of maps."""
        was, now = ({f.encode_name: f for f in layout.fields} for layout in (old, new))
        removed, added = [], [f for name, f in now.items() if name not in was]
        attributes = {f.name: f for f in new.fields}
        for name, before in was.items():
            after = attributes.get(before.name)
            if name in now and (after is None or after.encode_name not in was.keys() - {name}):
                self._field(site.inside(name, new.owner, now[name].name), before, now[name], old, new)
                continue
            after = after or next((f for f in added if _name(f.type) == _name(before.type)), None)
            if after is None:
                removed.append(before)
                continue
            added = [f for f in added if f is not after]
            is_silent = not (before.required or after.required or old.is_strict or new.is_strict)
            effect = "silently drops the other's value" if is_silent else "fails to read the other's value"
            text = f"is now encoded as `{after.encode_name}`, so each version {effect}"
            self._add(site.inside(name, new.owner, after.name), "failure", text)
        self._surplus(site, removed, added, old, new)

    def _field(
        self, site: _Site, before: types.Field, after: types.Field, old: _Layout, new: _Layout
    ) -> None:
        """Compare a field that both versions have."""
        self._compare(site, before.type, after.type)
        if after.required and _may_omit(old, before):
            self._add(site, "failure", "is now required, but the base may omit it")
        elif before.required and _may_omit(new, after):
            self._add(site, "failure", "may now be omitted, but the base requires it")
        elif _may_omit(old, before) or _may_omit(new, after):
            was, now = _default(before), _default(after)
            if was != now:
                text = f"is omitted at its default, which changed from {was} to {now}, so the versions misread it"
                self._add(site, "failure", text)

    def _surplus(
        self,
        site: _Site,
        removed: Iterable[types.Field],
        added: Iterable[types.Field],
        old: _Layout,
        new: _Layout,
    ) -> None:
        """Report the fields that only one version has."""
        for before in removed:
            # The attribute is gone, so its place is the class.
            at = site.inside(before.encode_name, new.owner, before.name)
            if before.required:
                self._add(at, "failure", "was removed, but the base requires it")
            elif new.is_strict:
                self._add(at, "failure", "was removed, and the new version rejects unknown fields")
            else:
                self._add(at, "warning", "was removed, so the base now reads its default")
        for after in added:
            at = site.inside(after.encode_name, new.owner, after.name)
            if after.required:
                self._add(
                    at, "failure", f"is new and has no default, so the base's {site.kind}s cannot be decoded"
                )
            elif old.is_strict:
                level: Level = "warning" if _may_omit(new, after) else "failure"
                self._add(at, level, "is new, and the base rejects unknown fields")


def _members(kind: types.Type) -> tuple[types.Type, ...]:
    """Return the members of a union, or else the type itself, without annotations."""
    if isinstance(kind, types.Metadata):
        return _members(kind.type)
    if isinstance(kind, types.UnionType):
        return tuple(member for inner in kind.types for member in _members(inner))
    return (kind,)


def by_tag(union: Any) -> dict[str, types.StructType]:
    """Return the structs in a union of messages or records."""
    structs = (member for member in _members(types.type_info(union)) if isinstance(member, types.StructType))
    return {struct.cls.__name__ if struct.tag is None else str(struct.tag): struct for struct in structs}


def _has_other_tag(
    old: types.StructType,
    new: types.StructType,
    was: dict[str, types.StructType],
    now: dict[str, types.StructType],
) -> bool:
    """Return whether a tag has passed from one class to another, although both versions have both classes."""
    before, after = ({struct.cls.__name__ for struct in side.values()} for side in (was, now))
    return old.cls.__name__ != new.cls.__name__ and {old.cls.__name__, new.cls.__name__} <= before & after


def _successor(old: types.StructType, added: dict[str, types.StructType]) -> str | None:
    """Return the new tag of a struct: that of a new one with the same name, or else with the same fields."""
    names = [f.name for f in old.fields]
    named = (tag for tag, new in added.items() if new.cls.__name__ == old.cls.__name__)
    alike = (tag for tag, new in added.items() if names and [f.name for f in new.fields] == names)
    return next(named, None) or next(alike, None)


def _partner(old: types.Type, candidates: list[types.Type], *, is_alone: bool) -> types.Type | None:
    """Return the member of a union that decodes ``old``. Outside a union, any two structs are partners."""
    for new in candidates:
        if is_alone and _layout(old) and _layout(new):
            return new
        tags = {getattr(kind, "tag", None) for kind in (old, new)} - {None}
        if _encoding(old) == _encoding(new) and len(tags) < 2:
            return new
    return None


def _encoding(kind: types.Type) -> str:
    """Return what a type's values are on the wire: ``array``, ``map``, ``int`` and so on."""
    if layout := _layout(kind):
        return "array" if layout.is_array else "map"
    if isinstance(kind, Sequence):
        return "array"
    if isinstance(kind, Mapping):
        return "map"
    if isinstance(kind, Choice):
        return " | ".join(sorted({type(value).__name__ for value in _values(kind).values()}))
    return _name(kind)


def _layout(kind: types.Type) -> _Layout | None:
    if isinstance(kind, types.TupleType):
        items = enumerate(kind.item_types)
        return _Layout(tuple(types.Field(str(n), str(n), item) for n, item in items), True, is_strict=True)
    if isinstance(kind, types.StructType):
        omits = kind.cls.__struct_config__.omit_defaults
        tag = kind.tag_field, kind.tag
        return _Layout(kind.fields, kind.array_like, kind.cls, tag, kind.forbid_unknown_fields, omits)
    if isinstance(kind, Composite):
        is_tuple, is_dict = isinstance(kind, types.NamedTupleType), isinstance(kind, types.TypedDictType)
        return _Layout(kind.fields, is_tuple, kind.cls, is_strict=is_tuple, omits_defaults=is_dict)
    return None


def _tags_clash(old: _Layout, new: _Layout) -> bool:
    """Return whether the tags differ in a way that matters. An array has no tag field, and a map may lack one."""
    if new.is_array:
        return old.tag[1] != new.tag[1]
    return old.tag != new.tag and None not in (old.tag[1], new.tag[1])


def _tag_text(layout: _Layout) -> str:
    name, value = layout.tag
    return "no tag" if value is None else f"the tag {name}={value!r}"


def _values(choice: Choice) -> dict[str, object]:
    """Return the values of an enum by their names, or those of a literal by themselves."""
    if isinstance(choice, types.EnumType):
        return {member.name: member.value for member in choice.cls}
    return {repr(value): value for value in choice.values}


def _may_omit(layout: _Layout, member: types.Field) -> bool:
    has_no_default = member.default is msgspec.NODEFAULT and member.default_factory is msgspec.NODEFAULT
    return not member.required and (layout.omits_defaults or has_no_default)  # as with UNSET


def _default(member: types.Field) -> str:
    """Return a field's default in JSON, which does not depend on the version's classes."""
    value = member.default if member.default_factory is msgspec.NODEFAULT else member.default_factory()
    if value is msgspec.NODEFAULT or value is msgspec.UNSET:
        return "none"
    return msgspec.json.encode(value, enc_hook=repr).decode()


def _name(kind: types.Type) -> str:
    """Return a type's name for a sentence. All sequences are called lists, since they are encoded alike."""
    members = _members(kind)
    if len(members) > 1:
        return " | ".join(map(_name, members))
    [kind] = members
    if isinstance(kind, Sequence):
        return f"list[{_name(kind.item_type)}]"
    if isinstance(kind, types.TupleType):
        return f"tuple[{', '.join(map(_name, kind.item_types))}]"
    if isinstance(kind, Mapping):
        return f"dict[{_name(kind.key_type)}, {_name(kind.value_type)}]"
    if isinstance(kind, types.LiteralType):
        return " | ".join(map(repr, kind.values))
    if (owner := getattr(kind, "cls", None)) is not None:
        return str(owner.__name__)
    plain = type(kind).__name__.removesuffix("Type").lower()
    return NAMES.get(plain, plain)
