"""Makes the values of a register large on their way to the nodes, for the run option ``value_bytes``.

The history keeps the workload's own small values. A value that comes back damaged is recorded as it came.
"""

from __future__ import annotations

import json
from contextlib import suppress
from typing import Any

from nodes.description import Ask, Translate

FIELDS = {"write": ("value",), "cas": ("from", "to")}
"""type of request -> its fields that hold a register's value"""


def with_large_values(translate: Translate | None, size: int) -> Translate | None:
    """Return ``translate`` with each value padded to ``size`` characters, or unchanged if ``size`` is 0."""

    async def padding(ask: Ask, read: Ask, body: dict[str, Any]) -> dict[str, Any]:
        body = body | {name: _padded(body[name], size) for name in FIELDS.get(body["type"], ())}
        reply = await (ask(body) if translate is None else translate(ask, read, body))
        if body["type"] == "read" and "value" in reply:
            return reply | {"value": _unpadded(reply["value"], size)}
        return reply

    return padding if size else translate


def _padded(value: object, size: int) -> str:
    return json.dumps(value).ljust(size)


def _unpadded(value: object, size: int) -> object:
    with suppress(ValueError):
        if isinstance(value, str) and _padded(original := json.loads(value), size) == value:
            return original
    return value
