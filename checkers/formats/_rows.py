"""A builder of columnar histories, filled in bulk by the fast parser (checkers/kernels) or one op at a time."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import chain, islice, pairwise
from typing import Any, NoReturn

import numpy as np
import numpy.typing as npt

from checkers.columns import (
    BOOL,
    DEPTH_MAX,
    FAR,
    FLOAT,
    INT,
    INT_MAX,
    INT_MIN,
    LEN,
    LIST,
    MAP,
    NEMESIS,
    NIL,
    OTHER,
    PLAIN_COLUMNS,
    STR,
    TYPE_CODES,
    Column,
    History,
)
from checkers.formats._fields import Fields
from checkers.formats._vocabulary import FIELDS
from checkers.history import NEMESIS as NEMESIS_NAME
from checkers.history import MalformedHistoryError, Op
from checkers.kernels import text, view

OP_BYTES_MIN = 10
"""length of the shortest possible op in any format"""
ROWS_MAX = 1 << 18
"""A piece of more ops is flushed in between. Pieces grow that large only for a single long op."""
RECENT_MAX = 1024
"""how many strings are looked up without the parser's table, which is slow to reach from Python"""
SKIPPED_FIELDS_MAX = 64
"""The maximum number of unknown field names that the fast parser can be told to skip."""


