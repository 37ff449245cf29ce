"""What is said of causal consistency where it is broken; the verdicts have an oracle (test_against_oracles.py)."""

from __future__ import annotations

from typing import Any

from checkers import registry
from checkers.history import Op
from checkers.record import Record
from tests.text import mentions


def anomalies(ops: list[Op]) -> Any:
    return registry.create("causal").check(Record(ops, options={"level": "cc"})).anomalies


def test_a_list_in_the_wrong_order_is_told_so() -> None:
    answers = [("append", 1, 1), ("append", 2, 2), ("read", None, [2, 1])]
    ops = [
        Op(2 * n + (kind == "ok"), 0, 0, kind, f, "x", answer if kind == "ok" else asked)  # type: ignore[arg-type]
        for n, (f, asked, answer) in enumerate(answers)
        for kind in ("invoke", "ok")
    ]
    (anomaly,) = anomalies(ops)
    assert anomaly.op_indexes == [0, 1, 2, 3, 4, 5]
    assert mentions(anomaly.explanation, "T3 read", "key x", "[2 1]", "T1 after", "T1 < T2")


def test_an_effect_before_its_cause_is_a_cycle() -> None:
    """Two transactions read each other's writes, one of them through a third, earlier one."""
    one, other = [["r", "x", 1], ["w", "y", 2]], [["r", "y", 2], ["w", "x", 1]]
    through = [[["r", "x", 1], ["w", "y", 2]], [["r", "z", 3], ["w", "x", 1]], [["r", "y", 2], ["w", "z", 3]]]
    for txns in ([one, other], through):
        ops = [Op(n, n, n, "invoke", "txn", None, txn) for n, txn in enumerate(txns)]
        ops += [Op(len(txns) + n, 9, n, "ok", "txn", None, txn) for n, txn in enumerate(txns)]
        assert [anomaly.type for anomaly in anomalies(ops)] == ["G1c"]


def test_registers_and_lists_in_one_history_are_not_judged() -> None:
    txn = [["append", "x", 1], ["w", "y", 2], ["r", "y", 2]]
    ops = [Op(0, 0, 0, "invoke", "txn", None, txn), Op(1, 1, 0, "ok", "txn", None, txn)]
    result = registry.create("causal").check(Record(ops))
    assert result.verdict == "unknown"
    assert mentions(result.why, "one kind", "update")


def test_a_list_that_nobody_appended_to_holds_nothing() -> None:
    ops = [Op(0, 0, 0, "invoke", "read", "x"), Op(1, 1, 0, "ok", "read", "x", [5])]
    (anomaly,) = anomalies(ops)
    assert anomaly.type == "garbage-read"


def test_an_append_that_failed_may_be_tried_again() -> None:
    tried = [
        ("fail", "append", 1, 1),
        ("ok", "append", 1, 1),
        ("fail", "append", 1, 1),
        ("ok", "read", None, [1]),
    ]
    ops = [
        Op(2 * n + (kind != "invoke"), 0, n, kind, f, "x", asked if kind == "invoke" else answer)  # type: ignore[arg-type]
        for n, (end, f, asked, answer) in enumerate(tried)
        for kind in ("invoke", end)
    ]
    assert registry.create("causal").check(Record(ops)).verdict == "valid"
