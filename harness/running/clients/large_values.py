"""Makes the values of a register large on their way to the nodes, for the run option ``value_bytes``.

The history keeps the workload's own small values. A value that comes back damaged is recorded as it came.

The padding is white space, which ``int`` and JSON parsers ignore. On real clusters it is a random mix of spaces and
tabs, so that compression cannot reduce it to nothing, and a part of another value does not pass for it.
"""

from __future__ import annotations

import json
from contextlib import suppress
from hashlib import shake_128
from typing import Any

from nodes.description import Ask, Translate

FIELDS = {"write": ("value",), "cas": ("from", "to")}
"""type of request -> its fields that hold a register's value"""
TABS_MAX = 150_000
"""about the most tabs in a value: each takes two bytes of JSON, and two values must fit in a request"""


def with_large_values(translate: Translate | None, size: int, *, is_random: bool = False) -> Translate | None:
    """Return ``translate`` with each value padded to ``size`` characters, or unchanged if ``size`` is 0."""

    async def padding(ask: Ask, read: Ask, body: dict[str, Any]) -> dict[str, Any]:
        body = body | {name: _padded(body[name], size, is_random) for name in FIELDS.get(body["type"], ())}
        reply = await (ask(body) if translate is None else translate(ask, read, body))
        if body["type"] == "read" and "value" in reply:
            return reply | {"value": _unpadded(reply["value"], size, is_random)}
        return reply

    return padding if size else translate


def _padded(value: object, size: int, is_random: bool) -> str:
    text = json.dumps(value)
    if not is_random:
        return text.ljust(size)
    tabs = min(128, 256 * TABS_MAX // size)
    blanks = (b"\t" * tabs).ljust(256)  # translates each byte to a tab or a space
    return text + shake_128(text.encode()).digest(max(0, size - len(text))).translate(blanks).decode()


def _unpadded(value: object, size: int, is_random: bool) -> object:
    with suppress(ValueError):
        if isinstance(value, str) and _padded(original := json.loads(value), size, is_random) == value:
            return original
    return value
