"""Evidence that a history began in another state than its model does (see checkers/unused.py)."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any

import numpy as np

from checkers.answers import COUNTERS
from checkers.columns import BOOL, FAIL, INT, INVOKE, NEMESIS, NIL, OK, STR, History
from checkers.formatting import canonical
from checkers.linearizability.descriptions import value as shown
from checkers.models import Model, ModelError, thaw
from checkers.models.values import beginning
from checkers.operations import pair
from checkers.options import declared
from checkers.result import Result
from checkers.synonyms import SIGNS, usual
from checkers.unused import ANY, INVALID, Then, Unused
lazy from checkers.txn.prefilled import may_be_prefilled

TRANSACTIONS = {"list-append": "append", "rw-register": "w"}
"""checker of transactions -> its micro-operation that writes"""
COLLECTIONS = {
    **dict.fromkeys(("set", "set-full", "queue", "total-queue"), "unexpected"),
    "kafka": "unwritten-message",
}
"""checker that accepts ``prefilled`` -> the anomaly that it would report for the initial data"""
RETRIES_MAX = 3
"""a counter that is up to so many times its additions more likely repeated them than started elsewhere"""


def stated(history: History, checkers: Sequence[str], model: Model | None) -> Iterator[Unused]:
    """Describe the initial state that the file names, unless the check begins with it anyway."""
    field, initial = history.stated.get("initial", ("", None))
    is_counter = bool(COUNTERS & {*checkers})
    if initial in (None, [], {}) or initial == (thaw(model.initial) if model else 0 if is_counter else None):
        return
    what = f"the file specifies the initial state {shown(initial)}"
    if _can_begin(checkers, model, initial):
        yield Unused(what, ANY, Then.USE, [{"initial": initial}])
    else:
        yield Unused(f"{what}, but this check cannot use it", ANY, Then.ASK, ignore={"fields": {field: None}})


def _can_begin(checkers: Sequence[str], model: Model | None, initial: Any) -> bool:
    if model is None:
        return any("initial" in declared([name]) for name in checkers)
    try:
        beginning(model, initial)
    except ModelError:
        return False
    return True


def doubted(history: History, result: Result, model: str | None) -> Iterator[Unused]:
    """Describe another initial state that may explain an invalid result of transactions, counters or collections."""
    if result.checker in TRANSACTIONS:
        yield from of_transactions(history, result.checker)
    elif result.checker in COLLECTIONS:
        yield from _of_collections(history, result)
    elif result.checker in COUNTERS or model == "counter":
        yield from _of_counters(history)


def _of_collections(history: History, result: Result) -> Iterator[Unused]:
    """Describe the guess that a set, queue or log starts empty, if it returned something that nobody put there."""
    cited = {
        index
        for one in result.anomalies
        if one.type == COLLECTIONS[result.checker]
        for index in one.op_indexes
    }
    if not cited:
        return
    # The checkers of queues ignore the order, so ``prefilled`` explains any value. Old ones come before others.
    taken = (
        op.index for op in history if op.type == "ok" and op.f != "enqueue" and op.value not in (None, [])
    )
    is_likely = "queue" not in result.checker or (
        next(taken, None) in cited and next(taken, None) is not None
    )
    what = "the data may be left over from an earlier run: a read returned something that nothing had written"
    for then in (Then.ASK, Then.SHOW) if is_likely else (Then.HINT,):
        yield Unused(what, INVALID, then, [{"prefilled": True}], quiet=True)


def _of_counters(history: History) -> Iterator[Unused]:
    """Describe the guess that counters start at 0, if even repeated additions cannot explain a first read.

    The proposed initial value is the least that is enough for every read.
    """
    begin, end, outcome = pair(history)
    kept = outcome != FAIL
    highest: Counter[str] = Counter()
    moved: Counter[str] = Counter()
    deltas: dict[int | str, int] = {}
    decrements: Counter[str] = Counter()
    decrements_before: dict[int | str, int] = {}
    is_far: dict[str, bool] = {}
    least: dict[str, int] = {}
    for op in history.picked(np.union1d(begin[kept], end[outcome == OK])):
        key = str(op.key)
        if op.f in SIGNS and op.type == "invoke":
            delta = deltas[op.process] = SIGNS[op.f] * (op.value if type(op.value) is int else 1)
            highest[key] += max(delta, 0)
            moved[key] += abs(delta)
        elif op.f in SIGNS:
            decrements[key] += min(deltas[op.process], 0)
        elif op.type == "invoke":
            decrements_before[op.process] = decrements[key]
        elif type(op.value) is int and is_far.setdefault(key, abs(op.value) > RETRIES_MAX * moved[key]):
            needed = op.value - highest[key] - decrements_before[op.process]
            least[key] = max(least.get(key, needed), needed)
    if least:
        is_shared = len(least) == len(is_far) and len({*least.values()}) == 1
        reading = {"initial": next(iter(least.values())) if is_shared else least}
        what = "a counter may not have started at 0: the additions cannot explain its first read"
        for then in (Then.ASK, Then.SHOW):
            yield Unused(what, INVALID, then, [reading], quiet=True)


def of_registers(history: History) -> Iterator[Unused]:
    """Describe the guess that registers start as nil, if no read returns nil and some may have seen another start."""
    kind, word = history.value
    is_read = np.array([usual(f) == "read" for f in history.fs] or [False])[history.f]
    done = (history.type == OK) & (history.process != NEMESIS)
    if (kind[done & is_read] == NIL).any():
        return
    early = _read_before_written(history, is_read)
    if None in early:
        return
    if len(early) == 1 and type(early[0]) in (int, str):
        yield from (_may_be(early[0], then) for then in (Then.ASK, Then.SHOW))
        return
    if early:
        what = (
            "the data may be left over from an earlier run: keys had values before any write, and no read "
            "returned nil"
        )
        for then in (Then.ASK, Then.SHOW):
            yield Unused(what, INVALID, then, [{"prefilled": True}], quiet=True)
    empty = history.strings.index("") if "" in history.strings else -1
    for value, those in ((0, (kind == INT) & (word == 0)), ("", (kind == STR) & (word == empty))):
        if (those & done).any():
            # A value that is also written may be a stale one, so then the verdict stands.
            is_written = (those & (history.type == INVOKE) & ~is_read).any()
            yield _may_be(value, Then.HINT if is_written else Then.ASK)


def of_transactions(history: History, checker: str) -> Iterator[Unused]:
    """Describe the guess that keys start empty, if some key was never read as empty and may have been prefilled."""
    if may_be_prefilled(history, TRANSACTIONS[checker]):
        what = (
            "the keys may have had initial values: some were read with a value that nothing had written yet"
        )
        for then in (Then.ASK, Then.SHOW):
            yield Unused(what, INVALID, then, [{"prefilled": True}], quiet=True)


def _may_be(value: Any, then: Then) -> Unused:
    what = f"no read returns nil, so the initial value may be {value!r}"
    return Unused(what, INVALID, then, [{"initial": value}], quiet=True)


def _read_before_written(history: History, is_read: Any) -> list[Any]:
    """Return the distinct values that a read or cas found in a key before any update succeeded or wrote them."""
    begin, end, outcome = pair(history)
    keys, firsts = history.codes(history.key, begin)
    reads, is_ok = is_read[begin], outcome == OK
    updated = np.full(len(firsts), len(history))
    np.minimum.at(updated, keys[~reads & is_ok], end[~reads & is_ok])
    is_refused = (history.value.kind[end] == BOOL) & (history.value.word[end] == 0)
    swaps = np.array([usual(f) == "cas" for f in history.fs] or [False])[history.f[begin]] & ~is_refused
    early = np.flatnonzero((reads | swaps) & is_ok & (begin < updated[keys]))
    last = np.full(len(firsts), -1)
    np.maximum.at(last, keys[early], end[early])
    updates = np.flatnonzero(~reads & (begin < last[keys]))
    tried: dict[tuple[int, bytes], int] = {}
    for at, op in zip(updates.tolist(), history.picked(begin[updates]), strict=True):
        new = op.value[-1] if usual(op.f) == "cas" and isinstance(op.value, list) and op.value else op.value
        tried.setdefault((int(keys[at]), canonical(new)), int(begin[at]))
    found = {}
    for at, op in zip(early.tolist(), history.picked(np.where(reads, end, begin)[early]), strict=True):
        seen = op.value[0] if swaps[at] and isinstance(op.value, list) and op.value else op.value
        if tried.get((int(keys[at]), canonical(seen)), len(history)) > end[at]:
            found[canonical(seen)] = seen
    return list(found.values())
