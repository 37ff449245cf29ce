"""What ``splitbrain check`` shows of an anomaly, and what it says about other commands, holds."""

from __future__ import annotations

import re
import shlex
from pathlib import Path
from typing import Any

import pytest

from tests.command_line import Call, Called, refused
from tests.harness.cli.records import INVALID, VALID, Records, lines
from tests.text import mentions

FINAL = {"final?": True}


def done(process: int, f: str, value: Any, result: Any = None, **fields: Any) -> Records:
    return [
        {"process": process, "type": kind, "f": f, "value": shown, **fields}
        for kind, shown in (("invoke", value), ("ok", value if result is None else result))
    ]


def txn(process: int, *steps: list[Any]) -> Records:
    return done(process, "txn", [[f, key, None if f == "r" else v] for f, key, v in steps], list(steps))


def checked(call: Call, operations: list[Records], *flags: str) -> Called:
    Path("h.jsonl").write_text(lines([record for operation in operations for record in operation]))
    return call("check", "h.jsonl", *flags)


def events(called: Called) -> str:
    return "\n".join(re.findall(r"^  \d\. .*", called.out, re.MULTILINE)).lower()


@pytest.mark.parametrize(("returned", "words"), [({"a": 1}, "offset 1 for"), ({}, "no offset")])
def test_a_lost_commit_is_shown_with_the_commit(call: Call, returned: Any, words: str) -> None:
    operations = [
        done(0, "commit", {"a": 1}),
        done(7, "commit", {"a": 6}),
        done(1, "committed", ["a"], returned),
    ]
    called = checked(call, operations, "--workload", "kafka")
    assert mentions(events(called), "client 7's commit", "offset 6", words)
    assert re.search("Guarantee: .*commit", called.out)


RELAYED = [txn(n, ["r", n - 1, 1], ["w", n, 1]) for n in range(1, 6)]
LISTS = [txn(n, ["r", n - 1, [1]], ["append", n, 1]) for n in range(1, 6)]


@pytest.mark.parametrize(
    ("operations", "flags", "read"),
    [
        (
            [txn(0, ["w", "x", 71]), txn(0, ["w", "x", 72]), txn(9, ["r", "x", 72]), txn(9, ["r", "x", 71])],
            ["--workload", "causal"],
            "x as 71",
        ),
        (
            [txn(0, ["append", "x", 1]), txn(0, ["append", "x", 2]), txn(9, ["r", "x", [2, 1]])],
            ["--workload", "causal"],
            "x as [2, 1]",
        ),
        (
            [txn(0, ["append", "x", 1]), txn(0, ["append", "x", 2]), txn(9, ["r", "x", [2, 1]])],
            ["--model", "strong-session-serializable"],
            "x as [2, 1]",
        ),
        ([txn(0, ["w", 0, 1]), *RELAYED, txn(5, ["r", 0, None])], ["--workload", "causal"], "0 empty"),
        (
            [txn(0, ["append", 0, 1]), *LISTS, txn(5, ["r", 0, []])],
            ["--workload", "causal", "--option", "level=cc"],
            "0 empty",
        ),
    ],
)
def test_the_events_have_the_read_that_reveals_a_cycle(
    call: Call, operations: list[Records], flags: list[str], read: str
) -> None:
    called = checked(call, operations, *flags)
    assert called.code == INVALID
    assert read in events(called)


def test_a_hint_repeats_the_options_that_the_check_assumed(call: Call) -> None:
    operations = [txn(0, ["w", "x", 1]), txn(1, ["r", "x", 2])]
    [flags] = re.findall(r"with (--.*) the history is valid", checked(call, operations).out)
    assert checked(call, operations, *shlex.split(flags)).code == VALID


@pytest.mark.parametrize("has_nodes", [False, True])
@pytest.mark.parametrize("checker", ["convergence", "crdt"])
@pytest.mark.parametrize(("last", "code"), [([1], VALID), ([], INVALID)])
def test_marked_reads_are_final(
    call: Call, checker: str, last: list[int], code: int, has_nodes: bool
) -> None:
    at = [{"node": f"n{n}"} if has_nodes else {} for n in range(2)]
    early = [done(0, "add", 1, **at[0]), done(1, "read", None, [], **at[1])]
    final = [done(0, "read", None, [1], **at[0], **FINAL), done(1, "read", None, last, **at[1], **FINAL)]
    assert checked(call, [*early, *final], "--checker", checker).code == code


@pytest.mark.parametrize(("mark", "code"), [({}, VALID), (FINAL, INVALID)])
def test_a_marked_read_must_have_every_write(call: Call, mark: dict[str, bool], code: int) -> None:
    def read(x: int | None, y: int | None, **fields: Any) -> Records:
        return done(1, "txn", [["r", 0, None], ["r", 1, None]], [["r", 0, x], ["r", 1, y]], **fields)

    operations = [txn(0, ["w", 0, 1]), read(1, None), txn(0, ["w", 1, 1]), read(1, 1), read(1, None, **mark)]
    assert checked(call, operations, "--checker", "long-fork").code == code


@pytest.mark.parametrize(("mark", "code"), [({}, VALID), (FINAL, INVALID)])
def test_a_marked_read_must_have_every_transfer(call: Call, mark: dict[str, bool], code: int) -> None:
    transfer = done(0, "transfer", {"from": "a", "to": "b", "amount": 1})
    reads = [done(0, "read", None, {"a": 4, "b": 6}), done(1, "read", None, {"a": 5, "b": 5}, **mark)]
    assert checked(call, [transfer, *reads], "--checker", "bank", "--option", "balance=5").code == code


@pytest.mark.parametrize(
    ("start", "end", "words"),
    [
        ("1,000.5", "1,001.5", ["`start`", "separators"]),
        ("1.000,5", "1.001,5", ["`start`", "separators"]),
        ("999.5", "1 000.5", ["`end`", "separators"]),
        ("03/01/2027 10:00", "03/01/2027 10:01", ["`start`", "ISO 8601"]),
    ],
)
def test_a_time_in_an_unknown_notation_is_called_that(
    call: Call, start: str, end: str, words: list[str]
) -> None:
    Path("h.csv").write_text(f'client,op,value,start,end\n0,write,1,"{start}","{end}"\n')
    called = call("check", "h.csv")
    refused(called, "h.csv:2", *words)
    assert "no op" not in called.err
