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
"""In a request of each of these types, these fields hold a register's value."""
TABS_MAX = 150_000
"""A value has at most about this many tabs, as each takes two bytes of JSON, and two values must fit in a request."""
BYTE_VALUES = 256


def with_large_values(translate: Translate | None, size: int, *, is_random: bool = False) -> Translate | None:
    """Return ``translate`` with each value padded to ``size`` characters, or unchanged if ``size`` is 0."""

    async def padding(ask: Ask, read: Ask, body: dict[str, Any]) -> dict[str, Any]:
        value_fields = FIELDS.get(body["type"], ())
        body = body | {name: _padded(body[name], size, is_random) for name in value_fields}
        if translate is None:
            reply = await ask(body)
        else:
            reply = await translate(ask, read, body)
        if body["type"] == "read" and "value" in reply:
            return reply | {"value": _unpadded(reply["value"], size, is_random)}
        return reply

    return padding if size else translate


def _padded(value: object, size: int, is_random: bool) -> str:
    text = json.dumps(value)
    if not is_random:
        return text.ljust(size)
    # Pseudorandom bytes become blanks. Half of all byte values become tabs, or fewer if that would exceed TABS_MAX.
    tab_values = min(BYTE_VALUES // 2, BYTE_VALUES * TABS_MAX // size)
    byte_to_blank = (b"\t" * tab_values).ljust(BYTE_VALUES)
    noise = shake_128(text.encode()).digest(max(0, size - len(text)))
    return text + noise.translate(byte_to_blank).decode()


def _unpadded(value: object, size: int, is_random: bool) -> object:
    """Return the small value that ``value`` is the padded form of, or ``value`` itself if it is damaged."""
    if not isinstance(value, str):
        return value
    with suppress(ValueError):
        original = json.loads(value)
        if _padded(original, size, is_random) == value:
            return original
    return value
