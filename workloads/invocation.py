"""Scripted operations: specified as data instead of generated at random."""

from __future__ import annotations

from typing import Annotated, Any

import msgspec

Count = Annotated[int, msgspec.Meta(ge=0)]


class Invocation(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True, kw_only=True):
    """An operation of ``client``. It begins ``at_us`` after the beginning of its phase, or when the client is free.

    ``final`` puts it into the phase after the last heal, instead of the main phase. Without ``node`` the client uses
    its usual node.
    """

    at_us: Count
    client: Count
    f: str
    key: Any = None
    value: Any = None
    node: str | None = None
    final: bool = False