class Rows:
    """The columns being read. ``parser`` fills arrays for one piece of the file, and ``flush`` appends them."""

    def __init__(self, parser: text.Parser | None = None, fields: Fields | None = None) -> None:
        self.parser = text.Parser() if parser is None else parser
        self.fields = Fields() if fields is None else fields
        # The fast parser cannot be used if the user remapped a standard field.
        self.parser.by_hand = int(any(name in FIELDS for name in self.fields.named))
        self._passed = 0
        self._row_capacity = 0
        self._pool_capacity = 0
        self._fixed: dict[str, npt.NDArray[Any]] = {}
        self._pieces: dict[str, list[npt.NDArray[Any]]] = {
            name: [] for name in (*PLAIN_COLUMNS, "kinds", "words")
        }
        self._pool: tuple[npt.NDArray[Any], npt.NDArray[Any]] = (np.zeros(0, np.uint8), np.zeros(0, np.int64))
        self._pool_pieces: tuple[list[npt.NDArray[Any]], list[npt.NDArray[Any]]] = ([], [])
        self._names: dict[int | str, int] = {NEMESIS_NAME: NEMESIS}
        self._others: dict[int, int] = {}  # integer beyond 64 bits -> its index in ``History.others``
        self._recent: dict[str, int] = {}
        self._arena = np.zeros(0, np.uint8)
        self._starts = np.zeros(1, np.int64)
        self._hashes = np.zeros(0, np.uint32)
        self.widen()

    def __len__(self) -> int:
        return self.parser.row_base + self.parser.rows

    def widen(self, size: int = 0) -> None:
        """Double the capacity for strings, and make room for another string of ``size`` bytes."""
        capacity = max(2 * len(self._hashes), 1 << 12)
        self._hashes = _resized(self._hashes, capacity)
        self._starts = _resized(self._starts, capacity + 1)
        self._arena = _resized(self._arena, max(2 * len(self._arena), 1 << 16) + size)
        self.parser.strings(
            view(np.zeros(2 * capacity, np.int32)), view(self._hashes), view(self._starts), view(self._arena)
        )

    def piece(self, size: int) -> None:
        """Prepare arrays for as many ops as ``size`` bytes of text can hold."""
        self.flush()
        capacity, pool_capacity = min(size // OP_BYTES_MIN + 16, ROWS_MAX), size + 64
        if capacity <= self._row_capacity and pool_capacity <= self._pool_capacity:
            return
        self._row_capacity = max(capacity, self._row_capacity)
        self._fixed = {name: np.empty(self._row_capacity, kind) for name, kind in PLAIN_COLUMNS.items()}
        self._fixed["kinds"] = np.empty(3 * self._row_capacity, np.uint8)
        self._fixed["words"] = np.empty(3 * self._row_capacity, np.int64)
        self._new_pool(pool_capacity)

    def _new_pool(self, size: int) -> None:
        """Replace the flushed pool by one for at least ``size`` items, and give all arrays to the parser."""
        self._pool_capacity = max(size, self._pool_capacity)
        self._pool = (np.empty(self._pool_capacity, np.uint8), np.empty(self._pool_capacity, np.int64))
        stack = (*map(np.empty_like, self._pool), np.empty(2 * DEPTH_MAX + 2, np.int64))
        self.parser.arrays(*map(view, (*self._fixed.values(), *self._pool, *stack)))

    def flush(self) -> None:
        """Append the contents of the parser's arrays to the columns, and empty the arrays."""
        parser = self.parser
        for name, array in self._fixed.items():
            width = 3 if name in ("kinds", "words") else 1
            self._pieces[name].append(array[: width * parser.rows].copy())
        parser.row_base += parser.rows
        parser.rows = 0
        self._flush_pool()

    def _flush_pool(self) -> None:
        for pieces, array in zip(self._pool_pieces, self._pool, strict=True):
            pieces.append(array[: self.parser.pool_used].copy())
        self.parser.pool_base += self.parser.pool_used
        self.parser.pool_used = 0

    # --- op by op

    def string(self, value: str) -> int:
        """Intern a string and return its id. Raises MalformedHistoryError if it contains a lone surrogate."""
        if (code := self._recent.get(value)) is None:
            if len(self._recent) >= RECENT_MAX:
                self._recent.clear()
            code = self._recent[value] = self._interned(value)
        return code

    def _interned(self, value: str) -> int:
        try:
            raw = value.encode()
        except UnicodeEncodeError as e:
            raise MalformedHistoryError(f"a string contains an unpaired surrogate: {value!r:.40}") from e
        parser = self.parser
        while parser.count >= len(self._hashes) or parser.arena_used + len(raw) > len(self._arena):
            self.widen(len(raw))
        if raw:
            self._arena[parser.arena_used : parser.arena_used + len(raw)] = np.frombuffer(raw, np.uint8)
        return int(parser.intern(len(raw)))

    def add(self, op: Op) -> None:
        """Append an op. Raises MalformedHistoryError if its value cannot be encoded."""
        parser = self.parser
        if parser.rows + 1 >= self._row_capacity:
            self.piece(1 << 16)
        process = op.process
        if type(process) is not int or not 0 <= process < FAR:
            process = self._names.setdefault(process, -1 - len(self._names))
        for name, number in (("index", op.index), ("time", op.time)):
            if not INT_MIN <= number <= INT_MAX:
                raise MalformedHistoryError(f"{name} {number} does not fit in 64 bits")
        f = self.string(op.f)
        node = -1 if op.node is None else self.string(op.node)
        at, kinds, words = 3 * parser.rows, self._fixed["kinds"], self._fixed["words"]
        kinds[at], words[at] = self.put(op.key)
        kinds[at + 1], words[at + 1] = self.put(op.value)
        kinds[at + 2], words[at + 2] = self.put(op.error)
        parser.write(op.index, op.time, process, TYPE_CODES[op.type], f, node)

    def pass_over(self) -> None:
        """Tell the fast parser to skip the unknown fields seen so far."""
        names = self.fields.skipped
        if len(names) != self._passed and self._passed < SKIPPED_FIELDS_MAX:
            self._passed = len(names)
            codes = np.array([self.string(name) for name in islice(names, SKIPPED_FIELDS_MAX)], np.int32)
            self.parser.pass_over(view(codes), len(codes))

    def put(self, value: Any) -> tuple[int, int]:
        """Encode a JSON value as a type tag and a 64-bit payload. Raises MalformedHistoryError.

        The items of a list or dict are appended to the pool of nested values, and the payload is their offset there.
        """
        if not isinstance(value, (list, dict)):
            return self._scalar(value)
        kinds: list[int] = []
        words: list[int] = []
        found = self._put(value, kinds, words, self.parser.pool_base + self.parser.pool_used, 0)
        if self.parser.pool_used + len(kinds) > self._pool_capacity:
            self._flush_pool()  # but not the rows, as one may be half written
            self._new_pool(len(kinds))
        span = slice(self.parser.pool_used, self.parser.pool_used + len(kinds))
        self._pool[0][span] = kinds
        self._pool[1][span] = words
        self.parser.pool_used += len(kinds)
        return found

    def _scalar(self, value: Any) -> tuple[int, int]:
        if value is None:
            return NIL, 0
        kind = type(value)
        if kind is int:
            if INT_MIN <= value <= INT_MAX:
                return INT, value
            return OTHER, self._others.setdefault(value, len(self._others))
        if kind is str:
            return STR, self.string(value)
        if kind is bool:
            return BOOL, int(value)
        if kind is float:
            return FLOAT, int(np.float64(value).view(np.int64))
        raise MalformedHistoryError(f"{value!r:.40} cannot be stored in a history; expected a JSON value")

    def _put(self, value: Any, kinds: list[int], words: list[int], base: int, depth: int) -> tuple[int, int]:
        """Like ``put``, but buffer nested items in ``kinds`` and ``words``, for the caller to pool at ``base``."""
        if not isinstance(value, (list, dict)):
            return self._scalar(value)
        if depth >= DEPTH_MAX:
            raise MalformedHistoryError(f"a value is nested more than {DEPTH_MAX} levels deep")
        items: list[Any] = value if isinstance(value, list) else [*chain(*sorted(value.items()))]
        entries = [
            (INT, item)  # long lists mostly have integers: this saves a call for each
            if type(item) is int and INT_MIN <= item <= INT_MAX
            else self._put(item, kinds, words, base, depth + 1)
            for item in items
        ]
        place = base + len(kinds)
        kinds.append(LEN)
        words.append(len(value))
        kinds += [kind for kind, _ in entries]
        words += [word for _, word in entries]
        return (LIST if isinstance(value, list) else MAP), place

    # --- the result

    def history(self) -> History:
        """Return everything that was read. Call it once, at the end."""
        self.flush()
        parser = self.parser
        self._fixed = {}
        self.fields.met.update(name for bit, name in enumerate(FIELDS) if parser.met >> bit & 1)
        arena = self._arena[: parser.arena_used].tobytes()
        starts = self._starts[: parser.count + 1].tolist()
        strings = [arena[i:j].decode() for i, j in pairwise(starts)]
        columns: dict[str, Any] = {
            name: _concatenated(self._pieces.pop(name), kind) for name, kind in PLAIN_COLUMNS.items()
        }
        columns["f"], places = _renumbered(columns["f"])
        kinds = _concatenated(self._pieces.pop("kinds"), np.uint8).reshape(-1, 3)
        words = _concatenated(self._pieces.pop("words"), np.int64).reshape(-1, 3)
        key, value, error = (
            Column(np.ascontiguousarray(kinds[:, i]), np.ascontiguousarray(words[:, i])) for i in range(3)
        )
        pool_kind, pool_word = self._pool_pieces
        return History(
            **columns,
            key=key,
            value=value,
            error=error,
            pool=Column(_concatenated(pool_kind, np.uint8), _concatenated(pool_word, np.int64)),
            fs=[strings[place] for place in places],
            names=list(self._names),
            strings=strings,
            others=list(self._others),
        )


def packed(ops: Sequence[Op], reject: Callable[[int, Exception], NoReturn]) -> History:
    """Build a history from all of its ops at once. Calls ``reject`` with the position of one that does not fit."""
    with suppress(MalformedHistoryError, OverflowError, TypeError, UnicodeEncodeError):
        history = History.from_ops(ops)
        "".join([*history.strings, *history.fs]).encode()  # fails for an unpaired surrogate
        return history
    rows = Rows()  # much slower, but it says what is wrong
    for position, op in enumerate(ops):
        try:
            rows.add(op)
        except (TypeError, ValueError) as e:
            reject(position, e)
    return rows.history()


def _concatenated(pieces: list[npt.NDArray[Any]], kind: Any) -> npt.NDArray[Any]:
    return np.concatenate(pieces) if pieces else np.zeros(0, kind)


def _resized(array: npt.NDArray[Any], size: int) -> npt.NDArray[Any]:
    longer = np.zeros(size, array.dtype)
    longer[: len(array)] = array
    return longer


def _renumbered(f: npt.NDArray[Any]) -> tuple[npt.NDArray[Any], list[int]]:
    """Renumber function names from 0 in order of appearance. Return the new codes and each code's string id."""
    if not len(f):
        return f, []
    present = np.flatnonzero(np.bincount(f))
    if len(present) > 64:
        present, firsts = np.unique(f, return_index=True)
    else:
        firsts = np.array([int(np.argmax(f == code)) for code in present])
    places = present[np.argsort(firsts)]
    numbers = np.zeros(int(places.max()) + 1, np.int32)
    numbers[places] = np.arange(len(places), dtype=np.int32)
    return numbers[f], [int(place) for place in places]
