"""Checks on input, so that a node logs and forwards only what every node can encode and read back."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any

from nodes.gossip.crdt import FORMS
from nodes.gossip.messages import (
    Ack,
    Claim,
    Compare,
    GossipMessage,
    Missing,
    Nack,
    News,
    Ping,
    PingRequest,
    PushPull,
    Update,
)
from nodes.kv import INTEGERS

SURROGATE = re.compile("[\ud800-\udfff]")
NUMBER_LIMIT = 1 << 63
"""a peer's numbers are below this in magnitude, so that they still fit in 64 bits after a node has added to them"""
PEER_NESTED_MAX = 800
"""the deepest value taken from a peer. Older nodes accepted any that Python could decode, about 980 levels"""


def unstorable(value: object, nested_max: int) -> str | None:
    """Return why ``value`` is not JSON that the log can hold, or None. ``value`` itself is the first level."""
    level: list[Any] = [value]
    for _ in range(nested_max):
        inner: list[Any] = []
        for item in level:
            if isinstance(item, str):
                if not item.isascii() and SURROGATE.search(item):
                    return "a string is not valid Unicode"
            elif isinstance(item, int):
                if not INTEGERS.start <= item < INTEGERS.stop:
                    return "an integer does not fit in 64 bits"
            elif isinstance(item, list | tuple):
                inner += item
            elif isinstance(item, dict) and all(type(name) is str for name in item):
                inner += (*item, *item.values())
            elif not isinstance(item, float | None):
                return f"not JSON: a {type(item).__name__}"
        if not inner:
            return None
        level = inner
    return f"nested more than {nested_max} deep"


def _fit(numbers: Iterable[int]) -> bool:
    return all(-NUMBER_LIMIT < number < NUMBER_LIMIT for number in numbers)


def _are_valid(claims: Iterable[Claim]) -> bool:
    return all(
        _fit((claim.incarnation, claim.left_ms)) and (claim.state == "left" or not claim.left_ms)
        for claim in claims
    )


def is_well_formed(message: GossipMessage) -> bool:
    """Return whether a message's numbers are in range. The decoder checks types, and ``is_valid`` updates."""
    match message:
        case Ping():
            return _fit((message.seq,)) and _are_valid(message.claims)
        case Ack():
            return _fit((message.seq, message.wall_ns)) and _are_valid(message.claims)
        case News() | PushPull():
            return _are_valid(message.claims)
        case PingRequest() | Nack():
            return _fit((message.seq,))
        case Compare():
            numbers = (*message.have.values(), *message.ages_ms)
            return _fit(numbers) and all(_fit(have.values()) for _, have in message.others)
        case Missing():
            return True


def is_valid(update: Update) -> bool:
    """Return whether a peer's update can be applied, logged and read back."""
    return (
        update.f in FORMS
        and 0 <= update.after < update.seq
        and _fit((update.seq, update.stamp, *(seq for _, seq in (*update.over, *update.needs))))
        and (update.f != "count" or (type(update.value) is int and _fit((update.value,))))
        and unstorable((update.key, update.value), PEER_NESTED_MAX) is None
    )
