"""Seeded mutation of requests and messages, and the check that a core's output can be encoded and read back."""

from __future__ import annotations

import msgspec

from nodes.kernel import Persist, Reply, Send, Trace


def nested(levels):
    value = 1
    for _ in range(levels):
        value = [value]
    return value


NUMBERS = (
    -(1 << 70),
    -(1 << 63),
    -17,
    -1,
    0,
    1,
    2,
    3,
    1 << 40,
    (1 << 63) - 1,
    (1 << 64) - 1,
    1 << 64,
    10**40,
)
TEXTS = ("", "n0", "n1", "n9", "add", "remove", "count", "write", "proposal", "precommit", "left", "é" * 70)
OTHERS = (
    None,
    True,
    1.5,
    float("nan"),
    b"\xff",
    "\ud800",
    [],
    {},
    [[]],
    {"a": {}},
    {1: 2},
    {(1,): 2, "a": 1},
)
DEPTHS = (150, 199, 250, 700, 900, 2000)


def odd(draw, like=None):
    """Return an unexpected value, more often than not of the type of ``like``, so that it passes a decoder."""
    if type(like) is int and draw.below(4):
        return draw.choice(NUMBERS) if draw.below(2) else like + draw.below(7) - 3
    if type(like) is str and draw.below(4):
        return draw.choice(TEXTS)
    if type(like) is bool and draw.below(4):
        return not like
    return (
        nested(draw.choice(DEPTHS) + draw.below(100))
        if not draw.below(5)
        else draw.choice((*OTHERS, *NUMBERS))
    )


def mutated(draw, value, depth=8):
    """Return a copy of plain data in which one part is replaced, removed or repeated."""
    if not isinstance(value, dict | list | tuple) or not value or not depth or not draw.below(12):
        return odd(draw, value)
    copy = dict(value) if isinstance(value, dict) else list(value)
    at = draw.choice(list(copy)) if isinstance(copy, dict) else draw.below(len(copy))
    match draw.below(10):
        case 0:
            del copy[at]
        case 1 if isinstance(copy, list):
            copy.append(copy[at])
        case _:
            copy[at] = mutated(draw, copy[at], depth - 1)
    return copy


def mutated_message(draw, message, messages):
    """Return a variant of ``message`` that a host's decoder accepts as one of ``messages``, or None."""
    wire = draw.choice((msgspec.json, msgspec.msgpack))
    try:
        plain = msgspec.to_builtins(message)
        for _ in range(1 + draw.below(2)):
            plain = mutated(draw, plain)
        return wire.decode(wire.encode(plain), type=messages)
    except msgspec.MsgspecError, TypeError, ValueError, OverflowError, RecursionError:
        return None


def check_output(effects, messages, records):
    """Raise unless every effect survives the encoding that hosts give it. Return the effects."""
    for effect in effects:
        match effect:
            case Persist():
                msgspec.msgpack.decode(msgspec.msgpack.encode(effect.records), type=list[records])
            case Send():
                for wire in (msgspec.json, msgspec.msgpack):
                    wire.decode(wire.encode(effect.message), type=messages)
            case Reply():
                msgspec.json.decode(msgspec.json.encode(effect.body))
            case Trace():
                msgspec.json.decode(msgspec.json.encode(effect.data))
    return effects
