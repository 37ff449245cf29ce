"""Monotonic atomic view, non-repeatable reads, repeated values and prefilled keys, each with a valid neighbour."""

from __future__ import annotations

from itertools import permutations
from typing import Any

import pytest

from checkers import check
from checkers.history import Op
from checkers.result import Result
from checkers.txn import vanishing
from checkers.txn.isolation import APPROXIMATED, FORBIDDEN
from tests.checkers.random_histories import Draw
from tests.checkers.txn.concurrent_histories import Txn, concurrent, steps

MAV = "monotonic-atomic-view"


def serial(*txns: Txn) -> list[Op]:
    """Return a history in which one process runs the transactions one after the other."""
    ops = [op for txn in txns for op in concurrent(txn)]
    return [Op(n, n + 1, 0, op.type, "txn", None, op.value) for n, op in enumerate(ops)]


def judged(model: str, *texts: str, order: Any = concurrent, **options: Any) -> Result:
    checker = "list-append" if "[" in "".join(texts) else "rw-register"
    return check(order(*map(steps, texts)), checker, model, **options)


def found(result: Result) -> set[tuple[str, str]]:
    return {(anomaly.type, anomaly.data.get("kind", "")) for anomaly in result.anomalies}


@pytest.mark.parametrize(
    ("writers", "wrong", "right"),
    [
        (["a x 1, a y 1"], "r x [1], r y []", "r y [], r x [1]"),
        (["a x 1, a y 1", "a x 2"], "r x [1 2], r y []", "r y [], r x [1 2], r y [1]"),
        (["a x 1, a y 1"], "r y [], r x [1], r y []", "r y [], r y [], r x [1]"),
        (["a x 1"], "r x [1], r x []", "r x [], r x [1]"),
        (["w x 1, w y 1"], "r x 1, r y -", "r y -, r x 1"),
        (["w x 1"], "r x 1, r x -", "r x -, r x 1"),
        (["w y 1", "r y 1, w y 2, w x 2"], "r x 2, r y 1", "r y 1, r x 2, r y 2"),
    ],
)
def test_an_observed_transaction_must_not_vanish(writers: list[str], wrong: str, right: str) -> None:
    for model in (MAV, "monotonic-view"):
        result = judged(model, *writers, wrong)
        assert found(result) == {("OTV", "")}
        assert MAV in result.coverage["not"]
        assert judged(model, *writers, right).verdict == "valid"
    assert "--model read-committed" in result.anomalies[0].explanation
    assert judged("read-committed", *writers, wrong).verdict == "valid"


def has_atomic_view(txns: list[Txn]) -> bool:
    """Try every commit order: each read must return a version at least as new as what its transaction has seen."""
    writer = {(key, value): n for n, txn in enumerate(txns) for f, key, value in txn if f == "w"}

    def fits(place: dict[int, int], n: int) -> bool:
        seen: list[int] = []
        for key, value in ((key, value) for f, key, value in txns[n] if f == "r"):
            at = -1 if value is None else place[writer[key, value]]
            if at >= place[n] or any(place[w] > at and ["w", key, w + 1] in txns[w] for w in seen):
                return False
            seen += [] if value is None else [writer[key, value]]
        return True

    places = ({n: at for at, n in enumerate(order)} for order in permutations(range(len(txns))))
    return any(all(fits(place, n) for n in range(len(txns))) for place in places)


