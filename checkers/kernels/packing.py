"""Encoding of ops and their JSON values into the columnar format of checkers/columns.py."""

from __future__ import annotations

from collections.abc import Iterable, MutableSequence
from struct import pack, unpack
from typing import Any

from checkers.history import NEMESIS, MalformedHistoryError
from checkers.kernels.slots import longer, numbers

NIL = 0
BOOL = 1
INT = 2
FLOAT = 3
STR = 4
LIST = 5
MAP = 6
OTHER = 7
LEN = 8

LEAST, MOST = -(1 << 63), (1 << 63) - 1
FAR = 1 << 62
DEPTH_MAX = 200
FIXED = 6
"""columns with a number for every op: index, time, process, type, f, node"""
VALUES = 3
"""columns with a value for every op: key, value, error"""
ROOM = 64
TYPES = {"invoke": 0, "ok": 1, "fail": 2, "info": 3}


def kinds(count: int) -> MutableSequence[int]:
    return bytearray(count)


def more_kinds(old: MutableSequence[int], count: int) -> MutableSequence[int]:
    new = kinds(count)
    for i in range(len(old)):
        new[i] = old[i]
    return new


class Packing:
    """An encoder that appends ops to growable arrays.

    ``rows`` counts the ops. ``fixed`` holds their integer fields. ``kinds`` and ``words`` hold the type tags and
    payloads of their keys, values and errors. The first ``used`` entries of the ``pool_*`` arrays hold the items of
    lists and maps.
    """

    def __init__(self) -> None:
        self.strings: list[str] = []
        self.others: list[int] = []
        self.fs: dict[str, int] = {}
        self.names: dict[Any, int] = {NEMESIS: -1}
        self.codes: dict[str, int] = {}  # string -> its index in ``strings``
        self.places: dict[int, int] = {}
        self.rows = 0
        self.fixed = numbers(FIXED * ROOM)
        self.kinds = kinds(VALUES * ROOM)
        self.words = numbers(VALUES * ROOM)
        self.used = 0
        self.pool_kinds = kinds(ROOM)
        self.pool_words = numbers(ROOM)
        self.word = 0
        self.top = 0  # height of the stack that holds the items of lists still being encoded
        self.stack_kinds = kinds(ROOM)
        self.stack_words = numbers(ROOM)

    def take(self, ops: Iterable[Any]) -> None:
        """Append ops. Raises MalformedHistoryError for a value that JSON cannot express, and OverflowError for an
        index or time beyond 64 bits.
        """
        fixed, values = FIXED, VALUES
        for op in ops:
            row = self.rows
            if fixed * row == len(self.fixed):
                self.fixed = longer(self.fixed, 2 * fixed * row)
                self.kinds = more_kinds(self.kinds, 2 * values * row)
                self.words = longer(self.words, 2 * values * row)
            process = op.process
            if type(process) is not int or process < 0 or process >= FAR:
                process = self.names.setdefault(process, -1 - len(self.names))
            node = op.node
            at = fixed * row
            self.fixed[at] = op.index
            self.fixed[at + 1] = op.time
            self.fixed[at + 2] = process
            self.fixed[at + 3] = TYPES[op.type]
            self.fixed[at + 4] = self.fs.setdefault(op.f, len(self.fs))
            self.fixed[at + 5] = -1 if node is None else self.string(node)
            at = values * row
            try:
                self.kinds[at] = self.put(op.key, 0)
                self.words[at] = self.word
                self.kinds[at + 1] = self.put(op.value, 0)
                self.words[at + 1] = self.word
                self.kinds[at + 2] = self.put(op.error, 0)
                self.words[at + 2] = self.word
            except MalformedHistoryError as e:
                raise MalformedHistoryError(f"op {op.index}: {e}") from e
            self.rows = row + 1

    def string(self, text: Any) -> int:
        """Intern a string and return its index in ``strings``."""
        code = self.codes.get(text)
        if code is None:
            code = self.codes[text] = len(self.strings)
            self.strings.append(text)
        return code

    def put(self, value: Any, depth: int) -> int:
        """Encode a JSON value at nesting level ``depth``: return its type tag and store its payload in ``self.word``.

        Raises MalformedHistoryError if it is not a JSON value or is nested too deeply.
        """
        self.word = 0
        if value is None:
            return NIL
        if type(value) is int:
            if LEAST <= value <= MOST:
                self.word = value
                return INT
            if value not in self.places:
                self.places[value] = len(self.others)
                self.others.append(value)
            self.word = self.places[value]
            return OTHER
        if type(value) is str:
            self.word = self.string(value)
            return STR
        if type(value) is bool:
            self.word = 1 if value else 0
            return BOOL
        if type(value) is float:
            self.word = unpack("q", pack("d", value))[0]
            return FLOAT
        if depth >= DEPTH_MAX:
            raise MalformedHistoryError(f"a value is nested more than {DEPTH_MAX} levels deep")
        base = self.top
        if isinstance(value, (list, tuple)):
            for item in value:
                self.hold(self.put(item, depth + 1))
            return self.close(LIST, len(value), base)
        if isinstance(value, dict):
            for name, item in sorted([(str(key), item) for key, item in value.items()], key=first):
                self.hold(self.put(name, depth + 1))
                self.hold(self.put(item, depth + 1))
            return self.close(MAP, len(value), base)
        if isinstance(value, int):  # a subclass of int, such as an IntEnum
            return self.put(int(value), depth)
        raise MalformedHistoryError(f"{value!r} cannot be stored in a history; expected a JSON value")

    def hold(self, kind: int) -> None:
        """Push the value just encoded onto the stack of items for the enclosing list or map."""
        at = self.top
        if at == len(self.stack_words):
            self.stack_kinds = more_kinds(self.stack_kinds, 2 * at)
            self.stack_words = longer(self.stack_words, 2 * at)
        self.stack_kinds[at] = kind
        self.stack_words[at] = self.word
        self.top = at + 1

    def close(self, kind: int, size: int, base: int) -> int:
        """Finish encoding a list or map: store a length header, followed by the items popped off the stack down to
        height ``base``.

        Returns ``kind``, and stores the header's offset in ``self.word``.
        """
        place = self.used
        end = place + 1 + self.top - base
        if end > len(self.pool_words):
            self.pool_kinds = more_kinds(self.pool_kinds, 2 * end)
            self.pool_words = longer(self.pool_words, 2 * end)
        self.pool_kinds[place] = LEN
        self.pool_words[place] = size
        for i in range(self.top - base):
            self.pool_kinds[place + 1 + i] = self.stack_kinds[base + i]
            self.pool_words[place + 1 + i] = self.stack_words[base + i]
        self.used = end
        self.top = base
        self.word = place
        return kind


def first(pair: tuple[str, Any]) -> str:
    return pair[0]
