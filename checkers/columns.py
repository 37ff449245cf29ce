"""Histories as columns: one array for each field, so that millions of ops need no object each.

Each JSON value is encoded as a type tag (``kind``) and a 64-bit payload (``word``), stored in two parallel arrays.
The items of all lists and maps are stored the same way in one shared column, ``pool``.

| kind | word |
|---|---|
| NIL | 0 |
| BOOL | 0 or 1 |
| INT | the integer |
| FLOAT | the 64 bits of the double |
| STR | its index in ``strings`` |
| LIST, MAP | the index in ``pool`` of a length header (LEN, n), which is followed by its entries |
| OTHER | its index in ``others``: integers beyond 64 bits |

A list has n entries. A map has 2n: each key and its value, sorted by key. A nested list is stored before the list
that contains it, so no list can contain itself.

A ``History`` is also a sequence of ``Op``, which it creates on access. Its file format: checkers/npz.py.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from copy import copy
from itertools import islice, pairwise
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, NamedTuple, overload

import numpy as np
import numpy.typing as npt

from checkers.history import MalformedHistoryError, Op, OpType
from checkers.kernels import dense, view
from checkers.kernels.packing import FIXED, VALUES, Packing

if TYPE_CHECKING:
    from checkers.unused import Unused

INVOKE, OK, FAIL, INFO = range(4)
TYPES: tuple[OpType, ...] = ("invoke", "ok", "fail", "info")
TYPE_CODES: dict[str, int] = {name: code for code, name in enumerate(TYPES)}

NIL, BOOL, INT, FLOAT, STR, LIST, MAP, OTHER, LEN = range(9)

NEMESIS = -1
"""The nemesis in the column ``process``. A process with a name has a negative number p there, and its name is
``names[-1 - p]``. The nemesis is the first of the names. Numbers below 0 or from ``FAR`` on are names too.
"""

PLAIN = 1 << NIL | 1 << BOOL | 1 << INT | 1 << STR
"""bit mask of the type tags for which ``History.codes`` can use a lookup table instead of a hash table"""
DENSE_SLACK = 4
"""values are numbered with a lookup table if it needs at most this many cells per row"""
FAR = 1 << 62
"""magnitude above which index arithmetic could overflow 64 bits"""

INT_MIN, INT_MAX = -(1 << 63), (1 << 63) - 1
BULK = 1 << 12
"""number of rows converted to ``Op`` objects per batch; fewer if they hold long lists"""
SHORT = 32
"""so few values are not worth an array operation"""
PLAIN_COLUMNS = {
    "index": np.int64,
    "time": np.int64,
    "process": np.int64,
    "type": np.uint8,
    "f": np.int32,
    "node": np.int32,
}
"""the columns that are single arrays, with their types"""
DEPTH_MAX = 200
"""how deep lists and maps may be nested, as msgspec's JSON allows; deeper values are rejected"""

Int8 = npt.NDArray[np.uint8]
Int32 = npt.NDArray[np.int32]
Int64 = npt.NDArray[np.int64]


class Column(NamedTuple):
    """A column of n encoded JSON values: a type tag (``kind``) and a 64-bit payload (``word``) for each."""

    kind: Int8
    word: Int64


