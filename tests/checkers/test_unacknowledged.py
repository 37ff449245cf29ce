"""Unacknowledged writes are never called lost, and need to converge only if the system promises that."""

from __future__ import annotations

from typing import Any

import pytest

from checkers.collections.sets import SetFull
from checkers.consistency.bank import Bank
from checkers.replicas.convergence import Convergence
from checkers.replicas.crdt import Crdt
from tests.checkers.histories import History, types

DECLARATION = "Promises(unacknowledged_converge=False)"


def run(updates: list[tuple[str, str, Any]], *finals: Any) -> History:
    """Return updates (outcome, f, value) and, much later, two rounds of final reads on one node for each value."""
    h = History()
    for process, (outcome, f, value) in enumerate(updates, 10):
        h.invoke(process, f, value, node="n0")
        h.op(process, outcome, f, value, node="n0")
    h.phase("final", at_ms=60_000)
    for node, value in [*enumerate(finals)] * 2:
        h.invoke(node, "read")
        h.ok(node, "read", value)
    return h


ADDS = [("ok", "add", 1), ("info", "add", 2), ("info", "add", 4)]
AGAIN = [("ok", "add", 1), ("ok", "add", 2), ("ok", "remove", 2), ("info", "add", 2)]
REMOVE = [("ok", "add", 1), ("ok", "add", 2), ("info", "remove", 2)]
WRITES = [("ok", "write", 1), ("ok", "write", 2), ("info", "write", 3)]
TRANSFERS = [
    ("ok", "transfer", {"from": "a", "to": "b", "amount": 1}),
    ("info", "transfer", {"from": "a", "to": "b", "amount": 2}),
]


@pytest.mark.parametrize(
    ("checker", "options", "updates", "unacknowledged", "acknowledged"),
    [
        (SetFull(), {}, ADDS, ([1, 2], [1, 4]), ([1, 2], [4])),
        (SetFull(), {"linearizable": True}, ADDS, ([1, 2], [1]), ([1, 2], [2])),
        (SetFull(), {}, AGAIN, ([1, 2], [1]), ([1, 2], [2])),
        (Convergence(), {}, ADDS, ([1, 2], [1, 4]), ([1, 2], [2])),
        (Convergence(), {}, [*ADDS, ("info", "add", 1)], ([1, 2], [1]), ([1, 2], [2])),
        (Convergence(), {}, REMOVE, ([1, 2], [1]), ([1, 2], [2])),
        (Convergence(), {}, ADDS, (3, 5), (3, 4)),
        (Convergence(), {}, WRITES, (3, 2), (3, 2, 1)),
        (Convergence(), {}, WRITES, ([3], [2]), ([1], [2])),
        (
            Bank(),
            {"balance": 5},
            TRANSFERS,
            ({"a": 2, "b": 8}, {"a": 4, "b": 6}),
            ({"a": 2, "b": 8}, {"a": 5, "b": 5}),
        ),
    ],
)
def test_only_acknowledged_writes_must_be_everywhere(checker, options, updates, unacknowledged, acknowledged):
    assumed = run(updates, *unacknowledged).judge(checker, **options)
    assert assumed.anomalies
    assert all("divergence" in a.type and DECLARATION in a.explanation for a in assumed.anomalies)
    options = {**options, "unacknowledged_converge": False}
    assert run(updates, *unacknowledged).judge(checker, **options).verdict == "valid"
    real = run(updates, *acknowledged).judge(checker, **options)
    assert real.anomalies
    assert not any(DECLARATION in a.explanation for a in real.anomalies)


def test_an_allowed_divergence_is_mentioned() -> None:
    for checker in (SetFull(), Convergence()):
        result = run(ADDS, [1, 2], [1]).judge(checker, unacknowledged_converge=False)
        assert [(one.type, one.count) for one in result.tolerated] == [("unacknowledged-divergence", 1)]


def test_only_acknowledged_elements_count_as_lost() -> None:
    result = run(ADDS, [1, 2, 4], []).judge(SetFull())
    assert (result.coverage["lost"], result.coverage["unacknowledged-divergence"]) == (1, 2)


@pytest.mark.parametrize(
    ("outcome", "converge", "found"), [("info", True, 1), ("info", False, 0), ("ok", False, 1)]
)
def test_a_replica_may_drop_an_unacknowledged_write(outcome: str, converge: bool, found: int) -> None:
    h = run([(outcome, "add", 2)], [2])
    for value in ([], [2]):
        h.done(0, "read", None, value)
    result = h.judge(Crdt(), crdt="g-set", monotonic_replicas=True, unacknowledged_converge=converge)
    assert types(result) == ["vanished-update"] * found
    assert any(DECLARATION in a.explanation for a in result.anomalies) == converge
