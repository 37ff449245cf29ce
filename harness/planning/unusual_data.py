"""Replaces a workload's keys and values by unusual ones on their way to the nodes, for the option ``unusual_data``.

The history keeps the workload's own small integers, so the checkers need to know nothing of this. A replacement
depends only on the option's seed and on what it replaces, so it survives shrinking. A value that comes back changed
is recorded as text, which no client wrote.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

import msgspec

from checkers.requests import ClientName
from harness.planning.random_streams import Stream, Streams
from nodes.description import Ask, Translate

KEYS: tuple[tuple[Any, ...], ...] = (
    (1, "1", "01", "1.0"),
    (0, "", "0"),
    ("null", "None", "true"),
    (-1, -2, "-1"),
    (1 << 53, (1 << 53) + 1),
    ((1 << 64) - 1, 1 << 63, -(1 << 63), 1 << 32),
    ("k", "K", "k ", "kk"),
    ("\u00e9", "e\u0301", "\u00c9"),
    ("\u65e5\u672c\u8a9e", "\U0001f600", "\uffff"),
    ('"\\', "\n", "\x00", "\u2028"),
    ("a/b", "0/a/b", "a:b", "a,b"),
    ("k" * 70, "k" * 71),
)
"""groups of keys that are easily confused or damaged"""
VALUES: tuple[tuple[Any, ...], ...] = (
    (1, "1", 1.0, True),
    (0, "", False, 0.0),
    (None, [], {}),
    ([None], [[]], "[]"),
    ([1, 2], [2, 1], [1, 1, 2]),
    (0.1 + 0.2, 0.3, 1e100, 1e-7),
    ({"type": "error", "code": 11}, {"signature": "", "msg_id": 1}),
    *KEYS[2:],
)
KEY_FORMS: tuple[Callable[[int], Any], ...] = (
    lambda n: f"\u00e9\u20ac\U0001f600{n}\u20ac\U0001f600",
    lambda n: f'"{n}\\\n',
    lambda n: (1 << 60) + n,
    lambda n: -1000 - n,
)
"""Each makes a distinct key of every number, and none that is in a group."""
VALUE_FORMS = (*KEY_FORMS, lambda n: n + 0.5, lambda n: {"z": [n, None], "\u00e4": {"1": True}, "a": ""})
GROUPS = 3
"""how many groups a run uses, before the forms"""
FACTORS = (-1, (1 << 31) + 1, (1 << 52) + 1)
"""what a counter's deltas are multiplied by"""
LARGE_EVERY, PADDINGS = 3, (" ", "\u20ac")
LABELS = ("", "", "\u00e9\U0001f600", ':"\\/ ', "x" * 32)
"""what the names of all clients begin with"""
BOUNDARIES = (0, 1, 10, 10, 100, 1 << 7, 1 << 8, 1 << 16, 1 << 31, 1 << 32, (1 << 53) + 1, 1 << 62)
"""the ``msg_id`` of a client's second request"""
DAMAGED, SHOWN_MAX = "damaged: ", 100

ONE, MANY, SUM, BALANCE = "one", "many", "sum", "balance"
READS = {
    **dict.fromkeys(("register", "store", "lww-register", "rw-register", "long-fork", "kafka"), ONE),
    **dict.fromkeys(("g-set", "or-set", "or-sets", "mv-register", "broadcast", "list-append"), MANY),
    **dict.fromkeys(("g-counter", "pn-counter"), SUM),
    "bank": BALANCE,
}
"""workload -> what its reads return. Any other workload keeps its data"""

_text = msgspec.json.Encoder(order="sorted").encode


def unusual_client(seed: int, process: int) -> ClientName:
    """Return a name for a client, with a numbering of its requests that crosses a boundary at once."""
    streams = Streams(seed)
    second = streams.stream("client", str(process)).choice(BOUNDARIES)
    return ClientName(process, streams.stream("label").choice(LABELS), second - 2)


