"""The checker around the engines: what is unknown, what is refused, which model is used."""

from __future__ import annotations

from random import Random  # noqa: TID251 - seeded, and it decides only which histories are tried

import pytest
from hypothesis import given
from hypothesis import strategies as st

from checkers.history import MalformedHistoryError, Op
from checkers.linearizability.budget import STRIDE, Budget
from checkers.linearizability.checker import Linearizability, check
from checkers.models import INCONSISTENT, MODELS, Model, ModelError, freeze, thaw
from checkers.record import Record
from tests.checkers.linearizability.steps import (
    PAIRS,
    history,
    simulated,
    verdict,
)


def test_nothing_checked_is_unknown():
    assert check([]).verdict == "unknown"
    assert "nothing was checked" in check([]).why
    nemesis = [Op(0, 0, "nemesis", "info", "partition", None, {"fault": 0})]
    assert (check(nemesis).verdict, "no operations" in check(nemesis).why) == ("unknown", True)


def test_failed_operations_cannot_make_a_history_invalid():
    """Knossos does the same. A crashed operation may have happened, but nobody saw its result."""
    failed = check([Op(0, 0, 1, "invoke", "write", None, 1), Op(1, 1, 1, "fail", "write", None, 1)])
    assert (failed.verdict, failed.coverage["operations"]) == ("valid", 0)
    assert "every operation failed" in failed.why
    crashed = check(history([("write", 1, None, 0, None)]))
    assert (crashed.verdict, "succeeded" in crashed.why) == ("unknown", True)


UNREAD = [
    ("cas-register", [("write", 1, 1), ("write", 2, 2)], ("read", None, 2)),
    ("cas-register", [("write", 1, "OK")], ("cas", [1, 2], [1, 2])),
    ("append-kv", [("put", "a", None), ("append", "b", None)], ("get", None, "ab")),
    ("append-list", [("append", 1, 1)], ("read", None, [1])),
    ("fifo-queue", [("enqueue", 1, 1)], ("dequeue", None, 1)),
    ("unordered-queue", [("enqueue", 1, 1)], ("dequeue", None, 1)),
    ("stack", [("push", 1, 1)], ("pop", None, 1)),
    ("counter", [("add", 1, 1), ("inc", None, None)], ("read", None, 2)),
    ("set", [("add", 1, 1), ("remove", 1, None)], ("add", 1, True)),
    (
        "multi-register",
        [("txn", [["write", 0, 1]], [["write", 0, 1]])],
        ("txn", [["r", 0, None]], [["r", 0, 1]]),
    ),
]


@pytest.mark.parametrize(("model", "puts", "look"), UNREAD, ids=lambda v: v if isinstance(v, str) else "")
def test_where_no_answer_shows_anything_nothing_was_checked(model, puts, look):
    ops = []
    for step in (*puts, look):
        f, asked, told = step
        if step is look:
            assert check(ops, model).verdict == "unknown"
            assert "no read succeeded" in check(ops, model).why
        at = len(ops)
        ops += [Op(at, at, 0, "invoke", f, None, asked), Op(at + 1, at + 1, 0, "ok", f, None, told)]
    assert check(ops, model).verdict == "valid"


def test_nemesis_ops_are_passed_over():
    bad, good = PAIRS["stale read"]
    for steps, want in ((bad, "invalid"), (good, "valid")):
        ops = history(steps)
        ops.insert(2, Op(99, 0, "nemesis", "info", "kill", None, {"fault": 0, "phase": "start"}))
        assert check(ops).verdict == want


@pytest.mark.parametrize(
    ("pause_s", "last", "verdict"),
    [(10, "release", "valid"), (10, "acquire", "invalid"), (70, "release", "unknown")],
)
def test_a_key_that_outlasts_its_share_gets_the_time_that_others_leave(pause_s, last, verdict, monkeypatch):
    clock, share = [0], Budget.share

    def paused_at_first(budget, parts):
        part = share(budget, parts)
        clock[0] = max(pause_s, clock[0] + 0.001)
        return part

    monkeypatch.setattr("checkers.linearizability.budget.perf_counter", lambda: clock[0])
    monkeypatch.setattr(Budget, "share", paused_at_first)
    requests = [(0, "acquire"), (0, "release")] * STRIDE
    requests += [(0, "acquire"), (0, last), *((key, "acquire") for key in range(1, 100))]
    events = [(kind, f, key) for key, f in requests for kind in ("invoke", "ok")]
    ops = [Op(index, index, 0, *event, None) for index, event in enumerate(events)]
    assert check(ops, "owner-aware-mutex", budget_s=60).verdict == verdict


