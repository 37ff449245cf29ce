"""A violation that is found just as the budget ends is reported, though perhaps not as small as possible."""

from __future__ import annotations

import pytest

from checkers.history import Op
from checkers.linearizability.checker import check
from tests.text import mentions

COUNT = 3000
"""operations of each kind: more than are explained without regard to the budget"""
TEXTS = [f"<{i}>" for i in range(COUNT)]


def one_by_one(*operations):
    """Return a history of (function, asked, answered), one operation after the other."""
    ops = []
    for f, asked, answer in operations:
        ops.append(Op(len(ops), 0, 0, "invoke", f, None, asked))
        ops.append(Op(len(ops), 0, 0, "ok", f, None, answer))
    return ops


def container(put, take, stays):
    """Return a history in which one element is never taken, though a last take finds nothing."""
    pairs = [((put, i, i), (take, None, i)) for i in range(COUNT)]
    return one_by_one(
        *(op for i, pair in enumerate(pairs) for op in pair[: 1 if i == stays else 2]), (take, None, None)
    )


HISTORIES = {
    "stack": container("push", "pop", 3),
    "fifo-queue": container("enqueue", "dequeue", COUNT - 3),
    "append-kv": one_by_one(
        *(("append", text, text) for text in TEXTS), ("get", None, "".join(TEXTS[:-1])), ("append", "!", "!")
    ),
    "set": one_by_one(*(("add", i, i) for i in range(COUNT)), ("read", None, [*range(COUNT - 1)])),
    "register": one_by_one(*(("write", i, i) for i in range(COUNT)), ("read", None, 7), ("write", -1, -1)),
}


@pytest.mark.parametrize("model", HISTORIES)
def test_a_violation_is_reported_when_the_budget_is_exhausted(model):
    unlimited, exhausted = (check(HISTORIES[model], model, budget_s=s) for s in (1000, 0))
    assert unlimited.verdict == exhausted.verdict == "invalid"
    (complete,), (partial,) = unlimited.anomalies, exhausted.anomalies
    assert "ran out" not in complete.explanation
    assert mentions(partial.explanation, "smallest", "earliest")
    assert mentions(partial.explanation, "0 s", "ran out")
    assert partial.data["op"] in partial.op_indexes


def test_few_operations_are_explained_whatever_the_budget():
    ops = one_by_one(("push", 1, 1), ("push", 2, 2), ("pop", None, 1))
    told = [check(ops, "stack", budget_s=s).anomalies for s in (1000, 0)]
    assert told[0] == told[1]


def test_an_explanation_does_not_depend_on_how_many_keys_the_check_before_had():
    def explanation():
        return check(HISTORIES["register"], "register", budget_s=0).anomalies[0].explanation

    alone = explanation()
    writes = [(kind, key) for key in range(8) for kind in ("invoke", "ok")]
    check(
        [Op(i, 0, 0, kind, "write", key, 1) for i, (kind, key) in enumerate(writes)],
        "register",
        engine="search",
    )
    assert explanation() == alone
