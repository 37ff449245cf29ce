"""What clients did is told in the checkers' words, or refused: never passed over."""

from __future__ import annotations

from typing import Any

import pytest

import checkers
from checkers.synonyms import meant
from tests.checkers.histories import History

Step = tuple[Any, ...]
"""(function, value asked for, value answered), of one process after the other"""


def told(*steps: Step) -> History:
    h = History()
    for f, asked, answered in steps:
        h.invoke(0, f, asked)
        h.ok(0, f, answered)
    return h


def verdict(h: History, checker: str, **options: Any) -> str:
    return checkers.check(h.ops, checker, **options).verdict


TAKEN = [
    ("linearizability", [("acquire", None, None), ("release", None, None)], {"model": "mutex"}),
    ("lock", [("acquire", None, 5), ("write", {"token": 5}, None), ("release", None, None)], {}),
    ("set", [("add", None, 3), ("read", None, [3])], {}),
    ("linearizability", [("write", None, 3), ("read", None, 3)], {}),
    ("linearizability", [("write", "a", "OK"), ("write", "b", "OK"), ("read", None, "b")], {}),
    ("linearizability", [("write", 1, 1), ("cas", [2, 3], False), ("read", None, 1)], {}),
    ("linearizability", [("inc", None, 1), ("inc", None, 2), ("read", None, 2)], {"model": "counter"}),
    ("counter", [("increment", None, 1), ("increment", None, 2), ("read", None, 2)], {}),
    ("total-queue", [("enqueue", 1, True), ("enqueue", 2, False), ("drain", None, [1])], {}),
    ("set-full", [("add", 1, 1), ("add", 2, 2), ("remove", None, 1), ("read", None, [2])], {}),
    ("linearizability", [("add", 1, 1), ("remove", None, 1), ("read", None, [])], {"model": "set"}),
    (
        "linearizability",
        [("add", 1, 1), ("remove", None, 1), ("remove", None, None), ("read", None, [])],
        {"model": "set"},
    ),
    (
        "list-append",
        [("edit", [["append", 1, 1]], [["append", 1, 1]]), ("view", [["r", 1, None]], [["r", 1, [1]]])],
        {},
    ),
    ("linearizability", [("read", 1, 1), ("write", 2, 2), ("read", 2, 2)], {"initial": 1}),
    ("monotonic", [("stamp", None, 1), ("stamp", None, 2)], {"fs": ["stamp"]}),
    ("lock", [("acquire", "a", None), ("release", "a", None)], {}),
    ("lock", [("acquire", "a", None), ("release", "a", None), ("acquire", "b", None)], {"keys": False}),
]


@pytest.mark.parametrize(
    ("checker", "steps", "options"), TAKEN, ids=lambda v: v if isinstance(v, str) else ""
)
def test_what_is_taken_as_it_is_meant(checker: str, steps: list[Step], options: dict[str, Any]) -> None:
    assert verdict(told(*steps), checker, **options) == "valid"


def test_every_checker_of_registers_knows_an_initial_value() -> None:
    reads = told(("read", None, 0), ("write", 5, None), ("read", None, 5), ("read", None, 0))
    for checker in ("linearizability", "sessions", "causal"):
        assert verdict(reads, checker, initial=0) == "invalid", checker
        del reads.ops[-2:]
        assert verdict(reads, checker, initial=0) == "valid", checker
        reads.invoke(0, "read")
        reads.ok(0, "read", 0)
    assert (
        verdict(told(("read", None, 7), ("write", 1, 1), ("read", None, 1)), "causal-register", initial=7)
        == "valid"
    )
    keys = [["r", 1, None], ["r", 2, None]]
    forks = told(
        ("write", [["w", 1, 1]], None),
        ("write", [["w", 2, 1]], None),
        ("read", keys, [["r", 1, 1], ["r", 2, 0]]),
        ("read", keys, [["r", 1, 0], ["r", 2, 1]]),
    )
    assert [a.type for a in checkers.check(forks.ops, "long-fork", initial=0).anomalies] == ["long-fork"]
    with pytest.raises(ValueError, match=r"op 0: long-fork .*initial value, 1"):
        verdict(forks, "long-fork", initial=1)


