"""``splitbrain check`` gives no wrong verdict for files that were cut, edited or saved by a spreadsheet."""

from __future__ import annotations

import shlex
from pathlib import Path
from typing import Any

import pytest

from checkers.formats._fields import SAMPLE_MAX
from tests.command_line import Call
from tests.harness.cli.records import (
    INVALID,
    OPTIONS,
    UNKNOWN,
    USAGE,
    VALID,
    Records,
    events,
    history,
    lines,
    swap,
)

WHOLE = "client,op,key,start,end,value\n1,put,k,10,20,1\n2,put,k,30,40,2\n3,get,k,50,60,2\n"
ABSENT = WHOLE.replace("1,put", "4,get,k,1,2\n1,put")
"""a table that leaves out empty cells at the end of a row"""
EVENTS = """process,type,f,time,value
0,invoke,write,10,1
0,ok,write,20,1
1,invoke,write,30,2
1,ok,write,40,2
2,invoke,read,50,
2,ok,read,60,1
"""
"""a stale read"""


def table(records: Records) -> str:
    return "".join(",".join(map(str, row)) + "\n" for row in [records[0], *(r.values() for r in records)])


def keys(first: str, second: str) -> Records:
    """Return a history that is valid only if the two keys differ."""
    return history(1, key=[first, second, first])


def by_type(text: str, *, reverse: bool = False) -> str:
    header, *rows = text.splitlines(keepends=True)
    return header + "".join(sorted(rows, key=lambda row: row.split(",")[1], reverse=reverse))


def timed(*times: Any) -> Records:
    return history(1, start=list(times[::2]), end=list(times[1::2]))


def late(**last: Any) -> str:
    """Return more events than are sampled of a field. Only the last write has the values ``last``."""
    usual = {"success": True, "note": "fine"}
    records = [{**r, **{name: usual[name] for name in last}} for r in history(1)]
    return lines(events([*records[:1] * SAMPLE_MAX, records[1] | last, records[2]]))


