"""``splitbrain check``: what a history tells by itself, names that other tools use, and models that are ruled out."""

from __future__ import annotations

import json
import shlex
from pathlib import Path

import pytest

from checkers import history
from tests.checkers.histories import History
from tests.command_line import Call, refused


def written(h: History) -> str:
    history.write(Path("h.jsonl"), h.ops)
    return "h.jsonl"


def lists() -> History:
    """Return a history whose second transaction misses what the first had appended before it began."""
    h = History()
    h.done(0, "txn", [["append", "x", 1]])
    h.done(1, "txn", [["r", "x", None]], [["r", "x", []]])
    h.done(1, "txn", [["r", "x", None]], [["r", "x", [1]]])
    return h


def registers() -> History:
    h = History()
    h.done(0, "txn", [["w", "x", 1]])
    h.done(1, "txn", [["r", "x", None]], [["r", "x", 1]])
    return h


def balances() -> History:
    h = History()
    h.done(0, "read", result={"a": 7, "b": 3})
    h.done(0, "read", result={"a": 5, "b": 3})
    return h


def amounts() -> History:
    h = History()
    h.done(0, "add", 2)
    h.done(0, "read", result=3)
    return h


def together() -> History:
    h = History()
    h.done(0, "txn", [["write", "x", 1], ["write", "y", 2]])
    h.done(1, "txn", [["read", "x", None]], [["read", "x", 2]])
    return h


def jobs() -> History:
    h = History()
    h.done(0, "enqueue", 1)
    h.done(0, "dequeue", result=2)
    return h


def comments() -> History:
    """Return a history that shows the later of two comments without the earlier one."""
    h = History()
    h.done(0, "write", 1)
    h.done(0, "write", 2)
    h.done(1, "read", result=[2])
    return h


def apart() -> History:
    """Return a history with two readers, of which each saw one of two writes."""
    h = History()
    h.done(0, "write", [["w", 1, 1]])
    h.done(0, "write", [["w", 2, 1]])
    h.done(1, "read", [["r", 1, None], ["r", 2, None]], [["r", 1, 1], ["r", 2, None]])
    h.done(2, "read", [["r", 1, None], ["r", 2, None]], [["r", 1, None], ["r", 2, 1]])
    return h


def written_again() -> History:
    """Return a history whose last read misses a write that had ended, of a key that is written again."""
    h = History()
    h.done(0, "write", [["w", 1, 1], ["w", 2, 1]])
    h.done(0, "write", [["w", 1, 2]])
    h.done(1, "read", [["r", 1, None], ["r", 2, None]], [["r", 1, 1], ["r", 2, 1]])
    return h


def pairs() -> History:
    """Return the history of a register of lists, with a stale read at its end."""
    h = History()
    h.done(0, "write", [["alice", 5]])
    h.done(0, "write", [["bob", 5]])
    h.done(1, "read", result=[["alice", 5]])
    return h


def election() -> History:
    """Return a history in which both clients were first."""
    h = History()
    h.done(0, "cas", [None, 1])
    h.done(1, "cas", [None, 2])
    return h


def versions() -> History:
    """Return a history in the form of jepsen.etcd, with a read of an old version."""
    h = History()
    h.done(0, "write", ["x", [None, 3]], ["x", [1, 3]])
    h.done(0, "cas", ["x", [None, [3, 4]]], ["x", [2, [3, 4]]])
    h.done(1, "read", ["x", [None, None]], ["x", [1, 3]])
    return h


@pytest.mark.parametrize(
    ("made", "name", "code", "checker"),
    [
        (lists, "list-append", 1, "list-append"),
        (lists, "append", 1, "list-append"),
        (registers, "rw-register", 0, "rw-register"),
        (registers, "wr", 0, "rw-register"),
        (balances, "bank", 1, "bank"),
        (amounts, "pn-counter", 1, "pn-counter"),
        (comments, "comments", 1, "causal-reverse"),
        (together, "multi-register", 1, "linearizability"),
        (jobs, "fifo-queue", 1, "linearizability"),
        (lists, "PL-SS", 1, "list-append"),
        (registers, "snapshot-isolation", 0, "rw-register"),
    ],
)
def test_models_by_the_names_of_others(made, name, code, checker, call: Call) -> None:
    path = written(made())
    for flag in ("--model", "--workload"):
        called = call("check", path, flag, name)
        assert (called.code, f"checked by {checker};" in called.out) == (code, True), called


@pytest.mark.parametrize(
    ("made", "checker"),
    [
        (lists, "list-append"),
        (registers, "rw-register"),
        (balances, "bank"),
        (amounts, "counter"),
        (comments, "causal-reverse"),
        (together, "linearizability"),
        (jobs, "total-queue"),
        (apart, "long-fork"),
        (written_again, "linearizability"),
        (versions, "linearizability"),
        (pairs, "linearizability"),
        (election, "linearizability"),
    ],
)
def test_a_history_tells_what_it_is_of(made, checker, call: Call) -> None:
    called = call("check", written(made()))
    assert called.code == (0 if made is registers else 1), called
    assert f"checked by {checker};" in called.out