class _Code:
    """Maps the numbers from 0 to distinct data, and back."""

    def __init__(self, first: Sequence[Any], forms: Sequence[Callable[[int], Any]]) -> None:
        self._first, self._forms = first, forms
        self._originals: dict[bytes, Any] = {}

    def encode(self, original: Any) -> Any:
        data = self._replacement(original)
        self._originals[_text(data)] = original
        return data

    def _replacement(self, n: Any) -> Any:
        if type(n) is not int or not 0 <= n < 1 << 50:  # the name of a log, or from a written operation
            return f"{self._first[0]}\u00b7{_text(n).decode()}"
        return self._first[n] if n < len(self._first) else self._forms[n % len(self._forms)](n)

    def decode(self, data: Any) -> Any:
        text = _text(data)
        return self._originals[text] if text in self._originals else f"{DAMAGED}{text.decode()[:SHOWN_MAX]}"


def _some(draws: Stream, groups: Sequence[tuple[Any, ...]]) -> list[Any]:
    return [one for group in draws.shuffle(groups)[:GROUPS] for one in draws.shuffle(group)]


def _large(padding: str, n: int) -> str:
    return f"{padding}#{n}"


def _values(draws: Stream, requests: Sequence[str], size: int) -> _Code:
    first = _some(draws, VALUES)
    if "cas" in requests:  # it may compare as Python does, to which 1 equals true
        first = [value for place, value in enumerate(first) if value not in first[:place]]
    if "txn" in requests:  # it reads an absent key as null
        first = [value for value in first if value is not None]
    forms = draws.shuffle(VALUE_FORMS)
    if size:
        character = draws.choice(PADDINGS)
        large = partial(_large, character * (size // len(character.encode())))
        forms[1::LARGE_EVERY] = [large] * (len(forms) // LARGE_EVERY)
        del first[1:]
    return _Code(first, forms)


class UnusualData:
    """A ``Translate`` for a workload in ``READS``, before the system's own. Every third value has ``size`` bytes."""

    def __init__(
        self, seed: int, workload: str, requests: Sequence[str], size: int, translate: Translate | None
    ) -> None:
        draws = Streams(seed).stream("data")
        self.reads, self._translate = READS[workload], translate
        self.keys = _Code(_some(draws, KEYS), KEY_FORMS)
        self.values = _values(draws, requests, size)
        self.factor = draws.choice(FACTORS)

    async def __call__(self, ask: Ask, read: Ask, body: dict[str, Any]) -> dict[str, Any]:
        body = {name: self._sent(name, value) for name, value in body.items()}
        reply = await (ask(body) if self._translate is None else self._translate(ask, read, body))
        try:
            return {name: self._received(name, value) for name, value in reply.items()}
        except TypeError, ValueError, AttributeError:  # the workload's client reports a malformed reply
            return reply

    def _sent(self, field: str, data: Any) -> Any:
        key, value = self.keys.encode, self.values.encode
        match field:
            case "key":
                return key(data)
            case "from" | "to" if self.reads == BALANCE:
                return key(data)
            case "value" | "from" | "to" | "element" | "message" | "msg" if self.reads != BALANCE:
                return value(data)
            case "delta":
                return data * self.factor
            case "txn":
                return [[f, key(k), v if f == "r" else value(v)] for f, k, v in data]
            case "keys":
                return [*map(key, data)]
            case "offsets":
                return {key(k): offset for k, offset in data.items()}
        return data

    def _received(self, field: str, data: Any) -> Any:
        key, value = self.keys.decode, self.values.decode
        match field:
            case "value":
                return self._read(data)
            case "messages":
                return [*map(value, data or ())]
            case "txn":
                return [self._micro_operation(*one) for one in data]
            case "msgs":
                return {key(k): [[offset, value(v)] for offset, v in rows] for k, rows in data.items()}
            case "offsets":
                return {key(k): offset for k, offset in data.items()}
        return data

    def _micro_operation(self, f: str, key: Any, data: Any) -> list[Any]:
        decode = self._read if f == "r" else self.values.decode
        return [f, self.keys.decode(key), None if data is None else decode(data)]

    def _read(self, data: Any) -> Any:
        if self.reads == SUM and type(data) is int:
            return data if data % self.factor else data // self.factor
        if self.reads == MANY and type(data) is list:
            return [*map(self.values.decode, data)]
        return self.values.decode(data) if self.reads == ONE else data