class History(Sequence[Op]):
    """The ops of one run, as arrays.

    - ``process``: the process id. A negative id stands for the name ``names[-1 - process]``; -1 is the nemesis.
    - ``f``: the operation name, as an index into ``fs``.
    - ``node``: the node name, as an index into ``strings``, or -1 for none.
    - ``time``: nanoseconds.

    ``type`` is uint8, ``f`` and ``node`` are int32, and the other arrays are int64.
    """

    notes: tuple[str, ...] = ()
    """messages from the parser about what it assumed or skipped in the source file"""
    unused: tuple[Unused, ...] = ()
    """parts of the source file that were not read, and could change a verdict"""
    stated: Mapping[str, tuple[str, Any]] = MappingProxyType({})
    """``model`` and ``initial``, if the source file states them: the field that does, and its value"""
    assumed: Mapping[str, Any] = MappingProxyType({})
    """the options that state what the reader guessed"""
    unread: Sequence[str] = ()
    """the fields of the file that no checker reads"""
    form = ""
    """the format of the source file"""
    order = "the file lists the ops in real-time order"
    """what is assumed about the order of the operations"""
    has_processes = True
    """false if the source file names no processes, so that each operation was given its own"""
    is_timed = True
    """false if nothing shows when operations began, so that only the order within each process is known"""

    def __init__(
        self,
        *,
        index: Int64,
        time: Int64,
        process: Int64,
        type: Int8,  # noqa: A002 (the field's name)
        f: Int32,
        node: Int32,
        key: Column,
        value: Column,
        error: Column,
        pool: Column,
        fs: list[str],
        names: list[int | str],
        strings: list[str],
        others: list[int],
    ) -> None:
        self.index: Int64 = index  # type: ignore[assignment]  # hides Sequence.index
        self.time = time
        self.process = process
        self.type = type
        self.f = f
        self.node = node
        self.key = key
        self.value = value
        self.error = error
        self.pool = pool
        self.fs = fs
        self.names = names
        self.strings = strings
        self.others = others

    @classmethod
    def from_ops(cls, ops: Iterable[Op]) -> History:
        """Build the columns from ops. Raises MalformedHistoryError for a value that JSON cannot express."""
        growing = HistoryBuilder()
        growing.take(ops)
        return growing.history()

    def __len__(self) -> int:
        return len(self.index)

    @overload
    def __getitem__(self, at: int) -> Op: ...
    @overload
    def __getitem__(self, at: slice) -> list[Op]: ...
    def __getitem__(self, at: int | slice) -> Op | list[Op]:
        if isinstance(at, slice):
            return self._made(at)
        process, node = self.process.item(at), self.node.item(at)
        key, value, error = self.key, self.value, self.error
        return Op(
            self.index.item(at),
            self.time.item(at),
            process if process >= 0 else self.names[-1 - process],
            TYPES[self.type.item(at)],
            self.fs[self.f.item(at)],
            self.decode(key.kind.item(at), key.word.item(at)),
            self.decode(value.kind.item(at), value.word.item(at)),
            None if node < 0 else self.strings[node],
            self.decode(error.kind.item(at), error.word.item(at)),
        )

    def __iter__(self) -> Iterator[Op]:
        """Yield an ``Op`` object for each row. Creating one takes about a microsecond."""
        size = max(1, min(BULK, 4 * BULK * len(self) // (len(self.pool.kind) + 1)))
        for start in range(0, len(self), size):
            yield from self._made(slice(start, start + size))

    def rows(self, which: Any) -> History:
        """Select ops by their positions or by a mask, as a new history in that order."""
        selected = copy(self)
        for name in ("index", "time", "process", "type", "f", "node"):
            setattr(selected, name, getattr(self, name)[which])
        for name in ("key", "value", "error"):
            kind, word = getattr(self, name)
            setattr(selected, name, Column(kind[which], word[which]))
        return selected

    def picked(self, positions: Int64) -> list[Op]:
        """Return the rows at ``positions`` as ``Op`` objects."""
        return self._made(positions)

    def _made(self, part: slice | Int64) -> list[Op]:
        process, node = self.process[part].tolist(), self.node[part].tolist()
        keys, values, errors = (
            self.decoded(kind[part], word[part]) for kind, word in (self.key, self.value, self.error)
        )
        columns = (
            self.index[part].tolist(),
            self.time[part].tolist(),
            [number if number >= 0 else self.names[-1 - number] for number in process],
            map(TYPES.__getitem__, self.type[part].tolist()),
            map(self.fs.__getitem__, self.f[part].tolist()),
            keys,
            values,
            [None if code < 0 else self.strings[code] for code in node],
            errors,
        )
        return [*map(Op, *columns, strict=True)]

    def decoded(self, kind: Int8, word: Int64) -> list[Any]:
        """Do the same as ``decode`` for many values, much faster: one type and one level of nesting at a time."""
        if len(kind) <= SHORT:
            return [*map(self.decode, kind.tolist(), word.tolist(), strict=True)]
        tags = np.flatnonzero(np.bincount(kind)).tolist()
        if len(tags) == 1:
            return self._decoded_alike(tags[0], word)
        values = np.empty(len(kind), object)
        for tag in tags:
            which = kind == tag
            some = self._decoded_alike(tag, word[which])
            values[which] = np.fromiter(some, object, len(some))
        found: list[Any] = values.tolist()
        return found

    def _decoded_alike(self, kind: int, word: Int64) -> list[Any]:
        if kind == NIL:
            return [None] * len(word)
        if kind in (STR, OTHER):
            table: list[Any] = self.strings if kind == STR else self.others
            return [*map(table.__getitem__, word.tolist())]
        if kind not in (LIST, MAP):
            numbers: list[Any] = (
                word.view(np.float64) if kind == FLOAT else word != 0 if kind == BOOL else word
            ).tolist()
            return numbers
        sizes = self.pool.word[word] * (1 if kind == LIST else 2)
        ends = np.cumsum(sizes)
        places = np.arange(ends[-1]) + np.repeat(word + 1 - (ends - sizes), sizes)
        kinds, words = self.pool.kind[places], self.pool.word[places]
        if kind == LIST and sizes.min() == sizes.max() and (kinds == INT).all():  # such as [offset, value]
            rows: list[Any] = words.reshape(len(sizes), sizes[0]).tolist()
            return rows
        items = self.decoded(kinds, words)
        if kind == MAP:
            entries = zip(items[::2], items[1::2], strict=True)
            return [dict(islice(entries, size)) for size in (sizes // 2).tolist()]
        return [items[begin:end] for begin, end in pairwise([0, *ends.tolist()])]

    def decode(self, kind: int | np.integer[Any], word: int | np.integer[Any]) -> Any:
        """Decode a type tag (``kind``) and its 64-bit payload (``word``) into a JSON value."""
        if kind == NIL:
            return None
        if kind == INT:
            return int(word)
        if kind == STR:
            return self.strings[word]
        if kind in (LIST, MAP):
            size = int(self.pool.word[word]) * (1 if kind == LIST else 2)
            span = slice(word + 1, word + 1 + size)
            items = self.decoded(self.pool.kind[span], self.pool.word[span])
            return items if kind == LIST else dict(zip(items[::2], items[1::2], strict=True))
        if kind == BOOL:
            return bool(word)
        if kind == FLOAT:
            return float(np.int64(word).view(np.float64))
        return self.others[word]

    def code_of(self, f: str) -> int:
        """Return the integer that encodes the operation name ``f`` (its index in ``fs``), or -1 if it has none."""
        return self.fs.index(f) if f in self.fs else -1

    def codes(self, column: Column, positions: Int64 | None = None) -> tuple[Int64, Int64]:
        """Assign consecutive integer ids to the distinct values of a column, in order of first occurrence.

        Returns the id of each row, and for each id the position of its first occurrence. If ``positions`` is given,
        only those rows are considered. Lists and maps are compared by content; 1, 1.0, true and "1" are all distinct.
        """
        kind, word = column
        if positions is not None:
            kind, word = kind[positions], word[positions]
        codes, firsts = np.empty(len(kind), np.int64), np.empty(len(kind), np.int64)
        count = self._number_plain(kind, word, firsts, codes)
        if count is None:
            table = np.full(1 << max(2 * len(kind), 2).bit_length(), -1, np.int64)
            pool_kind, pool_word = view(self.pool.kind), view(self.pool.word)
            count = dense.number(
                view(kind), view(word), pool_kind, pool_word, view(table), view(firsts), view(codes)
            )
        found = firsts[:count]
        return codes, found if positions is None else positions[found]

    def _number_plain(self, kind: Int8, word: Int64, firsts: Int64, codes: Int64) -> int | None:
        """Assign ids to distinct values with a lookup table; this is the fast path of ``History.codes``.

        Fills ``codes`` and ``firsts`` and returns the number of distinct values. Returns None if a value is not null,
        a boolean, an integer or a string, or if the table would be too large.
        """
        found = np.empty(3, np.int64)
        dense.survey(view(kind), view(word), view(found))
        low, high, met = found.tolist()
        texts = 3 + high - low + 1
        size = texts + (len(self.strings) if met & 1 << STR else 0)
        if met & ~PLAIN or size > DENSE_SLACK * len(kind) + 1000 or low < -FAR:
            return None
        table = np.full(size, -1, np.int32)
        return dense.number_plain(
            view(kind), view(word), 3 - low, texts, view(table), view(firsts), view(codes)
        )


class HistoryBuilder:
    """A builder that appends ops to a columnar ``History``."""

    def __init__(self) -> None:
        self._taken = Packing()

    def take(self, ops: Iterable[Op]) -> None:
        """Append ops. Raises MalformedHistoryError for a value that JSON cannot express."""
        try:
            self._taken.take(ops)
        except OverflowError as e:
            raise MalformedHistoryError("an index or time does not fit in 64 bits") from e

    def history(self) -> History:
        """Return all ops so far as a history."""
        taken = self._taken
        rows = taken.rows
        fixed = np.array(taken.fixed[: FIXED * rows], np.int64).reshape(-1, FIXED).T
        kinds = np.array(taken.kinds[: VALUES * rows], np.uint8).reshape(-1, VALUES).T
        words = np.array(taken.words[: VALUES * rows], np.int64).reshape(-1, VALUES).T
        key, value, error = (
            Column(np.ascontiguousarray(k), np.ascontiguousarray(w))
            for k, w in zip(kinds, words, strict=True)
        )
        return History(
            index=np.ascontiguousarray(fixed[0]),
            time=np.ascontiguousarray(fixed[1]),
            process=np.ascontiguousarray(fixed[2]),
            type=fixed[3].astype(np.uint8),
            f=fixed[4].astype(np.int32),
            node=fixed[5].astype(np.int32),
            key=key,
            value=value,
            error=error,
            pool=pool_of(taken),
            fs=list(taken.fs),
            names=list(taken.names),
            strings=taken.strings,
            others=taken.others,
        )


def pool_of(taken: Packing) -> Column:
    """Return the column that stores the items of all lists and maps encoded so far (``History.pool``)."""
    used = taken.used
    return Column(np.array(taken.pool_kinds[:used], np.uint8), np.array(taken.pool_words[:used], np.int64))


def columnar(history: Sequence[Op]) -> History:
    """Return the history as columns; unchanged if it is columnar already."""
    return history if isinstance(history, History) else History.from_ops(history)
