"""Reads and writes as arrays, against what checkers/micro_ops.py says of one operation after the other."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from checkers.columns import History
from checkers.consistency.accesses import accesses
from checkers.history import MalformedHistoryError, Op
from checkers.micro_ops import micro_ops, outcome
from checkers.operations import operations
from checkers.txn.micro import NAMES
from tests.checkers.random_histories import Draw
from tests.sample_size import sized

VALUES = (1, 1.0, True, "1", None, [], [1], [[1]], [["q", "x", 1]], [["r", "x"]], {"a": 1}, 1 << 70)


def asked(draw: Draw, f: str) -> Any:
    """Return a random value of an invocation."""
    if f == "cas":
        return draw.one([1, 2], [None, [1]], [1], None)
    if draw.chance(5 if f == "txn" else 80):
        return draw.one(*VALUES)
    functions = ("r", "read", "w", "append")
    return [[draw.one(*functions), draw.one("x", 1), draw.one(*VALUES)] for _ in range(draw.below(4))]


def answered(draw: Draw, f: str, value: Any) -> Any:
    if f in ("cas", "write"):
        return value
    if f == "txn" and draw.chance(5):
        return draw.one(None, [["r", "x", 1]], [["w", "x", 1]])
    if f != "read" or draw.chance(50):
        micros = value if isinstance(value, list) else []
        return [
            [*m[:2], draw.one(*VALUES)] if isinstance(m, list) and len(m) == 3 and m[0][0] == "r" else m
            for m in micros
        ]
    return draw.one(*VALUES)


def history(seed: int) -> list[Op]:
    draw = Draw(seed)
    ops: list[Op] = []
    for n in range(4):
        f = draw.one("read", "write", "append", "cas", "txn", "txn", "other")
        value, kind = asked(draw, f), draw.one("ok", "ok", "ok", "info", "fail")
        answer = answered(draw, f, value) if kind == "ok" else value
        ops.append(Op(2 * n, n, n % 2, "invoke", f, "k", value))
        ops.append(Op(2 * n + 1, n, n % 2, kind, f, "k", answer))
    return ops


def one_by_one(ops: list[Op]) -> Any:
    return [
        outcome(o.invoke, o.completion) if o.completion and o.type == "ok" else micro_ops(o.invoke)
        for o in [o for o in operations(ops) if micro_ops(o.invoke)]
    ]


def at_once(ops: list[Op]) -> Any:
    found = accesses(History.from_ops(ops))
    return [
        [(NAMES[found.f[m]], found.key_of(m), found.value_of(m)) for m in found.of(n)]
        for n in range(len(found))
    ]


def said(what: Callable[[list[Op]], Any], ops: list[Op]) -> str:
    try:
        return repr(what(ops))
    except MalformedHistoryError as e:
        return f"refused: {e}"


@pytest.mark.nightly
def test_arrays_say_what_each_operation_does() -> None:
    refused = 0
    for seed in range(sized(600, 3000)):
        ops = history(seed)
        expected = said(one_by_one, ops)
        assert said(at_once, ops) == expected, ops
        refused += expected.startswith("refused")
    assert seed // 30 < refused < seed // 2
