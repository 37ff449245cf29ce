"""``splitbrain check``: data from before a history, and the reads at its end."""

from __future__ import annotations

import gzip
import json
from pathlib import Path

import pytest

from tests.text import mentions

VALID, INVALID, UNKNOWN = 0, 1, 2
FINAL = {"final?": True}


def records(operations, *, indexed=True):
    """Each operation is (function, argument, result), perhaps with more fields, and has a client of its own."""
    found = [
        {"process": client, "type": kind, "f": f, "value": value, **dict(*more)}
        for client, (f, argument, result, *more) in enumerate(operations)
        for kind, value in (("invoke", argument), ("ok", result))
    ]
    return [{"index": n, "time": n, **op} for n, op in enumerate(found)] if indexed else found


@pytest.fixture
def check(call):
    def checked(operations, flags="", *, indexed=True):
        Path("h.jsonl").write_text(
            "".join(f"{json.dumps(op)}\n" for op in records(operations, indexed=indexed))
        )
        return call("check", "h.jsonl", *flags.split())

    return checked


def add(value, *more):
    return "add", value, value, *more


def read(value, *more):
    return "read", None, value, *more


@pytest.mark.parametrize("indexed", [True, False])
@pytest.mark.parametrize("flags", ["--workload set", "--workload set-full"])
def test_every_final_read_must_be_complete(check, flags, indexed):
    for lacking in (0, 1, 2, None):
        last = [read([5] if n == lacking else [5, 6], FINAL) for n in range(3)]
        called = check([add(5), add(6), read([]), *last], flags, indexed=indexed)
        assert called.code == (VALID if lacking is None else INVALID), called


def test_final_reads_are_found_in_a_compressed_file(call):
    ops = records([add(5), read([], FINAL), read([5], FINAL)])
    lines = [" ".join(f":{name} {json.dumps(value)}" for name, value in op.items()) for op in ops]
    text = (
        "".join(f"{{{line}}}\n" for line in lines).replace(' "', " :").replace('"', "").replace("null", "nil")
    )
    Path("h.edn.gz").write_bytes(gzip.compress(text.encode()))
    assert call("check", "h.edn.gz").code == INVALID


@pytest.mark.parametrize("flags", ["--workload set", "--workload set-full"])
def test_elements_after_the_last_read_are_counted_as_not_checked(check, flags):
    operations = [add(5), read([5]), add(6), add(7), add(8)]
    assert mentions(check(operations, flags).out, "Not checked", "3 times")
    assert "Not checked" not in check([*operations, read([5, 6, 7, 8])], flags).out


COUNTERS = ["--workload counter", "--model counter", "--workload pn-counter --option quiet=true"]


@pytest.mark.parametrize("flags", [*COUNTERS, "--model counter --engine table"])
def test_a_counter_is_absent_only_before_its_first_addition(check, flags):
    assert check([read(None), add(2), read(2)], flags).code == VALID
    assert check([add(2), read(2), read(None)], flags).code == INVALID


def test_a_counter_that_is_back_at_zero_still_exists(check):
    assert check([add(2), read(2), add(-2), read(None)]).code == INVALID


@pytest.mark.parametrize("flags", COUNTERS)
def test_a_counter_may_start_elsewhere(check, flags):
    operations = [add(2), read(52), add(2), read(54)]
    called = check(operations, flags)
    assert (called.code, "initial=50" in called.out) == (UNKNOWN, True), called
    assert check(operations, f"{flags} --option initial=50").code == VALID
    assert check([*operations, add(2), read(54)], flags).code == INVALID
    assert check([add(2), read(4)], flags).code == INVALID
    assert "integer" in check(operations, f"{flags} --option initial=many").err


def test_each_counter_may_have_its_own_start(check):
    a, b = {"key": "a"}, {"key": "b"}
    called = check([read(9, a), add(-1, a), add(1, b), read(8, a), read(71, b)])
    assert (called.code, '{"a": 9, "b": 70}' in called.out) == (UNKNOWN, True), called


def poll(*messages):
    return "poll", [["poll"]], [["poll", {"k": list(messages)}]]


QUEUED = [("enqueue", 1, 1), ("dequeue", None, 90), ("dequeue", None, 1)]
LOGGED = [("send", [["send", "k", 1]], [["send", "k", [1, 1]]]), poll([0, 90], [1, 1])]


@pytest.mark.parametrize(
    ("workload", "operations", "wrong"),
    [
        ("set", [add(1), read([90, 1])], read([1])),
        ("set", [add(1), read([90, 1])], read([90, 91, 1])),
        ("set-full", [add(1), read([90, 1])], read([1])),
        ("set-full", [add(1), read([90, 1])], read([90, 91, 1])),
        ("total-queue", QUEUED, ("dequeue", None, 90)),
        ("kafka", LOGGED, poll([2, 91])),
    ],
)
def test_a_collection_may_start_with_data(check, workload, operations, wrong):
    called = check(operations, f"--workload {workload}")
    assert (called.code, "prefilled=true" in called.out) == (UNKNOWN, True), called
    flags = f"--workload {workload} --option prefilled=true"
    assert check(operations, flags).code == VALID
    assert check([*operations, wrong], flags).code == INVALID


def test_a_value_that_appears_late_in_a_queue_is_invalid(check):
    assert check([QUEUED[0], QUEUED[2], QUEUED[1]]).code == INVALID


def test_a_first_read_of_a_bank_can_be_the_wrong_one(check):
    moved = {"from": "a", "to": "b", "amount": 1}
    transfer, odd, usual = ("transfer", moved, moved), read({"a": 4, "b": 5}), [read({"a": 4, "b": 6})] * 3
    assert mentions(check([transfer, odd, *usual]).out, "1 wrong-total", "9 instead of 10")
    assert mentions(check([odd, transfer, *usual]).out, "3 wrong-total", "10 instead of 9")


def test_linearizable_asks_for_a_data_type(check):
    assert mentions(check([read(None)], "--model linearizable").err, "cas-register", "strict-serializable")