@pytest.mark.nightly
def test_monotonic_atomic_view_agrees_with_its_definition(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(vanishing, "CHUNK", 2)
    verdicts = []
    for seed in range(1500):
        draw = Draw(seed)
        writers = [[["w", key, n + 1] for key in "xyz" if key == "x" or draw.chance(60)] for n in range(3)]
        values = {key: [None, *(v for txn in writers for _, k, v in txn if k == key)] for key in "xyz"}
        keys = [[draw.one(*"xyz") for _ in range(3)] for _ in range(2)]
        txns = [*writers, *([["r", key, draw.one(*values[key])] for key in some] for some in keys)]
        verdicts.append(has_atomic_view(txns))
        assert check(concurrent(*txns), "rw-register", MAV).verdict == (
            "valid" if verdicts[-1] else "invalid"
        ), txns
    assert 100 < sum(verdicts) < 1400


@pytest.mark.parametrize(("asked", "held"), APPROXIMATED.items())
def test_a_pass_names_the_level_that_held(asked: str, held: str) -> None:
    result = judged(asked, "a x 1", "r x [1]")
    assert result.verdict == "valid"
    assert result.coverage["model_checked"] == held
    assert result.guarantee.startswith(judged(held, "a x 1", "r x [1]").guarantee)
    assert asked in result.guarantee
    assert FORBIDDEN[held] <= FORBIDDEN[asked]


@pytest.mark.parametrize(
    "txns",
    [
        ("w x 1", "w x 2", "r x 2, r y -, r x 1"),
        ("w x 1", "r x 1, r x -"),
        ("w x 1", "r x -, r x 1"),
        ("w x 1", "w x 1", "w x 2", "r x 1, r x 2"),
        ("a x 1", "r x [], r x [1]"),
    ],
)
def test_two_results_for_one_key_are_a_non_repeatable_read(txns: tuple[str, ...]) -> None:
    assert found(judged("repeatable-read", *txns)) == {("G-single", "non-repeatable-read")}
    assert judged("read-committed", *txns).verdict != "invalid"


def test_only_mutually_missed_writes_are_called_write_skew() -> None:
    assert found(judged("serializable", "r x -, w y 1", "r y -, w x 1")) == {("G2-item", "")}
    fork = judged("repeatable-read", "w x 1", "w y 1", "r x 1, r y -", "r y 1, r x -")
    assert all("write skew" not in one.explanation for one in fork.anomalies)
    assert found(fork) <= {("G-nonadjacent", ""), ("G2-item", "no-serial-order")}
    assert fork.verdict == "invalid"


@pytest.mark.parametrize(
    ("txns", "anomaly"),
    [
        (("r x -, w x 1", "r x -, w x 1"), "lost-update"),
        (("w x 5", "r x 5, w x 6", "r x 6, w x 5", "r x 5, w x 6", "r x 5, w x 6"), "lost-update"),
        (("r x [], a x 1", "r x [], a x 1"), "lost-update"),
        (("w x 9", "w x 9", "w x 1, w y 1", "r y 1, r x -"), "G-single"),
    ],
)
def test_a_repeated_value_hides_no_anomaly_that_does_not_depend_on_it(txns: Any, anomaly: str) -> None:
    assert {name for name, _ in found(judged("snapshot-isolation", *txns))} == {anomaly}


def test_a_value_that_is_written_again_is_no_lost_update() -> None:
    txns = ("w x 5", "r x 5, w x 6", "r x 6, w x 5", "r x 5, w x 6", "r x 6")
    assert judged("strict-serializable", *txns, order=serial).verdict == "unknown"


@pytest.mark.nightly
def test_serial_histories_with_repeated_values_are_never_invalid() -> None:
    for seed in range(600):
        draw = Draw(seed)
        state: dict[str, Any] = dict.fromkeys("xy", 0)
        txns: list[Txn] = [[] for _ in range(8)]
        for txn in txns:
            for key in [draw.one(*"xy") for _ in range(1 + draw.below(4))]:
                f = draw.one("r", "w")
                state[key] = draw.below(6) if f == "w" else state[key]
                txn.append([f, key, state[key]])
        for model in (MAV, "repeatable-read", "snapshot-isolation", "strict-serializable"):
            assert check(serial(*txns), "rw-register", model, initial=0).verdict != "invalid", (model, txns)
        assert check(serial(*txns), "rw-register", prefilled=True).verdict != "invalid", txns


@pytest.mark.parametrize(
    "txns",
    [("r a 7, w a 8", "r b 3", "r a 8, r c -"), ("r a [7 8], a a 1", "r a [7 8 1], r b []")],
)
def test_keys_that_may_have_been_prefilled_raise_a_question(txns: tuple[str, ...]) -> None:
    result = judged("strict-serializable", *txns, order=serial)
    assert result.verdict == "unknown"
    assert "prefilled=true" in result.why
    assert judged("strict-serializable", *txns, order=serial, prefilled=True).verdict == "valid"


@pytest.mark.parametrize(
    ("txns", "anomaly"),
    [
        (("r a -", "r a 7"), "garbage-read"),
        (("r a 7", "r a 9"), "garbage-read"),
        (("r a 7, w a 8", "r a 7, w a 9"), "lost-update"),
        (("r a [7]", "r a []"), "garbage-read"),
        (("r a [7], a a 1", "r a [7], a a 2"), "lost-update"),
    ],
)
def test_what_no_initial_value_explains_stays_invalid(txns: tuple[str, ...], anomaly: str) -> None:
    assert (anomaly, "") in found(judged("serializable", *txns, order=serial))


def test_each_key_can_have_its_own_initial_value() -> None:
    txns = ("r a 7, r b 3, w a 8", "r a 8")
    assert judged("serializable", *txns, initial={"a": 7, "b": 3}).verdict == "valid"
    assert found(judged("serializable", *txns, initial={"a": 3, "b": 7})) == {("garbage-read", "")}
    with pytest.raises(ValueError, match="initial value"):
        judged("serializable", *txns, initial={"a": [7]})
    with pytest.raises(ValueError, match="exclude"):
        judged("serializable", *txns, initial=7, prefilled=True)
