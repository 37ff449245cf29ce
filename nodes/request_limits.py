"""The limits on a client's request. Every host checks them before a core sees the request, in simulation too.

A request within them can be written to the log, read back, and sent to a peer in either encoding.
"""

from __future__ import annotations

from typing import Any

import msgspec

from nodes.kernel import MALFORMED_REQUEST, error

BYTES_MAX = 8 << 20
"""the largest request with its client's name, as JSON and as msgpack"""
NESTED_MAX = 200
"""the most levels of a request, of which its body is the first; the same as in histories (docs/formats.md)"""
JSON_PER_MSGPACK = 6
"""JSON takes at most this many times the bytes of msgpack: ``false,`` or an escaped control character"""

_pack = msgspec.msgpack.Encoder().encode
_json = msgspec.json.Encoder().encode


def rejection(client: str, body: dict[str, Any]) -> dict[str, Any] | None:
    """Return the error response to a request that exceeds a limit; None for any other."""
    try:
        size = len(_pack((client, body)))
        if size <= NESTED_MAX:  # each level takes at least one byte
            return None
        if size * JSON_PER_MSGPACK > BYTES_MAX:
            size = max(size, len(_json((client, body))))
    except OverflowError:
        return error(MALFORMED_REQUEST, "an integer does not fit in 64 bits")
    except RecursionError:
        size = 0
    except (TypeError, ValueError) as e:
        return error(MALFORMED_REQUEST, f"not JSON: {e}")
    if size > BYTES_MAX:
        return error(MALFORMED_REQUEST, f"the request is {size} bytes; expected at most {BYTES_MAX}")
    if is_deeper(body, NESTED_MAX):
        return error(MALFORMED_REQUEST, f"nested more than {NESTED_MAX} deep")
    return None


def is_deeper(value: object, levels: int) -> bool:
    """Return whether ``value`` has more than so many levels. It is itself the first."""
    level: list[Any] = [value]
    for _ in range(levels):
        inner: list[Any] = []
        for item in level:
            if isinstance(item, (dict, list, tuple)):
                inner += item.values() if isinstance(item, dict) else item
        if not inner:
            return False
        level = inner
    return True
