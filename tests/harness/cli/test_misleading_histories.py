"""Small histories that invite a wrong verdict from ``splitbrain check``, each beside one that differs in a detail."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.command_line import Call
from tests.harness.cli.records import INVALID, UNKNOWN, USAGE, VALID, lines
from tests.harness.cli.steps import Step, events


def serial(*steps: Step) -> str:
    return lines(events(list(steps)))


def missed(write: str, absent: object) -> str:
    """Return an acknowledged write, and a later read by another process that does not see it."""
    wrote, other = [[write, "cart", 12]], [[write, "log", 3]]
    return serial(
        ("txn", None, wrote, wrote),
        ("txn", None, other, other),
        ("txn", None, [["r", "cart", None]], [["r", "cart", absent]]),
    )


def balances(*after: int) -> str:
    transfer = {"from": 2, "to": 1, "amount": 15}
    return serial(
        ("read", None, None, [50, 0, 25]),
        ("transfer", None, transfer, transfer),
        ("read", None, None, [*after]),
    )


def concurrent_reads(second: dict[str, int]) -> str:
    """Return two increments and two reads of both counters, which all overlap."""
    steps = [
        ("inc", "up", {"up": 8}),
        ("inc", "down", {"down": 4}),
        ("read", ["up", "down"], {"up": 7, "down": 4}),
        ("read", ["up", "down"], second),
    ]
    return lines(
        [
            {"process": process, "type": kind, "f": f, "value": asked if kind == "invoke" else result}
            for kind in ("invoke", "ok")
            for process, (f, asked, result) in enumerate(steps)
        ]
    )


def tickets(*numbers: int) -> str:
    return serial(*(("ticket", None, None, number) for number in numbers))


def result_apart(seen: str) -> str:
    """Return a write and a read whose result is not in ``value``."""
    *before, last = events([("write", "door", "open", "open"), ("read", "door", None, None)])
    del last["value"]
    return lines([*before, last | {"result": seen}])


def bare_first_read(seen: str) -> str:
    first, *rest = events(
        [("read", "door", None, None), ("write", "door", "open", "open"), ("read", "door", None, seen)]
    )
    del first["value"]
    return lines([{name: item for name, item in op.items() if name != "index"} for op in (first, *rest)])


def highlighted_log(seen: int) -> str:
    """Return a Jepsen log in which a search has colored the reads."""
    read = "\x1b[1;32m:read\x1b[0m"
    ops = [
        "3\t:invoke\t:write\t40",
        "3\t:ok\t:write\t40",
        f"4\t:invoke\t{read}\tnil",
        f"4\t:ok\t{read}\t{seen}",
    ]
    return "".join(f"INFO  jepsen.util - {op}\n" for op in ops)


BY_KEY = "--model serializable --option linearizable_keys=true"
COUNTERS = '--workload monotonic --option fs=["read","inc"]'
AS_READ = '--option names={"ticket":"read"}'

# name -> the file, the flags, the exit code and a word of the output
CASES: dict[str, tuple[str, str, int, str]] = {
    "an option that the checker has": (missed("w", None), BY_KEY, INVALID, "cart"),
    "an option that the checker lacks": (missed("append", []), BY_KEY, USAGE, "linearizable_keys"),
    "no such option": (missed("append", []), "--model serializable", VALID, ""),
    "a list of balances": (balances(50, 15, 10), "", VALID, "bank"),
    "a list of balances that gains money": (balances(50, 15, 25), "", INVALID, "wrong-total"),
    "reads of two counters in one order": (concurrent_reads({"up": 8, "down": 4}), COUNTERS, VALID, ""),
    "reads of two counters in no order": (concurrent_reads({"up": 8, "down": 3}), COUNTERS, INVALID, "-keys"),
    "an unknown function": (tickets(30, 31), "--workload monotonic", USAGE, "ticket"),
    "reads without any write": (tickets(30, 31), AS_READ, UNKNOWN, "--workload monotonic"),
    "numbers that grow": (tickets(30, 31), f"{AS_READ} --workload monotonic", VALID, ""),
    "numbers that shrink": (tickets(31, 30), f"{AS_READ} --workload monotonic", INVALID, "nonmonotonic"),
    "a result in another field": (result_apart("open"), "", VALID, '{"result": "value"}'),
    "a wrong result in another field": (result_apart("ajar"), "--option initial=0", INVALID, "ajar"),
    "no value in the first line": (bare_first_read("open"), "", VALID, "3 operations"),
    "no value in the first line, and a wrong read": (bare_first_read("ajar"), "", INVALID, "ajar"),
    "a colored log": (highlighted_log(40), "", VALID, "2 operations"),
    "a wrong read in a colored log": (highlighted_log(41), "", INVALID, "2 operations"),
}


@pytest.mark.parametrize("case", CASES)
def test_the_verdict(case: str, call: Call) -> None:
    text, flags, code, word = CASES[case]
    Path("h").write_text(text)
    called = call("check", "h", *flags.split())
    assert (called.code, word in called.out + called.err) == (code, True), called
