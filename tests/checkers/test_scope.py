"""A result states the guarantee in force, and each tolerated finding comes with options that make it a failure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import pytest

from checkers import check, scope
from checkers.collections.sets import SetFull
from checkers.result import Tolerated
from tests.checkers.histories import History
from tests.checkers.txn.concurrent_histories import concurrent, steps

Step = tuple[int, str, Any, Any]
"""process, function, argument and result; or the start of the final phase"""
FINAL: Step = (0, "final", None, None)

CASES: dict[str, tuple[str, dict[str, Any], list[Step]]] = {
    "stale set": ("set-full", {}, [(0, "add", 1, 1), (1, "read", None, []), FINAL, (1, "read", None, [1])]),
    "stale counter": (
        "pn-counter",
        {},
        [(0, "add", 2, 2), (1, "read", None, 0), FINAL, (1, "read", None, 2)],
    ),
    "redelivery": (
        "total-queue",
        {"at_least_once": True},
        [(0, "enqueue", 1, 1), (1, "dequeue", None, 1), (1, "dequeue", None, 1)],
    ),
    "expired lock": ("lock", {"leases": True}, [(0, "acquire", None, 1), (1, "acquire", None, 2)]),
    "overdraft": ("bank", {"negative_balances": True}, [(0, "read", None, {"a": -1, "b": 6})]),
    "older value": ("monotonic", {}, [(0, "read", None, 2), (0, "read", None, 3), (1, "read", None, 1)]),
    "polled again": (
        "kafka",
        {"allow": ["nonmonotonic-poll"]},
        [
            (0, "send", [["send", "k", "a"]], [["send", "k", [0, "a"]]]),
            *[(1, "poll", [["poll"]], [["poll", {"k": [[0, "a"]]}]])] * 2,
        ],
    ),
}


def recorded(rows: list[Step]) -> History:
    history = History()
    for process, f, value, result in rows:
        if f == "final":
            history.phase("final")
        else:
            history.done(process, f, value, result)
    return history


@pytest.mark.parametrize("case", CASES)
def test_the_named_options_make_a_tolerated_finding_a_failure(case: str) -> None:
    checker, options, rows = CASES[case]
    ops = recorded(rows).ops
    lenient = check(ops, checker, **options)
    (tolerated,) = lenient.tolerated
    strict = check(ops, checker, **{**options, **tolerated.options})
    assert (lenient.verdict, tolerated.count) == ("valid", 1)
    assert (strict.verdict, strict.tolerated) == ("invalid", [])
    assert checker == "bank" or lenient.guarantee != strict.guarantee


@pytest.mark.parametrize(
    ("model", "txns"),
    [
        ("read-committed", ("r x -, w x 1", "r x -, w x 2")),
        ("read-committed", ("w x 1", "r x -, r x 1")),
        ("snapshot-isolation", ("r x -, w y 1", "r y -, w x 1")),
        ("strong-snapshot-isolation", ("r x -, w y 1", "r y -, w x 1")),
    ],
)
def test_a_weak_level_names_the_one_that_forbids_what_it_saw(model: str, txns: tuple[str, ...]) -> None:
    ops = concurrent(*map(steps, txns))
    (tolerated,) = check(ops, "rw-register", model).tolerated
    assert check(ops, "rw-register", **tolerated.options).verdict == "invalid"


def test_fresh_reads_leave_nothing_to_tolerate() -> None:
    ops = recorded([(0, "add", 1, 1), (1, "read", None, [1]), FINAL, (1, "read", None, [1])]).ops
    assert check(ops, "set-full").tolerated == []


def test_the_declaration_fits_the_command() -> None:
    repeated = Tolerated("duplicated", 1, "", {"at_least_once": False})
    stale = Tolerated("stale", 1, "", {"model": "serializable"}, "consistency=serializable")
    assert scope.declaration(repeated) == "--option 'checker={at_least_once: false}'"
    assert scope.declaration(repeated, is_run=False) == "--option at_least_once=false"
    assert scope.setting(repeated) == "options: {checker: {at_least_once: false}}"
    assert scope.declaration(stale) == "--promise consistency=serializable"
    assert scope.declaration(stale, is_run=False) == "--model serializable"


def test_a_users_checker_states_its_own_guarantee() -> None:
    class Fixed(SetFull):
        guarantee = "Every seat is kept."

    class Varying(SetFull):
        @staticmethod
        def guarantee_for(options: Mapping[str, Any]) -> str:
            return f"{options['seats']} seats are kept."

    ops = recorded(CASES["stale set"][2]).ops
    assert check(ops, Fixed()).guarantee == "Every seat is kept."
    assert check(ops, Varying(), seats=3).guarantee == "3 seats are kept."