def test_a_spent_budget_is_unknown_and_says_which_and_how_far():
    random = Random(1)
    ops = history(simulated(random, 3000, 8, values=6, lies=0, crashes=0))
    result = Linearizability(budget_s=0.0).check(Record(ops))
    assert result.verdict == "unknown"
    assert "time budget" in result.why
    assert result.proved_prefix is not None
    assert result.proved_prefix < len(ops)
    result = Linearizability().check(Record(ops, options={"budget_mb": 0.0001}))
    assert result.verdict == "unknown"
    assert "memory budget" in result.why


@pytest.mark.parametrize(
    ("ops", "words"),
    [
        ([Op(0, 0, 1, "ok", "read", None, 1)], "without having invoked"),
        ([Op(0, 0, 1, "invoke", "read"), Op(1, 0, 1, "invoke", "read")], "still pending"),
        ([Op(0, 0, 1, "invoke", "read"), Op(1, 0, 1, "ok", "write", None, 1)], "completes write"),
        ([Op(0, 0, 1, "invoke", "read", 1), Op(1, 0, 1, "ok", "read", 2, 1)], "on key 2"),
        ([Op(0, 0, 1, "invoke", "push", None, 1), Op(1, 0, 1, "ok", "push", None, 1)], "no operation 'push'"),
        ([Op(0, 0, 1, "invoke", "cas", None, 1), Op(1, 0, 1, "ok", "cas", None, 1)], "[from, to]"),
    ],
)
def test_a_history_that_makes_no_sense_is_refused_in_one_line(ops, words):
    with pytest.raises((MalformedHistoryError, ModelError)) as e:
        check(ops)
    assert words in str(e.value)
    assert "\n" not in str(e.value)


def test_an_unknown_model_names_the_nearest():
    with pytest.raises(ModelError, match="did you mean 'cas-register'"):
        Linearizability("cas-registre")
    with pytest.raises(ModelError, match="nonsense"):
        Linearizability().check(Record([], options={"model": "nonsense"}))


def test_the_model_of_the_record_is_used():
    ops = history([("write", 1, None, 0, 1), ("cas", (1, 2), None, 2, 3)])
    assert Linearizability().check(Record(ops)).verdict == "valid"
    with pytest.raises(ModelError, match=r"model register.*'cas'"):
        Linearizability().check(Record(ops, options={"model": "register"}))


def test_true_is_not_one():
    assert verdict([("write", 1, None, 0, 1), ("read", None, 1, 2, 3)]) == "valid"
    assert verdict([("write", 1, None, 0, 1), ("read", None, True, 2, 3)]) == "invalid"


@given(
    st.recursive(
        st.none() | st.booleans() | st.integers() | st.text(max_size=4),
        lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=2), inner, max_size=3),
        max_leaves=8,
    )
)
def test_values_thaw_to_what_was_frozen(value):
    hash(freeze(value))
    assert thaw(freeze(value)) == value


def counter_step(state, f, invoked, completed, known):
    if f == "increment":
        return state + invoked
    return state if completed == state or not known else INCONSISTENT


def test_a_model_of_ones_own():
    counter = Model("my-counter", 0, counter_step, frozenset({"get"}))
    ops = [
        Op(0, 0, 0, "invoke", "increment", None, 2),
        Op(1, 1, 1, "invoke", "increment", None, 3),
        Op(2, 2, 0, "ok", "increment", None, 2),
        Op(3, 3, 2, "invoke", "get"),
        Op(4, 4, 2, "ok", "get", None, 5),
    ]
    assert check(ops, counter).verdict == "valid"
    ops[4].value = 2
    assert check(ops, counter).verdict == "valid"  # the second increment is still open
    ops[4].value = 3
    result = check(ops, counter)
    assert result.verdict == "invalid"
    assert result.anomalies[0].data["op"] == 4
    assert "No order" in result.anomalies[0].explanation
    assert "my-counter" not in MODELS


@pytest.mark.parametrize("bad", range(4))
def test_no_key_is_passed_over(bad):
    steps = [
        (f, key, value) for key in range(4) for f, value in (("write", 1), ("read", 2 if key == bad else 1))
    ]
    ops = [Op(0, 0, 0, kind, f, key, value) for f, key, value in steps for kind in ("invoke", "ok")]
    for i, op in enumerate(ops):
        op.index = op.time = i
    result = check(ops)
    assert (result.verdict, result.coverage["keys"]) == ("invalid", 4)
    assert {ops[i].key for a in result.anomalies for i in a.op_indexes} == {bad}


def test_results_do_not_depend_on_the_order_of_keys_or_repetition():
    ops = history(simulated(Random(3), 200, 5, values=1000, lies=3))
    first, second = check(ops), check(list(ops))
    first.cost = second.cost = None
    assert first.verdict == "invalid"
    assert first == second
