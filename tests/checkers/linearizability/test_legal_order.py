"""The order that a report shows before a violation is legal, complete and consistent with real time."""

from __future__ import annotations

import random  # noqa: TID251
from itertools import combinations

import pytest

from checkers.columns import History
from checkers.history import Op
from checkers.linearizability import check
from checkers.linearizability.legal_order import legal_order
from checkers.linearizability.objects import grouped
from checkers.models import CAS_REGISTER


def history(seed: int, operations: int) -> list[Op]:
    """Return a history of two registers and five clients, with some timeouts, in which late reads may be wrong."""
    draw = random.Random(seed)
    state: dict[int, int] = {}
    running: dict[int, tuple[Op, str, object]] = {}
    processes = list(range(5))
    ops: list[Op] = []
    while len(ops) < 2 * operations:
        client = draw.randrange(5)
        if client not in running:
            f = draw.choice(["read", "write", "cas"])
            value = {"read": None, "write": draw.randrange(4), "cas": [draw.randrange(4), draw.randrange(4)]}[
                f
            ]
            ops.append(Op(len(ops), len(ops), processes[client], "invoke", f, draw.randrange(2), value))
            running[client] = ops[-1], "", None
            continue
        op, outcome, result = running.pop(client)
        if not outcome:
            running[client] = op, *applied(op, state)
            continue
        if op.f == "read" and len(ops) > operations and draw.random() < 0.2:
            result = draw.randrange(5)
        if draw.random() < 0.03:
            outcome = "info"
            processes[client] += 5
        ops.append(Op(len(ops), len(ops), op.process, outcome, op.f, op.key, result))
    return ops


def applied(op: Op, state: dict[int, int]) -> tuple[str, object]:
    if op.f == "read":
        return "ok", state.get(op.key)
    if op.f == "cas" and state.get(op.key) != op.value[0]:
        return "fail", op.value
    state[op.key] = op.value[1] if op.f == "cas" else op.value
    return "ok", op.value


@pytest.mark.parametrize(("seeds", "operations"), [(30, 60), (3, 1500)])
def test_the_order_explains_every_earlier_response(seeds, operations):
    found = []
    for seed in range(seeds):
        ops = history(seed, operations)
        objects, _ = grouped(History.from_ops(ops), CAS_REGISTER)
        for anomaly in check(ops).anomalies:
            stuck = anomaly.data["first_impossible"]
            steps = legal_order(objects, stuck)
            found.append(steps is not None)
            if steps is not None:
                assert_legal(ops, steps, stuck)
    assert sum(found) > 0.9 * len(found) > 0


def assert_legal(ops, steps, stuck):
    ends = {}
    invoked = {}
    for op in ops[:stuck]:
        if op.type == "invoke":
            invoked[op.process] = op.index
        elif op.type == "ok" and op.key == ops[stuck].key:
            ends[invoked[op.process]] = op
    order = [step.position for step in steps]
    assert set(ends) <= set(order)
    assert not any(b in ends and ends[b].index < a for a, b in combinations(order, 2))
    state = {}
    for position, after in steps:
        outcome, result = applied(ops[position], state)
        assert (outcome, after) == ("ok", state.get(ops[stuck].key))
        assert position not in ends or result == ends[position].value


def test_there_is_no_order_for_a_response_that_could_follow():
    lines = [("invoke", "write", 1), ("ok", "write", 1), ("invoke", "read", None), ("ok", "read", 1)]
    ops = [Op(n, n, 0, kind, f, None, value) for n, (kind, f, value) in enumerate(lines)]
    assert legal_order(grouped(History.from_ops(ops), CAS_REGISTER)[0], 3) is None
