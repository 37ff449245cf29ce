"""Integer encoding of register operations: the value that each one expects and the value that it writes."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from checkers.columns import DENSE_SLACK, FAR, LEN, PLAIN, STR, Column, History, Int8, Int32, Int64
from checkers.kernels import effects, view
from checkers.kernels.packing import Packing
from checkers.models import ModelError, freeze

_NO_CODES = np.zeros(0, np.int64)


class Effects(NamedTuple):
    """The value that each register operation expects (``need``) and the value that it writes (``put``).

    Values are encoded as ids in ``range(size)``, shared by all keys; NONE means no precondition or no write.
    ``initial`` is the id of the initial value, and ``value(id)`` decodes an id.
    """

    need: Int64
    put: Int64
    size: int
    initial: int
    value: Callable[[int], Any]
    unlike: Int64 | None = None
    """the value that each failed compare-and-set expected in vain (Role.MISMATCH); None if there are none"""


def effects_of(
    history: History, initial: Any, role_of: NDArray[np.int8], functions: Int32, begin: Int64, end: Int64
) -> Effects:
    """Compute the value that each register operation expects and the value that it writes.

    ``begin`` and ``end`` are the operations' positions in the history, and ``role_of[functions[i]]`` says whether
    operation i is a read, a write or a cas. Raises ModelError for a cas whose value is not a pair.
    """
    m = len(begin)
    value, pool = history.value, history.pool
    roles, f = view(role_of), view(functions)
    kinds, words = np.empty(2 * m, np.uint8), np.empty(2 * m, np.int64)
    found = np.empty(6, np.int64)
    effects.collect(
        roles,
        f,
        view(begin),
        view(end),
        view(value.kind),
        view(value.word),
        view(pool.kind),
        view(pool.word),
        view(kinds),
        view(words),
        view(found),
    )
    low, high, met, count, unpaired, unlike = found.tolist()
    if unpaired >= 0:
        raise ModelError(
            f"the value of a cas must be [from, to], got {history[int(begin[unpaired])].value!r}"
        )
    coded = _by_arithmetic(history, initial, low, high, met, count)
    codes = _NO_CODES
    if coded is None:
        codes, coded = _by_hash(history, kinds, words, initial)
    need, put = np.empty(m, np.int64), np.empty(m, np.int64)
    effects.number(
        view(kinds),
        view(words),
        coded.integers,
        coded.texts,
        coded.initial,
        view(codes),
        view(need),
        view(put),
    )
    others = None
    if unlike:
        others = np.empty(m, np.int64)
        effects.set_apart(roles, f, view(need), view(others))
    return Effects(need, put, coded.size, coded.initial, coded.value, others)


class _Coded(NamedTuple):
    """An encoding of register values as ids in ``range(size)``; ``value(id)`` decodes one.

    ``integers`` and ``texts`` are offsets: the integer n has the id ``n + integers``, and the history's i-th string
    has the id ``i + texts``. The offsets do not apply if the ids were assigned by hashing.
    """

    size: int
    initial: int
    value: Callable[[int], Any]
    integers: int = 0
    texts: int = 0


def _by_arithmetic(
    history: History, initial: Any, low: int, high: int, met: int, count: int
) -> _Coded | None:
    """Encode register values as ids by adding an offset, which avoids hashing. Return None if a value has an
    unsupported type or the integers span too wide a range.

    ``low`` and ``high`` bound the integers, ``met`` is a bit mask of the types that occur, and ``count`` is the
    number of values. Ids are assigned in this order: nil, false, true, integers, strings, and one spare id for
    ``initial``.
    """
    if met & ~PLAIN:
        return None
    if type(initial) is int:
        low, high = (min(low, initial), max(high, initial)) if low <= high else (initial, initial)
    texts = len(history.strings) if met & 1 << STR or isinstance(initial, str) else 0
    first_text = 3 + high - low + 1
    size = first_text + texts + 1
    if size > DENSE_SLACK * count + 1000 or low < -FAR:
        return None

    def decode(code: int) -> Any:
        if code < 3:
            return freeze((None, False, True)[code])
        if code < first_text:
            return code - 3 + low
        return history.strings[code - first_text] if code < size - 1 else initial

    start = 0
    if isinstance(initial, bool):
        start = 1 + initial
    elif type(initial) is int:
        start = 3 + initial - low
    elif isinstance(initial, str):
        start = first_text + history.strings.index(initial) if initial in history.strings else size - 1
    elif initial is not None:
        start = size - 1
    return _Coded(size, start, decode, 3 - low, first_text)


def _by_hash(history: History, kinds: Int8, words: Int64, initial: Any) -> tuple[Int64, _Coded]:
    """Assign ids to values of any type by hashing. Return the id of each value, and the encoding."""
    some = np.flatnonzero(kinds < LEN)
    kind, word = kinds[some], words[some]
    codes, firsts = history.codes(Column(kind, word))
    alike = np.flatnonzero(kind[firsts] == _kind_of(initial)).tolist()
    start = next(
        (c for c in alike if history.decode(kind[firsts[c]], word[firsts[c]]) == initial), len(firsts)
    )

    def decode(code: int) -> Any:
        if code >= len(firsts):
            return freeze(initial)
        at = firsts[code]
        return freeze(history.decode(kind[at], word[at]))

    return codes, _Coded(len(firsts) + 1, start, decode)


def _kind_of(initial: Any) -> int:
    """Return the type tag (NIL, INT, STR, ...) that ``initial`` would have in a columnar history."""
    return Packing().put(initial, 0)
