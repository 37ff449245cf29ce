"""Normalization of operation names (``Op.f``, the "function") and values into the form that checkers expect.

| in a history | what happens |
|---|---|
| everyday names, such as ``get`` for ``read`` | renamed (checkers/synonyms.py) |
| functions with other names | the option ``names`` maps them; those mapped to null are left out |
| functions that a checker does not know | rejected: for example, reads cannot be checked without the writes |
| values that are lists of reads, writes and appends | they are transactions, whatever the function's name |
| a value that only the completion has | it becomes the invocation's value |
| an update that returns ``false`` | the update counts as failed |

A checker class lists its supported functions in ``functions``; without that attribute it accepts all. It may also set
``bearing`` to a field name, to accept any op whose value is a map containing that field.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from copy import copy
from typing import Any

import numpy as np

from checkers.columns import (
    BOOL,
    FAIL,
    INFO,
    INVOKE,
    LEN,
    LIST,
    NEMESIS,
    NIL,
    OK,
    STR,
    Column,
    History,
)
from checkers.history import MalformedHistoryError
from checkers.keys import check_keys
from checkers.micro_ops import is_transaction
from checkers.models import MODELS
from checkers.operations import Pairs, pair
from checkers.synonyms import meant, synonym, usual
from checkers.unused import flags

NAMES = "names"
"""the name of the option that renames functions"""
TXN = "txn"
PUTS = ("add", "append", "broadcast", "cas", "enqueue", "insert", "push", "put", "write")
"""functions whose value is what they write; ``add`` only if it adds an element to a set, not a number to a counter"""
REMOVE = "remove"
"""the function whose value is an element that it removes from a set"""
DONE = ("acquire", "append", "cas", "enqueue", "insert", "push", "put", "release", "write")
"""functions that answer false if they changed nothing"""

PLAIN = frozenset(MODELS) - {"multi-register", "versioned-register"}
"""models whose answers have a plain form: the requested value, the value found, or nothing"""


def renamed(history: History, names: Any) -> History:
    """Rename client operations by ``names`` (None drops them). Raises ValueError for a bad map or absent name."""
    if not isinstance(names, Mapping) or not all(
        isinstance(one, str) and isinstance(other, str | None) for one, other in names.items()
    ):
        raise ValueError(f"{NAMES}: expected a map from function names to new names or null, got {names!r}")
    client = history.process != NEMESIS
    fs, codes = list(history.fs), np.arange(len(history.fs), dtype=np.int32)
    gone = []
    for name, other in names.items():
        code = history.code_of(name)
        if code < 0:
            raise ValueError(
                f"{NAMES}: the history has no function {name!r}; its functions are {', '.join(sorted(history.fs))}"
            )
        if other is None:
            gone.append(code)
            continue
        if other not in fs:
            fs.append(other)
        codes[code] = fs.index(other)
    result = copy(history)
    result.fs, result.f = fs, np.where(client, codes[history.f], history.f)
    return result.rows(~(client & np.isin(history.f, gone))) if gone else result


def in_words_of(history: History, known: Collection[str]) -> History:
    """Rename the functions that are everyday names for ones in ``known``, and say so in the history's notes."""
    names = {f: other for f in history.fs if f not in known and (other := synonym(f, known))}
    names = {
        f: other
        for f, other in names.items()
        if ((history.f == history.code_of(f)) & (history.process != NEMESIS)).any()
    }
    if not names:
        return history
    result = renamed(history, names)
    result.assumed = {**history.assumed, NAMES: names}
    result.notes += (f"functions (guessed): {', '.join(f'{f} is {other}' for f, other in names.items())}",)
    return result


def proposal(unknown: Iterable[str], known: Collection[str]) -> str:
    """Return the option that renames the ``unknown`` functions to ``known`` ones, or to NAME without a guess."""
    return flags({}, {NAMES: {f: meant(f, known) or "NAME" for f in unknown}})


def fitted(
    history: History,
    checkers: Iterable[Any],
    model: object = None,
    options: Mapping[str, Any] | None = None,
) -> History:
    """Normalize operation names and values into the form that ``checkers`` expect.

    Raises ValueError for operations that a checker would otherwise silently ignore.
    """
    judges = list(checkers)
    seen = frozenset((options or {}).get("fs", ()))
    check_keys(history, history.key)
    history = _pad_reads(history)
    for judge in judges:
        known = getattr(judge, "functions", None)
        if known is not None:
            if TXN in known:
                history = as_transactions(history, known)
            _check_known(history, judge, known | seen)
    if model is not None and not (isinstance(model, str) and model in PLAIN):
        return history
    counted = model == "counter" or any("increment" in getattr(judge, "functions", ()) for judge in judges)
    puts = [name for name in PUTS if name in history.fs and not (counted and name == "add")]
    if REMOVE in history.fs and {"add", "broadcast"} & set(puts):
        puts.append(REMOVE)
    if TXN in history.fs:
        history = _fill_transaction_values(history, pair(history))
    if not puts and not set(DONE) & set(history.fs):
        return history
    pairs = pair(history)
    history = _fill_write_values(history, pairs, puts)
    _check_written(history, pairs, puts)
    returns = {usual(f) for f, meaning in (options or {}).get("returns", {}).items() if meaning != "ignored"}
    return _false_as_failure(history, pairs, [f for f in DONE if usual(f) not in returns])