def test_a_versioned_register_is_one_key_by_key(call: Call) -> None:
    h = versions()
    h.ops[-1].value = ["x", [2, 4]]
    h.done(0, "write", ["y", [None, 3]], ["y", [1, 3]])
    assert call("export", written(h), "--format", "edn", "-o", "h.edn").code == 0
    assert call("check", "h.edn").code == 0


def test_what_has_functions_of_its_own_is_not_guessed(call: Call) -> None:
    """Only functions that clients invoke count, not those of other records."""
    h = balances()
    h.op(0, "info", "set-up")
    assert "checked by bank;" in call("check", written(h)).out
    h.done(0, "inc", "a", {"a": 8})
    refused(call("check", written(h)), "inc, read", "--workload")


@pytest.mark.parametrize(
    ("put", "take", "checker"),
    [
        ("set", "get", "linearizability"),
        ("push", "pop", "total-queue"),
        ("lock", "unlock", "linearizability"),
    ],
)
def test_what_is_proposed_for_other_names_can_be_pasted(
    put: str, take: str, checker: str, call: Call
) -> None:
    h = History()
    h.done(0, put, None if put == "lock" else 3)
    h.done(0, take, None, None if put == "lock" else 4)
    proposed = call("check", written(h)).err.partition("map them to known functions: ")[2]
    called = call("check", written(h), *shlex.split(proposed))
    assert f"checked by {checker};" in called.out, (proposed, called)


@pytest.mark.parametrize(
    ("mark", "last", "code"), [("", 2, 2), (", :final? true", 2, 1), (", :final? true", 3, 0)]
)
def test_reads_that_maelstrom_marks_must_show_every_addition(mark, last, code, call: Call) -> None:
    """Other reads, like that of process 1, may come before the system is at rest."""
    ops = [":invoke, :f :add, :value 3", ":ok, :f :add, :value 3"]
    ops += [":invoke, :f :read, :process 1", ":ok, :f :read, :process 1, :value 0"]
    ops += [f":invoke, :f :read, :value nil{mark}", f":ok, :f :read, :value {last}{mark}"]
    lines = [f"{{:type {op}}}" for op in ops]
    Path("h.edn").write_text("\n".join(lines))
    called = call("check", "h.edn", *(() if mark else ("--workload", "pn-counter")))
    assert (called.code, "checked by pn-counter;" in called.out) == (code, True), called


def test_an_empty_history_of_a_counter_is_unknown(call: Call) -> None:
    Path("h.jsonl").touch()
    assert call("check", "h.jsonl", "--workload", "pn-counter").code == 2


def test_what_a_name_asks_for_may_hang_on_the_flag(call: Call) -> None:
    """Some names belong both to a model and to a checker or a workload."""
    path = written(amounts())
    assert "checked by counter;" in call("check", path, "--workload", "counter").out
    assert "checked by linearizability;" in call("check", path, "--model", "counter").out


def test_a_name_without_a_checker_says_what_to_ask_for(call: Call) -> None:
    path = written(registers())
    refused(
        call("check", path, "--model", "sequential"), "--workload sessions", "strong-session-serializable"
    )
    refused(call("check", path, "--model", "list-appendix"), "list-appendix", "list-append")
    refused(call("check", path, "--model", "stats"), "stats")


@pytest.mark.parametrize(("absent", "written_first", "code"), [("", None, 0), ("", "", 2), (None, None, 0)])
def test_a_store_may_answer_the_empty_text_for_an_absent_key(absent, written_first, code, call: Call) -> None:
    """Porcupine's stores do. It is different if the empty text was written, or nothing is answered."""
    h = History()
    h.done(0, "get", key="x", result=absent)
    if written_first is not None:
        h.done(0, "put", written_first, key="y")
    h.done(0, "append", "a", key="x")
    h.done(0, "get", key="x", result="a")
    assert call("check", written(h), "--model", "kv").code == code


def test_json_has_the_models_that_are_ruled_out(call: Call) -> None:
    found = json.loads(call("check", written(lists()), "--json").out)
    assert found["not"] == ["strong-snapshot-isolation"]
    assert "strict-serializable" in found["also_not"]
    assert "serializable" not in found["not"] + found["also_not"]
    assert "not" not in json.loads(call("check", written(amounts()), "--json").out)


def test_a_store_that_answers_nothing_for_an_absent_key(call: Call) -> None:
    h = History()
    h.done(0, "get", key="x")
    h.done(0, "put", "a", key="x")
    h.done(0, "get", key="x", result="a")
    assert call("check", written(h)).code == 0


def test_a_file_with_a_checker_alone_judges_a_history(call: Call) -> None:
    Path("values.py").write_text("def check(operations):\n    yield 'seen', operations[:1], 'it was there'\n")
    found = call("check", written(amounts()), "--workload", "values.py")
    assert found.code == 1
    assert "checked by values.py;" in found.out
    refused(call("test", "--workload", "values.py"), "--checker values.py")
