"""Reads strings as numbers, for stores that return "7" where 7 was written."""

from __future__ import annotations

import re
from collections.abc import Iterator
from copy import copy
from typing import Any

import numpy as np

from checkers import columns
from checkers.columns import INT, INT_MAX, INT_MIN, LIST, MAP, OTHER, STR, Column, History, Int64
from checkers.history import NEMESIS, Op
from checkers.synonyms import usual
from checkers.unused import ANY, VALID, Then, Unused

INTEGER = re.compile(r"0|-?[1-9][0-9]{0,599}")
"""an integer in its one usual spelling, within Python's least limit on digits"""
KEY_FIELDS = frozenset({"key", "name", "prefix", "from", "to"})
"""fields of a map that refer to keys, which are not converted"""
READS = frozenset({"read", "dequeue", "drain", "pop", "peek"})
WRITES = frozenset({"write", "cas", "add", "append", "broadcast", "enqueue", "push", "transfer"})
STEPPED = frozenset({"txn", "send", "poll", "read", "write"})
"""the functions whose values may be lists of micro-operations"""
TYPE_NAMES = {int: "numbers", str: "strings"}


def with_numbers(history: History) -> History:
    """Return the history with each value or element that is the text of an integer replaced by that integer."""
    numbers = {text: int(text) for text in history.strings if INTEGER.fullmatch(text)}
    if not numbers:
        return history
    places = {number: place for place, number in enumerate(history.others)}
    encoded = Column(
        np.full(len(history.strings), STR, np.uint8), np.arange(len(history.strings), dtype=np.int64)
    )
    for code, text in enumerate(history.strings):
        if (number := numbers.get(text)) is not None:
            fits = INT_MIN <= number <= INT_MAX
            encoded.kind[code] = INT if fits else OTHER
            encoded.word[code] = number if fits else places.setdefault(number, len(places))
    result = copy(history)
    result.others = list(places)
    result.value = Column(history.value.kind.copy(), history.value.word.copy())
    result.pool = Column(history.pool.kind.copy(), history.pool.word.copy())
    (kind, word), positions = result.value, np.flatnonzero(history.process != columns.NEMESIS)
    while len(positions):  # one level of nesting at a time
        texts = positions[kind[positions] == STR]
        kind[texts], word[texts] = encoded.kind[word[texts]], encoded.word[word[texts]]
        positions = _items(history, Column(kind[positions], word[positions]))
        kind, word = result.pool
    return result


def _items(history: History, values: Column) -> Int64:
    """Return the positions in the pool of the lists' items and the maps' values, except for ``KEY_FIELDS``."""

    def within(kind: int, stride: int) -> Int64:
        heads = values.word[values.kind == kind]
        sizes = history.pool.word[heads]
        ranks = np.arange(sizes.sum()) - np.repeat(np.cumsum(sizes) - sizes, sizes)
        positions: Int64 = np.repeat(heads, sizes) + stride * (ranks + 1)
        return positions

    of_maps = within(MAP, 2)
    key_fields = [code for code, text in enumerate(history.strings) if text in KEY_FIELDS]
    is_key = np.isin(history.pool.word[of_maps - 1], key_fields)
    return np.concatenate((within(LIST, 1), of_maps[~is_key]))


def retyped(history: History) -> Iterator[Unused]:
    """Describe a history in which only numbers are written and only strings are read, or the reverse."""
    if not any(map(INTEGER.fullmatch, history.strings)):
        return
    functions = {f: usual(f) for f in history.fs}
    written: set[type] = {int} if {"inc", "dec"} & {*functions.values()} else set()
    read: set[type] = set()
    for op in history:
        for is_write, value in _accesses(op, functions[op.f]):
            if op.type == ("invoke" if is_write else "ok"):
                (written if is_write else read).update(_types(value))
        if written & read:
            return
    if written and read:
        ours, theirs = TYPE_NAMES[written.pop()], TYPE_NAMES[read.pop()]
        what = f"the written values are all {ours}, but the reads return {theirs}"
        yield Unused(what, ANY - VALID, Then.USE, [{"numbers": True}], {"numbers": False})


def _accesses(op: Op, f: str) -> Iterator[tuple[bool, Any]]:
    """Yield what an op writes or reads, each after whether it is written."""
    if op.process == NEMESIS:
        return
    has_steps = False
    for step in op.value if f in STEPPED and isinstance(op.value, list) else ():
        match step:
            case ["r" | "read" | "w" | "write" | "append" | "send" as name, _, value]:
                yield name not in ("r", "read"), value
            case ["poll", dict() as logs]:
                messages = (one for log in logs.values() if isinstance(log, list) for one in log)
                yield False, [one[1:] for one in messages if isinstance(one, list)]
            case _:
                continue
        has_steps = True
    if not has_steps and (f in READS or f in WRITES):
        # A cas may expect the text that its client has read.
        yield f in WRITES, op.value[1:] if f == "cas" and isinstance(op.value, list) else op.value


def _types(value: Any) -> set[type]:
    """Return which of ``TYPE_NAMES`` occur in a value."""
    if isinstance(value, dict):
        value = [item for name, item in value.items() if name not in KEY_FIELDS]
    if isinstance(value, list):
        return set().union(*map(_types, value))
    return {type(value)} if type(value) in TYPE_NAMES else set()
