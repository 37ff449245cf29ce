"""Lets an attribute, or a field of a frozen msgspec struct, keep its released name beside its new one.

With ``alias_fields``, both names are fields with the same default, so that the constructor and
``msgspec.structs.replace`` accept either. The struct also has the field ``_aliased: tuple[Any, ...] = ()``, and calls
``alias_fields`` in ``__post_init__``.
"""

from __future__ import annotations

from typing import Any

from msgspec import StructMeta
from msgspec.structs import force_setattr


class Renamed:
    """The released name of an attribute. It reads the new one, and a subclass or instance may reuse the name."""

    def __init__(self, new: str) -> None:
        self._new = new

    def __get__(self, instance: object, owner: type) -> Any:
        return getattr(owner, self._new, self) if instance is None else getattr(instance, self._new)


class RenamedKeywords(StructMeta):
    """Lets a struct's constructor take released keywords, without a second field in files and messages.

    The struct maps them to its fields in ``_released_keywords``.
    """

    def __call__(self, *values: Any, **fields: Any) -> Any:
        released: dict[str, str] = self._released_keywords  # type: ignore[attr-defined]
        return super().__call__(
            *values, **{released.get(name, name): value for name, value in fields.items()}
        )


def alias_fields(struct: Any, **released: str) -> None:
    """Give both names of each field the value that was set last. ``released`` maps new names to released ones."""
    before = struct._aliased  # noqa: SLF001  ``replace`` copies it, which shows the name that it was given
    defaults = dict(zip(struct.__struct_fields__[::-1], struct.__struct_defaults__[::-1], strict=False))
    values = []
    for number, (new, old) in enumerate(released.items()):
        unchanged = before[number] if before else defaults[old]
        value = getattr(struct, old)
        # An empty collection is a new object in each struct.
        if value is unchanged or (not before and isinstance(value, dict | list | set) and not value):
            value = getattr(struct, new)
        force_setattr(struct, new, value)
        force_setattr(struct, old, value)
        values.append(value)
    force_setattr(struct, "_aliased", tuple(values))
