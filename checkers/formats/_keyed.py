"""Separating keys from values, because Jepsen writes the key of an op into its value: ``[key value]``."""

from __future__ import annotations

from copy import copy
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt

from checkers.columns import BOOL, INT, INVOKE, LEN, LIST, NEMESIS, NIL, OK, OTHER, STR, Column, History
from checkers.history import MalformedHistoryError
from checkers.synonyms import usual
from checkers.unused import ERROR, Then, Unused

Array = npt.NDArray[Any]

REGISTER = {"read", "write", "cas"}
KEY_KINDS = (INT, STR, BOOL, OTHER)
"""kinds of values that can be keys"""

APART = "values are read as [key value]"
TOGETHER = "values are read as lists; the option `keys=true` reads each value as a [key value] pair"


class _Parts(NamedTuple):
    """Per op: its list's ``size`` (0 for other values), ``place`` in ``History.pool``, and first two items."""

    size: Array
    place: Array
    first: Column
    second: Column


def keyed(history: History, keys: bool | None = None, *, register: bool = False) -> History:
    """Split Jepsen-style ``[key value]`` values into the ops' ``key`` and ``value`` fields.

    ``keys=True`` forces the split, raising MalformedHistoryError if it is impossible; ``keys=False`` disables it. By
    default, every client invocation must be ``[key value]``, ``[key old new]``, or a bare key that also occurs in a
    pair. The shapes of the invocations then decide:

    | read | write or cas | split? |
    |---|---|---|
    | ``[x nil]`` or ``x`` | ``[x 3]`` | yes: reads carry only a key |
    | ``[x [nil nil]]`` | ``[x [nil 3]]`` | yes: values are ``[version value]`` pairs |
    | ``[1 2]`` | ``[3 4]`` | only if ``register`` is true, or each cas is ``[key [from to]]`` |
    | ``nil`` | ``[1 2]`` | no: reads have no key |

    Rows two and three apply only to histories limited to read, write and cas. Nothing is split if reads completed but
    none of their results includes the key, if a write has a bare value, or if a cas is a pair of plain values.

    A completion inherits its invocation's key. If its value repeats the key, the key is stripped from the value.
    """
    invoke = (history.process != NEMESIS) & (history.type == INVOKE)
    if keys is False or not invoke.any() or (history.key.kind != NIL).any():
        return history
    parts = _parts(history)
    bare = invoke & (parts.size == 0) & np.isin(history.value.kind, KEY_KINDS)
    if (alone := invoke & (parts.size == 1) & np.isin(parts.first.kind, KEY_KINDS)).any():
        # ``[key]`` is a key alone if that lets all values be split.
        unwrapped = copy(history)
        (kind, word), first = history.value, parts.first
        unwrapped.value = Column(np.where(alone, first.kind, kind), np.where(alone, first.word, word))
        split = keyed(unwrapped, keys, register=register)
        if (split.key.kind != NIL).any():
            return split
    listed = invoke & (parts.size > 1) & np.isin(parts.first.kind, KEY_KINDS)
    if keys and not (bare | listed)[invoke].all():
        op = history[int(np.argmax(invoke & ~bare & ~listed))]
        raise MalformedHistoryError(
            f"op {op.index}: the option `keys=true` expects a key or [key value], but this {op.f} has "
            f"{op.value!r:.40}"
        )
    opened = _invocation_positions(history.process, invoke)
    if not keys and not _has_keys(history, parts, invoke, bare, listed, opened, register=register):
        registers = functions(history, invoke) <= REGISTER
        return _with_note(history, TOGETHER) if registers and listed[invoke].all() else history
    split = _split(history, parts, bare, invoke, opened)
    if not keys:
        split.unused += (Unused(APART, frozenset({ERROR}), Then.ASK, [{"keys": False}], quiet=True),)
    return split


def _parts(history: History) -> _Parts:
    kind, word = history.value
    pool = history.pool
    if not len(pool.kind):
        none = Column(np.zeros(len(kind), np.uint8), np.zeros(len(kind), np.int64))
        return _Parts(none.word, none.word, none, none)
    place = np.where(kind == LIST, word, 0)
    size = np.where(kind == LIST, pool.word[place], 0)
    first, second = (np.minimum(place + n, len(pool.kind) - 1) for n in (1, 2))
    return _Parts(
        size, place, Column(pool.kind[first], pool.word[first]), Column(pool.kind[second], pool.word[second])
    )


