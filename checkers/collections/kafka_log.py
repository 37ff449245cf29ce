"""Reconstructs each key's log (the message at each offset) from the sends and polls in a history."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Hashable, Iterator, Sequence
from typing import Any

import msgspec

from checkers.formatting import identity
from checkers.history import MalformedHistoryError, Op

SEND, POLL = "send", "poll"
SEQUENCES = (list, tuple)


class Message(msgspec.Struct, gc=False):
    """A message that an op sent or polled. ``offset`` is None if the send returned no offset."""

    kind: str
    key: str
    offset: int | None
    value: Any


class Batch(msgspec.Struct, gc=False):
    """What one send added to a log, or one poll got from it: at least one [offset, value]."""

    kind: str
    key: str
    rows: Sequence[Any]
    is_consecutive: bool = True
    """whether each offset is one above the one before it"""


def batches(op: Op) -> list[Batch]:
    """Return the messages of a send, a poll or a txn, in order.

    Keys are compared as strings, because JSON object keys are always strings. An invocation has ``["send", key,
    value]`` and ``["poll"]`` or ``["poll", [key, ...]]``; an ok completion ``["send", key, [offset, value]]`` and
    ``["poll", {key: [[offset, value], ...]}]``. Raises MalformedHistoryError.
    """
    found: list[Batch] = []
    for micro in op.value if isinstance(op.value, SEQUENCES) else (op.value,):
        kind = micro[0] if isinstance(micro, SEQUENCES) and micro else None
        if kind == SEND and len(micro) == 3:
            found.append(Batch(SEND, str(micro[1]), (_sent(op, micro[2]),)))
        elif kind == POLL and len(micro) <= 2:
            found += _polled(op, micro[1]) if len(micro) == 2 else ()
        else:
            raise MalformedHistoryError(
                f'op {op.index}: expected a list of ["send", key, value] and ["poll"], got {op.value!r}'
            )
    return found


def _sent(op: Op, value: Any) -> Sequence[Any]:
    if op.type == "ok" and isinstance(value, SEQUENCES) and len(value) == 2:
        if value[0] is not None and type(value[0]) is not int:
            raise MalformedHistoryError(f"op {op.index}: an offset must be an integer, got {value[0]!r}")
        return value
    return None, value


def sends_among(found: Sequence[Batch]) -> list[tuple[str, Hashable]]:
    """Return the key and the ``identity`` of each message that was sent."""
    return [(batch.key, identity(batch.rows[0][1])) for batch in found if batch.kind == SEND]


def indeterminate_sends(invoke: Op, op: Op) -> list[Message]:
    """Return the messages that an operation with an unknown outcome sent, if its completion gives their offsets."""
    micros = op.value if isinstance(op.value, list | tuple) else ()
    answers = [m for m in micros if isinstance(m, list | tuple) and len(m) == 3 and m[0] == SEND]
    sends = [Message(SEND, one.key, *one.rows[0]) for one in batches(invoke) if one.kind == SEND]
    if len(answers) != len(sends):
        return []
    return [
        Message(SEND, send.key, answer[2][0], send.value)
        for send, answer in zip(sends, answers, strict=True)
        if isinstance(answer[2], list | tuple)
        and len(answer[2]) == 2
        and type(answer[2][0]) is int
        and answer[2][1] == send.value
        and str(answer[1]) == send.key
    ]


def _polled(op: Op, got: Any) -> list[Batch]:
    if got is None or (op.type != "ok" and isinstance(got, SEQUENCES)):
        return []
    found, odd = [], []
    try:
        for key, rows in got.items():
            following, is_consecutive = None, True
            for offset, _ in rows:
                if type(offset) is not int:
                    odd.append(offset)
                    continue
                if offset != following and following is not None:
                    is_consecutive = False
                following = offset + 1
            if rows:
                found.append(Batch(POLL, str(key), rows, is_consecutive))
    except (AttributeError, TypeError, ValueError) as e:
        raise MalformedHistoryError(
            f"op {op.index}: a poll must return a map from keys to [[offset, value], ...], got {got!r}"
        ) from e
    if odd:
        raise MalformedHistoryError(f"op {op.index}: an offset must be an integer, got {odd[0]!r}")
    return found


def uncommitted_polls(op: Op) -> list[Batch]:
    """Return the polled messages listed in a ``fail`` or ``info`` completion, if any."""
    micros = op.value if isinstance(op.value, list | tuple) else ()
    polls = [m for m in micros if isinstance(m, list | tuple) and len(m) == 2 and m[0] == POLL]
    return [batch for m in polls if isinstance(m[1], dict) for batch in _polled(op, m[1])]


class Witness(msgspec.Struct, gc=False):
    """An operation that sent or polled a message."""

    invoke: Op
    done: Op

    def __iter__(self) -> Iterator[Op]:
        return iter((self.invoke, self.done))


class Polled(msgspec.Struct, gc=False):
    """A message that a successful poll returned. ``number`` counts these over all logs."""

    key: str
    name: Hashable
    number: int


class Send(msgspec.Struct, eq=False, gc=False):
    """The operation that sent a value. ``type`` is its outcome: ``ok``, ``fail``, or ``info`` while unknown."""

    value: Any
    invoke: Op
    done: Op | None = None
    type: str = "info"
    confirmed: bool = False
    """True if the unacknowledged send must have succeeded, since a message of its operation was polled."""


class Log(msgspec.Struct, eq=False):
    """One key's log. ``at`` maps an offset to the values seen there, and ``offsets`` a value to its offsets."""

    key: str
    at: dict[int, dict[Hashable, Witness]] = {}
    offsets: dict[Hashable, dict[int, Witness]] = {}
    sends: dict[Hashable, Send] = {}
    polls: dict[Hashable, Witness] = {}
    """value -> the poll that returned it first"""
    polled_at: dict[int, Polled] = {}
    """offset -> the message that the last poll of it returned"""
    polled_to: tuple[int, Witness] | None = None
    """the greatest offset polled, and the first poll that returned it"""
    repeats: dict[Hashable, int] = {}
    """value -> how many of its sends, other than the one in ``sends``, may have succeeded"""
    first_sent: int | None = None
    """with ``prefilled``: the lowest offset of a message that was sent"""
    last_initial: tuple[int, Message, Witness] | None = None
    """with ``prefilled``: the polled message that nobody sent with the highest offset"""

    def add(self, send: Send) -> Hashable:
        """Record a send that has begun, and return its value's ``identity``."""
        name = identity(send.value)
        if name in self.sends and self.sends[name].type != "fail":
            self.repeats[name] = self.repeats.get(name, 0) + 1
        self.sends[name] = send
        return name

    def only_send(self, name: Hashable) -> Send | None:
        """Return the send from which a message must have come, or None if there is not exactly one."""
        return None if self.repeats.get(name) else self.sends.get(name)

    def offset(self, value: Any) -> int | None:
        """Return the lowest known offset of a value."""
        return min(self.offsets.get(identity(value), ()), default=None)

    def between(self, ordered: list[int], low: int, high: int) -> list[int]:
        """Return the known offsets greater than ``low`` and less than ``high``. ``ordered`` has all known offsets."""
        return ordered[bisect_right(ordered, low) : bisect_right(ordered, high - 1)]
