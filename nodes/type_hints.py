"""Takes apart the types that describe a protocol's messages, however they are written."""

from __future__ import annotations

from types import UnionType
from typing import Annotated, Any, Union, get_args, get_origin


def unaliased(hint: Any) -> Any:
    """Return the value of a ``type`` alias, or else the hint itself."""
    is_alias = type(hint).__name__ == "TypeAliasType"  # Python 3.11 lacks the class
    return unaliased(hint.__value__) if is_alias else hint


def alternatives(hint: Any) -> list[Any]:
    """Return the members of a union, or else the hint itself. ``Vote[int]`` stands for the class ``Vote``."""
    hint = unaliased(hint)
    origin, arguments = get_origin(hint), get_args(hint)
    if origin is Annotated:
        return alternatives(arguments[0])
    if origin in (Union, UnionType):
        return [one for member in arguments for one in alternatives(member)]
    return [hint] if origin is None else alternatives(origin)