# name -> the file, its exit code followed by that with each option that is printed, and a word of the output
CASES: dict[str, tuple[str, list[int], str]] = {
    "a truncated row": (WHOLE.removesuffix(",2\n"), [USAGE], "h:4:1: the last row"),
    "a truncated event": (EVENTS.replace("60,1", "60"), [USAGE], "truncated"),
    "an empty last cell": (WHOLE.replace("60,2", "60,"), [INVALID], ""),
    "no last line ending": (WHOLE.rstrip(), [VALID], ""),
    "short rows throughout": (ABSENT.replace("60,2", "60"), [INVALID], ""),
    "short rows, and a truncated one": (ABSENT.removesuffix(",2\n"), [USAGE], "truncated"),
    "a column that no row has": (WHOLE.replace("value", "value,error").rstrip(), [VALID], ""),
    "keys like versions": (table(keys("1.1", "1.10")), [VALID], ""),
    "keys like thousands": (table(keys("1.1", "1.100")), [VALID], ""),
    "keys with a leading zero": (table(keys("01", "1")), [VALID], ""),
    "decimal keys with a leading zero": (table(keys("01.0", "1.0")), [VALID], ""),
    "keys like versions in logfmt": (
        "".join(" ".join(f"{k}={v}" for k, v in r.items()) + "\n" for r in keys("1.1", "1.10")),
        [VALID],
        "",
    ),
    "one key like a version": (table(keys("1.10", "1.10")), [INVALID], ""),
    "one key as pandas writes it": (table(keys("1", "1.0")), [INVALID], ""),
    "a flag that accuses": (
        lines(events(history(2, success=[True, False, True]))),
        [UNKNOWN, INVALID, VALID],
        "success",
    ),
    "a flag that excuses": (table(events(history(1, ok=[1, 0, 1]))), [UNKNOWN, VALID, INVALID], "(ok)"),
    "a flag that is the result of a cas": (
        lines(
            [
                *({**op, "value": [None, 1]} for op in swap(0, 1)),
                swap(2, 3)[0],
                swap(2, 3)[1] | {"swapped": False},
            ]
        ),
        [UNKNOWN, VALID, INVALID],
        "output",
    ),
    "a late flag": (late(success=False), [UNKNOWN, VALID, INVALID], "success"),
    "a flag that agrees": (late(success=True), [INVALID], ""),
    "a flag that changes nothing": (lines(events(history(9, success=[True, False, True]))), [INVALID], ""),
    "a status beside the type": (
        lines(events(history(1, status=[200, 503, 200]))),
        [UNKNOWN, VALID, INVALID],
        "status",
    ),
    "a status that agrees": (lines(events(history(1, status=["OK"] * 3))), [INVALID], ""),
    "a refusal in a note": (table(history(2, note=["", "refused", ""])), [UNKNOWN, INVALID, VALID], "note"),
    "a refusal among messages": (
        table(history(1, message=["stored", "not the leader", "1 row"])),
        [UNKNOWN, VALID, INVALID],
        "message",
    ),
    "a refusal beside a status": (
        table(history(1, status=["ok"] * 3, note=["", "rejected", ""])),
        [UNKNOWN, VALID, INVALID],
        "note",
    ),
    "a late refusal beside the type": (late(note="denied"), [UNKNOWN, VALID, INVALID], "note"),
    "a refusal that changes nothing": (table(history(2, note=["refused", "", ""])), [VALID], ""),
    "other messages": (table(history(1, message=["stored", "slow", "1 row"])), [INVALID], ""),
    "a row commented out": (WHOLE.replace("2,put", "#2,put"), [INVALID], "1 comment"),
    "events commented out": (EVENTS.replace("\n1,", "\n# 1,"), [VALID], "2 comment"),
    "clients named with a mark": (WHOLE.replace("\n", "\n#").removesuffix("#"), [VALID], "3 operations"),
    "a comment or a key": (
        "key,op,value,start,end\nk,put,1,1,2\n#k,put,2,3,4\nk,get,2,5,6\n",
        [USAGE],
        "h:3:1: '#k'",
    ),
    "sorted by type": (by_type(EVENTS), [INVALID], "timestamps"),
    "sorted by type, descending": (by_type(EVENTS, reverse=True), [INVALID], "timestamps"),
    "sorted by type, one process": (by_type(EVENTS.replace("\n1,", "\n0,")), [INVALID], "timestamps"),
    "sorted by type, valid": (by_type(EVENTS.replace("read,50", "read,35")), [VALID], ""),
    "rounded times": (table(timed(*["1.7e+18"] * 6)), [USAGE], "h:2:1: the time 1.7e+18"),
    "rounded times in JSON": (lines(timed(1.6e18, 1.6e18, *[1.7e18] * 4)), [USAGE], "rounded"),
    "rounded seconds": (table(timed(*(f"1.{n}e+09" for n in (1, 2, 3, 4, 4, 5)))), [USAGE], "rounded"),
    "rounded times of events": (
        table([{**event, "time": "1.7e+18"} for event in events(history(1))]).replace("None", ""),
        [USAGE, INVALID],
        "rounded",
    ),
    "rounded times, written out": (table(timed(*[17 * 10**17] * 6)), [USAGE], "equal"),
    "rounded times that differ": (table(timed(*(f"1.{n}e+18" for n in range(6)))), [INVALID], ""),
    "a tie of times with all digits": (
        table(timed(*(f"1.{n}00000000123456768e+18" for n in (1, 2, 3, 4, 4, 5)))),
        [VALID],
        "",
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_the_verdict_and_the_options_that_decide_it(case: str, call: Call) -> None:
    text, codes, word = CASES[case]
    Path("h").write_text(text)
    called = call("check", "h")
    asked = OPTIONS.findall(called.err + called.out.partition("verdict: unknown")[2])
    assert [called.code, *(call("check", "h", *shlex.split(one)).code for one in asked)] == codes, called
    assert word in called.out + called.err