def as_transactions(history: History, besides: Collection[str] = ()) -> History:
    """Rename to ``txn`` each type, except ``besides``, whose invocations all list reads, writes and appends."""
    invoked = (history.process != NEMESIS) & (history.type == INVOKE)
    lists = invoked & (history.value.kind == LIST)
    names = {}
    for code in np.flatnonzero(np.bincount(history.f[lists], minlength=len(history.fs))).tolist():
        those = invoked & (history.f == code)
        if history.fs[code] in besides or history.fs[code] == TXN or not lists[those].all():
            continue
        if all(is_transaction(op.value) for op in history.rows(those)):
            names[history.fs[code]] = TXN
    return renamed(history, names) if names else history


def _check_known(history: History, judge: Any, known: Collection[str]) -> None:
    invoked = (history.process != NEMESIS) & (history.type == INVOKE)
    for code in np.flatnonzero(np.bincount(history.f[invoked], minlength=len(history.fs))).tolist():
        name = history.fs[code]
        if name in known:
            continue
        op = history[int(np.argmax(invoked & (history.f == code)))]
        if isinstance(op.value, dict) and getattr(judge, "bearing", None) in op.value:
            continue
        raise ValueError(
            f"op {op.index}: {judge.name} does not support the function {name!r} (supported: "
            f"{', '.join(sorted(known))}); rename it with {proposal([name], known)}, or map it to null to "
            "ignore it"
        )


def _mask_of(history: History, pairs: Pairs, names: Iterable[str], outcome: int) -> Any:
    """Return a boolean mask of the operations whose name is in ``names`` and that ended with ``outcome``."""
    codes = [code for name in names if (code := history.code_of(name)) >= 0]
    return np.isin(history.f[pairs.begin], codes) & (pairs.outcome == outcome)


def _pad_reads(history: History) -> History:
    """Complete the reads of transactions that are requested as ``[r key]``, without a place for the value."""
    if TXN not in history.fs or "r" not in history.strings:
        return history
    kind, word = history.pool
    pairs = np.flatnonzero((kind == LEN) & (word == 2))
    if not ((kind[pairs + 1] == STR) & (word[pairs + 1] == history.strings.index("r"))).any():
        return history
    ops = list(history)
    for op in ops:
        if op.f == TXN and op.type != "ok" and isinstance(op.value, list):
            op.value = [
                [*m, None] if isinstance(m, list) and len(m) == 2 and m[0] == "r" else m for m in op.value
            ]
    result = copy(history)
    vars(result).update(vars(History.from_ops(ops)))
    return result


def _fill_transaction_values(history: History, pairs: Pairs) -> History:
    """Fill in missing values of ``txn`` invocations from completions. Drop failed ones with no value in either."""
    kind, word = history.value
    silent = (history.f[pairs.begin] == history.code_of(TXN)) & (kind[pairs.begin] == NIL) & (pairs.end >= 0)
    if not silent.any():
        return history
    result = copy(history)
    result.value = Column(kind.copy(), word.copy())
    begin, end = pairs.begin[silent], pairs.end[silent]
    result.value.kind[begin], result.value.word[begin] = kind[end], word[end]
    nothing = silent & (kind[pairs.end] == NIL) & (pairs.outcome == FAIL)
    kept = np.ones(len(history), bool)
    kept[pairs.begin[nothing]] = kept[pairs.end[nothing]] = False
    return result.rows(kept) if nothing.any() else result


def _fill_write_values(history: History, pairs: Pairs, puts: list[str]) -> History:
    """Fill in missing values of write and remove invocations from their completions."""
    kind, word = history.value
    done = _mask_of(history, pairs, puts, OK)
    silent = kind[pairs.begin] == NIL
    named = done & silent & ~np.isin(kind[pairs.end], (NIL, BOOL))
    if not named.any():
        return history
    unknown = (
        _mask_of(history, pairs, {history.fs[f] for f in history.f[pairs.begin[named]].tolist()}, INFO)
        & silent
    )
    if unknown.any():
        op = history[int(pairs.begin[np.argmax(unknown)])]
        raise MalformedHistoryError(
            f"op {op.index}: the value of this {op.f} was not recorded in the invocation or in a response"
        )
    result = copy(history)
    nothing = done & silent & (kind[pairs.end] == NIL) & (history.f[pairs.begin] == history.code_of(REMOVE))
    if nothing.any():  # these removes found no element, so they count as failed
        result.type = history.type.copy()
        result.type[pairs.end[nothing]] = FAIL
    result.value = Column(kind.copy(), word.copy())
    result.value.kind[pairs.begin[named]] = kind[pairs.end[named]]
    result.value.word[pairs.begin[named]] = word[pairs.end[named]]
    return result


def _check_written(history: History, pairs: Pairs, puts: list[str]) -> None:
    """Raise MalformedHistoryError if writes succeeded but no client op has a value, so there is nothing to check."""
    begin = pairs.begin[_mask_of(history, pairs, puts, OK)]
    if len(begin) and not history.value.kind[history.process != NEMESIS].any():
        op = history[int(begin[0])]
        raise MalformedHistoryError(
            f"op {op.index}: no {op.f} has a value, and no read returned a value; the history must record "
            "the values that were written and read"
        )


def _false_as_failure(history: History, pairs: Pairs, names: list[str]) -> History:
    """Mark updates that returned false as failed, unless their argument was itself a boolean."""
    kind, word = history.value
    done = _mask_of(history, pairs, names, OK) & (kind[pairs.begin] != BOOL)
    answered = done & (kind[pairs.end] == BOOL)
    if not answered.any():
        return history
    ends = pairs.end[answered]
    result = copy(history)
    result.type, result.value = history.type.copy(), Column(kind.copy(), word.copy())
    result.type[ends[word[ends] == 0]] = FAIL
    result.value.kind[ends], result.value.word[ends] = (
        kind[pairs.begin[answered]],
        word[pairs.begin[answered]],
    )
    return result