def _has_keys(
    history: History,
    parts: _Parts,
    invoke: Array,
    bare: Array,
    listed: Array,
    opened: Array,
    *,
    register: bool,
) -> bool:
    """Return whether the ops' values are ``[key value]`` pairs, by the rules of ``keyed``.

    ``bare`` marks invocations whose value is a key alone, ``listed`` those whose value is a list that may begin with
    a key. ``opened`` has the invocation of each completion.
    """
    cas = history.f == history.code_of("cas")
    pairs = listed & ((parts.size == 2) | (cas & (parts.size == 3)))
    if (
        not pairs.any()
        or not (pairs | bare)[invoke].all()
        or _lacks_room_for_keys(history, parts, bare, pairs)
    ):
        return False
    if bare.any() and not _bare_keys_occur_in_pairs(history.value, bare, parts.first, pairs):
        return False
    empty = bare | (pairs & (parts.size == 2) & (parts.second.kind == NIL))
    named = functions(history, invoke)
    has_key_only_function = named > functions(history, invoke & ~empty)
    if not has_key_only_function and not (
        named <= REGISTER
        and (
            register
            or _versioned(history.pool, parts.second, pairs)
            or _nested(history.pool, parts.second, pairs & cas)
        )
    ):
        return False
    done = (history.process != NEMESIS) & ~invoke & (opened >= 0)
    from_ = np.where(done, opened, np.arange(len(history)))
    key = Column(parts.first.kind[from_], parts.first.word[from_])
    same = (parts.size > 1) & (parts.first.kind == key.kind) & (parts.first.word == key.word)
    if (
        done & ~bare[from_] & np.isin(parts.first.kind, KEY_KINDS) & (parts.size == parts.size[from_]) & ~same
    ).any():
        return False
    answers = done & (history.type == OK) & empty[from_] & ~bare[from_] & (history.value.kind != NIL)
    return not answers.any() or bool((answers & same).any())


def _lacks_room_for_keys(history: History, parts: _Parts, bare: Array, pairs: Array) -> bool:
    """Return whether a key would leave nothing to write, or a cas without its ``[from to]``."""
    names = np.array([usual(f) for f in history.fs])[history.f]
    is_plain_pair = pairs & (parts.size == 2) & (parts.second.kind != LIST)
    return bool((bare & (names == "write")).any() or (is_plain_pair & (names == "cas")).any())


def _split(history: History, parts: _Parts, bare: Array, invoke: Array, opened: Array) -> History:
    """Move the keys from the ops' values into their field ``key``. The arguments are those of ``_has_keys``."""
    kind, word = history.value
    client = history.process != NEMESIS
    has = client & (invoke | (opened >= 0))
    from_ = np.where(has & ~invoke, opened, np.arange(len(history)))
    key = Column(
        np.where(has, np.where(bare, kind, parts.first.kind)[from_], NIL).astype(np.uint8),
        np.where(has, np.where(bare, word, parts.first.word)[from_], 0),
    )
    apart = has & (parts.size > 1) & (parts.first.kind == key.kind) & (parts.first.word == key.word)
    pair, more = apart & (parts.size == 2), apart & (parts.size > 2)
    result = copy(history)
    if more.any():  # cut off the key without copying the list: write the new length over the key in the pool
        rest = parts.place[more] + 1
        result.pool = Column(history.pool.kind.copy(), history.pool.word.copy())
        result.pool.kind[rest], result.pool.word[rest] = LEN, parts.size[more] - 1
    result.key = key
    result.value = Column(
        np.where(bare, NIL, np.where(pair, parts.second.kind, kind)).astype(np.uint8),
        np.where(bare, 0, np.where(pair, parts.second.word, np.where(more, parts.place + 1, word))),
    )
    return _with_note(result, APART)


def _with_note(history: History, note: str) -> History:
    result = copy(history)
    result.notes = (*history.notes, note)
    return result


def _bare_keys_occur_in_pairs(value: Column, bare: Array, first: Column, pairs: Array) -> bool:
    """Return whether every scalar selected by the mask ``bare`` is also the key of some ``[key value]`` pair."""
    known = set(zip(first.kind[pairs].tolist(), first.word[pairs].tolist(), strict=True))
    return known.issuperset(zip(value.kind[bare].tolist(), value.word[bare].tolist(), strict=True))


def _versioned(pool: Column, second: Column, pairs: Array) -> bool:
    """Return whether every op selected by ``pairs`` is ``[key [nil x]]``, where nil is an unknown version."""
    if not (second.kind[pairs] == LIST).all():
        return False
    lists = second.word[pairs]
    return bool(((pool.word[lists] == 2) & (pool.kind[lists + 1] == NIL)).all())


def _nested(pool: Column, second: Column, swaps: Array) -> bool:
    """Return whether ``swaps`` selects some ops, and each is ``[key [from to]]``."""
    if not swaps.any() or not (second.kind[swaps] == LIST).all():
        return False
    return bool((pool.word[second.word[swaps]] == 2).all())


def functions(history: History, among: Array) -> set[str]:
    """Name the functions of the ops in the mask ``among``. Avoids ``np.unique``, whose lazy imports take 0.1 s."""
    return {history.fs[code] for code in np.flatnonzero(np.bincount(history.f[among]))}


def _invocation_positions(process: Array, invoke: Array) -> Array:
    """Return for each op the position of its process's last invocation before it, or -1."""
    order = np.argsort(process, kind="stable")
    last = np.maximum.accumulate(np.where(invoke[order], np.arange(len(order)), -1))
    found = np.where(last >= 0, order[last], -1)
    found = np.where((found >= 0) & (process[np.maximum(found, 0)] == process[order]), found, -1)
    opened = np.empty(len(order), np.int64)
    opened[order] = found
    return opened
