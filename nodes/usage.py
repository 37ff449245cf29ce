"""Measures a node's memory, log and network use for the ``usage`` trace event (nodes/README.md).

The event is emitted about once a second, and less often as the node's state and uptime grow.
"""

from __future__ import annotations

from collections import deque
from functools import cache
from types import ModuleType
from typing import Any

import msgspec

KIND = "usage"
PERIOD_NS = 1_000_000_000
MEASURED_MAX = 400_000
"""the most bytes of a member's data that are measured per second: if there are more, reports become rarer"""
SETTLING_NS = 60 * PERIOD_NS
"""reports become rarer with age: in the second minute there are half as many as in the first, in the third a third"""
RARER_MAX = 10


def usage(core: object, log_bytes: int, sent_bytes: int, snapshots: int = 0) -> dict[str, int | None]:
    """Build the payload of a ``usage`` trace event. ``sent_bytes`` and ``snapshots`` count from the node's start."""
    return {
        "data_bytes": data_bytes(core),
        "log_bytes": log_bytes,
        "sent_bytes": sent_bytes,
        "snapshots": snapshots,
    }


def pause_ns(sample: dict[str, int | None], age_ns: int) -> int:
    """Return the delay until the next ``usage`` event, given the latest one and the node's uptime."""
    rarer = min(RARER_MAX, 1 + age_ns // SETTLING_NS)
    return PERIOD_NS * rarer * max(MEASURED_MAX, sample["data_bytes"] or 0) // MEASURED_MAX


def data_bytes(core: object) -> int | None:
    """Return the size of a core's state in msgpack, which is machine-independent; None if it cannot be encoded."""
    # Objects already visited. A list is fast enough, since only the few types that msgspec cannot encode get here.
    seen: list[object] = []

    def content(value: Any) -> Any:
        """Convert a deque or plain object to a list for msgspec. Objects already visited yield None."""
        if isinstance(value, deque):
            return list(value)
        if callable(value) or isinstance(value, ModuleType) or any(value is one for one in seen):
            return None
        seen.append(value)
        return [*vars(value).values()] if hasattr(value, "__dict__") else _slots(value)

    try:
        return len(msgspec.msgpack.Encoder(enc_hook=content).encode(content(core)))
    except (OverflowError, RecursionError, TypeError, ValueError):
        return None


def _slots(value: object) -> list[Any]:
    return [getattr(value, name, None) for name in _slot_names(type(value).__mro__)]


@cache
def _slot_names(classes: tuple[type, ...]) -> list[str]:
    return [name for kind in classes for name in getattr(kind, "__slots__", ())]
