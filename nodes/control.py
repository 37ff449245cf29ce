"""Control requests handled outside the protocol logic: ``init``, and clock, disk and Byzantine fault injection."""

from __future__ import annotations

from collections.abc import Callable
from typing import Annotated, Any

import msgspec

from nodes.bad_disk import Trouble
from nodes.clock import Clock
from nodes.host import Host
from nodes.kernel import MALFORMED_REQUEST, NOT_SUPPORTED, Lie, error
from nodes.startup import Settings

YEAR_NS = 365 * 24 * 3600 * 10**9

# Within these ranges a node's clocks fit in 64 bits, its wall clock stays after 1970, and its timers can be set.
Offset = Annotated[int, msgspec.Meta(ge=-50 * YEAR_NS, le=100 * YEAR_NS)]
Rate = Annotated[int, msgspec.Meta(le=10_000_000)]
Delay = Annotated[int, msgspec.Meta(le=YEAR_NS // 1000)]


class Init(msgspec.Struct, tag_field="type", tag="init"):
    node_id: str
    node_ids: tuple[str, ...]
    msg_id: int
    spares: tuple[str, ...] = ()
    """nodes that are not members yet, but may be added later; this node may be one of them"""


class SetClock(msgspec.Struct, tag_field="type", tag="splitbrain_clock"):
    msg_id: int
    offset_ns: Offset | None = None
    rate_ppm: Rate = 0


def set_clock(clock: Clock, body: msgspec.Raw, changed: Callable[[], None] | None) -> dict[str, Any]:
    """Handle ``splitbrain_clock``: set any given offset and drift and call ``changed``; return the readings."""
    try:
        asked = msgspec.json.decode(body, type=SetClock)
        if asked.offset_ns is not None:
            clock.set(asked.offset_ns, asked.rate_ppm)
            if changed is not None:
                changed()
    except ValueError as e:  # msgspec's errors are ValueErrors
        return error(MALFORMED_REQUEST, f"splitbrain_clock: {e}")
    return {"type": "splitbrain_clock_ok", **clock.reading()}


class SetDisk(msgspec.Struct, tag_field="type", tag="splitbrain_disk"):
    msg_id: int
    refuses: str | None = None
    delay_us: Delay = 0


def set_disk(trouble: Trouble | None, body: msgspec.Raw, host: Host | None) -> dict[str, Any]:
    """Handle a ``splitbrain_disk`` request: set the disk fault if one is given, and report fault and counters."""
    if trouble is None or host is None:
        return error(
            NOT_SUPPORTED, "splitbrain_disk requires an initialized node that was started with --power"
        )
    try:
        asked = msgspec.json.decode(body, type=SetDisk)
        if asked.refuses is not None:
            trouble.set(asked.refuses, asked.delay_us)
    except ValueError as e:  # msgspec's errors are ValueErrors
        return error(MALFORMED_REQUEST, f"splitbrain_disk: {e}")
    syncs, sync_ns = host.syncs()
    return {
        "type": "splitbrain_disk_ok",
        "refuses": trouble.refuses,
        "delay_us": trouble.delay_us,
        "refused": trouble.refused,
        "syncs": syncs,
        "sync_ns": sync_ns,
    }


class SetLie(msgspec.Struct, tag_field="type", tag="splitbrain_lie"):
    msg_id: int
    lie: Lie | None = None


def set_lie(settings: Settings, name: str, body: msgspec.Raw, host: Host | None) -> dict[str, Any]:
    """Handle ``splitbrain_lie``: set any given behaviour. Reply with the current one and the messages altered."""
    if not settings.power or host is None:
        return error(
            NOT_SUPPORTED, "splitbrain_lie requires an initialized node that was started with --power"
        )
    try:
        asked = msgspec.json.decode(body, type=SetLie)
        if asked.lie is not None:
            host.lie(asked.lie, name, settings.lies)
    except ValueError as e:  # msgspec's errors are ValueErrors
        return error(MALFORMED_REQUEST, f"splitbrain_lie: {e}")
    way, lies = host.lying()
    return {"type": "splitbrain_lie_ok", "way": way, "lies": lies}