REFUSED = [
    ("lock", [("try_acquire", None, None), ("release", None, None)], ["op 0", "try_acquire", '"acquire"']),
    ("bank", [("read", None, {"a": 1}), ("deposit", 1, None), ("read", None, {"a": 2})], ["op 2", "deposit"]),
    ("list-append", [("txn", [["append", 1, 1]], [["append", 1, 1]]), ("read", 1, [1])], ["op 2", "'read'"]),
    ("linearizability", [("write", 1, 1), ("write", 2, 3), ("read", None, 2)], ["op 3", "3", "op 2", "2"]),
    ("linearizability", [("write", 1, 1), ("cas", [1, 2], [1, 3])], ["op 3", "[1, 3]", "[1, 2]"]),
    (
        "linearizability",
        [("write", 1, 1), ("push", 1, 1)],
        ["push", "supported: read, write, cas", "`names` option"],
    ),
    ("list-append", [("txn", [["r", 1, None], ["append", 1, 1]], [["r", 1, []]])], ["op 1", "op 0"]),
    (
        "list-append",
        [("txn", [["r", 1, None]], [["append", 1, 1]])],
        ["op 1: this transaction does not match its invocation"],
    ),
    (
        "rw-register",
        [("txn", [["w", 1, 1]], [["w", 2, 1]])],
        ["op 1: this transaction does not match its invocation"],
    ),
    (
        "rw-register",
        [("txn", [["w", [1], 1]], [["w", [1], 2]])],
        ["op 1: this transaction does not match its invocation"],
    ),
    ("causal", [("txn", [["w", 1, 1]], [["r", 1, None]])], ["op 1: this txn does not match its invocation"]),
    (
        "kafka",
        [("send", [["send", 1, 1]], [["send", 2, [0, 1]]])],
        ["op 1: this send does not match its invocation"],
    ),
    (
        "lock",
        [("acquire", "a", 1), ("acquire", "b", 2)],
        ["op 0: `acquire` has arguments (a, b)", "keys=true"],
    ),
    (
        "linearizability",
        [("write", ["x", 1], None), ("read", "x", 1), ("read", "y", None)],
        ["op 2: `read` has"],
    ),
    (
        "monotonic",
        [("stamp", None, 1), ("stamp", None, 2)],
        ["op 0: monotonic does not support the function 'stamp'"],
    ),
    ("linearizability", [("write", None, None), ("read", None, None)], ["op 0: no write has a value"]),
    ("lock", [("relock", None, None)], ['{"relock": "NAME"}']),
    (
        "list-append",
        [("txn", [["append", 1, 1]], [["append", 1, 1]]), ("txn", [["r", "1", None]], [["r", "1", []]])],
        ['op 2: the key "1" is a string, but op 0 uses the number 1'],
    ),
]


@pytest.mark.parametrize(
    ("checker", "steps", "words"), REFUSED, ids=lambda v: v if isinstance(v, str) else ""
)
def test_what_would_be_passed_over_is_refused(checker: str, steps: list[Step], words: list[str]) -> None:
    with pytest.raises(ValueError, match=r"^[^\n]*$") as refused:
        verdict(told(*steps), checker)
    for word in words:
        assert word in str(refused.value)


def test_a_key_is_a_number_or_a_text() -> None:
    h = History()
    h.done(0, "write", 5, key=7)
    h.done(1, "read", None, None, key="7")
    with pytest.raises(ValueError, match=r'op 2: .*"7".*op 0.*number 7'):
        verdict(h, "linearizability")


def test_an_answer_to_another_function_is_refused_by_every_checker() -> None:
    h = told(("enqueue", 1, 1))
    h.invoke(0, "dequeue")
    h.ok(0, "enqueue", 1)
    with pytest.raises(ValueError, match=r"op 3: .*completes enqueue.*invoked dequeue"):
        verdict(h, "total-queue")


def test_a_value_that_nobody_ever_named() -> None:
    h = told(("write", None, 3))
    h.invoke(1, "write")
    with pytest.raises(ValueError, match=r"op 2: .*not recorded"):
        verdict(h, "linearizability")


def test_transactions_that_only_the_answer_names() -> None:
    h = told(("txn", None, [["append", "x", 1]]))
    for value in (None, [["append", "x", 9]]):
        h.invoke(1, "txn")
        h.op(1, "fail", "txn", value)
    assert verdict(h, "list-append") == "unknown"
    h.done(0, "txn", result=[["r", "x", [1]]])
    assert verdict(h, "list-append") == "valid"
    h.done(0, "txn", result=[["r", "x", [1, 9]]])
    assert [a.type for a in checkers.check(h.ops, "list-append").anomalies] == ["G1a"]
    h.invoke(1, "txn")
    with pytest.raises(ValueError, match=r"op 10: .*txn.*list"):
        verdict(h, "list-append")


def test_names() -> None:
    h = told(("try_acquire", None, True), ("ping", None, None), ("free", None, None))
    h.invoke(1, "try_acquire")
    h.ok(1, "try_acquire", True)
    names = {"try_acquire": "acquire", "free": "release", "ping": None}
    assert verdict(h, "lock", names=names) == "valid"
    assert verdict(h, "lock", names={**names, "free": None}) == "invalid"
    with pytest.raises(
        ValueError,
        match=r"names: .*'fre'.*free, ping, try_acquire",
    ):
        verdict(h, "lock", names={"fre": "release"})
    with pytest.raises(ValueError, match="names: expected a map"):
        verdict(h, "lock", names=["acquire"])


def test_no_proposal_turns_a_stack_into_a_queue() -> None:
    assert [meant(f, {"enqueue", "dequeue"}) for f in ("push", "Pop", "offer")] == [None, None, "enqueue"]
    assert meant("Pop", {"pop"}) == "pop"
