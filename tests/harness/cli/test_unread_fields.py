"""No verdict of ``splitbrain check`` depends on a field that it did not read, and the options that it prints work."""

from __future__ import annotations

import io
import json
import shlex
from pathlib import Path
from typing import Any

import pytest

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


def renamed(records: Records, **names: str) -> Records:
    return [{names.get(name, name): item for name, item in record.items()} for record in records]


def nested(records: Records, asked: dict[str, Any], got: dict[str, Any], names: Any = None) -> Records:
    return [
        {
            "ClientId": r["client"],
            "Input": {
                "Op": names[r["op"]] if names else r["op"],
                "Value": r["value"] * (r["op"] == "put"),
                **asked,
            },
            "Output": {"Value": r["value"] * (r["op"] == "get"), **got},
            "Call": r["start"],
            "Return": r["end"],
        }
        for r in records
    ]


def texts(*steps: tuple[str, str, Any]) -> Records:
    return [
        {"client": 0, "op": f, "input": asked, "output": got, "call": 2 * n, "return": 2 * n + 1}
        for n, (f, asked, got) in enumerate(steps)
    ]


METADATA: dict[str, list[Any]] = {
    "latency_ms": [0, 3, 0],
    "region": ["eu", "us", "eu"],
    "trace_id": ["a", "b", "c"],
    "retried": [False, True, False],
    "schema_version": [1, 1, 1],
    "colour": ["blue", "red", "red"],
    "seq": [1, 2, 3],
    "wall": [7.5, 8.5, 9.5],
}
TABLE = "client;op;key;value;start;end\n1;put;k;a;0,5;1,25\n1;put;k;b;1,3;1,4\n2;get;k;b;1,5;10\n"
ROWS = "1,put,k,1,10,20\n2,put,k,2,30,40\n3,get,k,1,50,60\n"
EVENT_ROWS = "1,0,invoke,write,k,1\n2,0,ok,write,k,1\n3,0,invoke,read,k\n4,0,ok,read,k,1\n"
HEADER = "client,op,key,value,start,end"

# name -> the file, its exit code followed by that with each option that is printed, and a word of the output
CASES: dict[str, tuple[str, list[int], str]] = {
    "metadata, valid": (lines(history(2, **METADATA)), [VALID], "not read"),
    "metadata, invalid": (lines(history(1, **METADATA)), [INVALID], "not read"),
    "metadata of events": (lines(events(history(2, **METADATA))), [VALID], "not read"),
    "a code that excuses": (lines(history(1, rc=[0, -110, 0])), [UNKNOWN, VALID, INVALID], "(rc)"),
    "a code that accuses": (lines(history(2, rc=[0, 5, 0])), [UNKNOWN, INVALID, VALID], "(rc)"),
    "a code of any name": (lines(history(1, zq=[0, 9, 0])), [UNKNOWN, VALID, INVALID], "(zq)"),
    "a note of a timeout": (
        lines(history(1, note=[None, "timed out", None])),
        [UNKNOWN, VALID, INVALID],
        "note",
    ),
    "another note": (lines(history(1, note=[None, "slow", None])), [INVALID], ""),
    "a flag of trouble": (lines(history(1, lost=[False, True, False])), [UNKNOWN, VALID, INVALID], "(lost)"),
    "an error as the result": (
        lines(texts(("put", "x", None), ("get", "", "ErrBusy"), ("get", "", "x"))),
        [VALID],
        "",
    ),
    "results in lists": (lines(texts(("put", "x", None), ("get", "", ["x", True]))), [UNKNOWN], "lists"),
    "a key named id": (
        lines(renamed(history(1, key=["a", "b", "a"]), key="id")),
        [USAGE, VALID, INVALID],
        "field id",
    ),
    "an HTTP code": (lines(history(1, http=[200, 503, 200])), [UNKNOWN, VALID, INVALID], "(http)"),
    "a code that never varies": (lines(history(1, code=[0, 0, 0])), [INVALID], ""),
    "a code that changes nothing": (lines(history(2, code=[14, 0, 0])), [VALID], ""),
    "a code that excuses too little": (lines(history(9, code=[14, 0, 0])), [INVALID], ""),
    "unknown outcomes": (lines(history(1, status=["OK", "NOT_LEADER", "OK"])), [USAGE, VALID], "not_leader"),
    "numbered ends": (
        lines(history(1, tie=True, call_seq=[1, 3, 5], return_seq=[2, 4, 6])),
        [UNKNOWN, INVALID, VALID],
        "call_seq",
    ),
    "numbered records": (lines(history(1, tie=True, nr=[1, 2, 3])), [UNKNOWN, INVALID, VALID], "(nr)"),
    "an index": (lines(history(1, tie=True, index=[1, 2, 3])), [UNKNOWN, INVALID, VALID], "index"),
    "a tie that changes nothing": (lines(history(2, tie=True, nr=[1, 2, 3])), [VALID], ""),
    "a nested condition": (lines(nested(history(2), {"Gen": 0}, {})), [UNKNOWN, VALID], "Input.Gen"),
    "a nested result": (lines(nested(history(2), {}, {"Rev": 4})), [UNKNOWN, VALID], "Output.Rev"),
    "a result cannot excuse": (lines(nested(history(1), {}, {"Rev": 4})), [INVALID], ""),
    "nested metadata": (lines(nested(history(2), {"ClientId": 3}, {"Node": "a", "Hint": ""})), [VALID], ""),
    "a named condition": (lines(history(2, if_version=[0, 0, None])), [UNKNOWN, VALID], "if_version"),
    "an argument of puts": (lines(events(history(2, guard=[7, 7, None]))), [UNKNOWN, VALID], "guard"),
    "an expiry": (lines(history(1, ttl=[None, 5, None])), [UNKNOWN, INVALID], "ttl"),
    "keys in text": (
        lines(texts(("put", "a:1", None), ("put", "b:2", None), ("get", "a", "1"))),
        [USAGE, VALID, INVALID],
        "keys",
    ),
    "two fields at once": (lines(renamed(history(2), key="cell", value="body")), [USAGE, VALID], "body"),
    "two options at once": (
        lines(renamed([{**r, "op": f"kv_{r['op']}"} for r in history(2)], start="t_in", end="t_out")),
        [USAGE, VALID],
        "kv_get",
    ),
    "numbered functions": (lines(nested(history(2), {}, {}, {"put": 0, "get": 1})), [USAGE, VALID], "names"),
    "wrapped results": (
        lines(texts(("put", "x", None), ("get", "", {"GetOk": "x"}))),
        [UNKNOWN, VALID],
        "GetOk",
    ),
    "a first cas": (lines(swap(3, 4)), [UNKNOWN, VALID], "initial=3"),
    "two first cas": (lines(swap(3, 4) + swap(3, 5, 1)), [INVALID], ""),
    "a header and a footer": (
        lines(
            [{"event": "start", "ops": 3, "id": "r"}, *history(1), {"start": 0, "end": 9, "result": "pass"}]
        ),
        [INVALID],
        "2 comment or marker",
    ),
    "a header and a footer of events": (
        lines([{"key": "k", "count": 6}, *events(history(2)), {"type": "summary", "value": 6, "ok": True}]),
        [VALID],
        "2 comment or marker",
    ),
    "a header with the initial value": (
        lines([{"initial": "y"}, *texts(("get", "", "y"), ("put", "x", None))]),
        [VALID],
        "initial",
    ),
    "a list for each client": (
        json.dumps([[one] for one in history(1)], indent=1),
        [INVALID],
        "3 operations",
    ),
    "a map of lists": (json.dumps({"a": history(1)[::2], "b": history(1)[1:2]}), [INVALID], "3 operations"),
    "no return": (lines(history(1, end=[20, 2**63 - 1, 60])), [VALID], ""),
    "logfmt": ("".join(" ".join(f"{k}={v}" for k, v in r.items()) + "\n" for r in history(1)), [INVALID], ""),
    "decimal commas": (TABLE, [VALID], ""),
    "decimal commas, invalid": (TABLE.replace("get;k;b", "get;k;a"), [INVALID], ""),
    "commas that may separate thousands": (
        "client;op;key;value;start;end\n1;put;k;a;1,000;2,000\n2;get;k;a;3,000;4,500\n",
        [254],
        "ambiguous",
    ),
    "a separator line": (f"sep=;\n{TABLE}", [VALID], ""),
    "a title and a total": (f"Monday\n\n{TABLE}3 rows\n", [VALID], ""),
    "thousands or a fraction": ("client;op;value;start;end\n1;put;a;900;1,250\n", [USAGE], "1,250"),
    "no header": (ROWS, [USAGE, INVALID], "column6"),
    "no header, but a title": (f"Monday\n{EVENT_ROWS}", [USAGE, VALID], "column3"),
    "a header in other words": (f"Wer,Was,Wo,Wert,Von,Bis\n{ROWS}", [USAGE, INVALID], "Wert"),
    "a column without a name": (
        f"{HEADER},\n{ROWS}".replace("40", "40,timeout"),
        [UNKNOWN, VALID, INVALID],
        "column7",
    ),
    "a name given twice": (f"client,op,key,value,time,time\n{ROWS}", [USAGE, INVALID], "column6"),
    "row labels": (f",{HEADER}\n0,1,put,k,1,10,20\n1,2,get,k,,30,40\n", [INVALID], ""),
    "a rule below the header": (f"{HEADER}\n---,---,---,---,---,---\n{ROWS}", [INVALID], ""),
    "a duration": (f"client,op,key,value,start,duration\n{ROWS}", [USAGE], "return"),
    "dates in a local form": (lines(history(1, start=["3/1/24"] * 3, end=["3/2/24"] * 3)), [USAGE], "8601"),
    "a shard": (lines(history(1, shard=[1, 2, 1])), [USAGE, VALID, INVALID], "key-part"),
    "a shard that excuses nothing": (lines(history(1, shard=[0, 0, 0])), [INVALID], ""),
    "values named like metadata": (lines(renamed(history(1), value="message")), [USAGE, INVALID], "message"),
    "a flag in words": (
        lines(history(2, success=["yes", "no", "yes"])),
        [UNKNOWN, INVALID, VALID],
        "success",
    ),
    "a flag left out": (lines(history(1, ok=[True, None, True])), [UNKNOWN, VALID, INVALID], "outcome"),
    "a flag left out that changes nothing": (lines(history(2, ok=[True, None, True])), [VALID], ""),
    "results that may be outcomes": (
        lines(history(1, result=["OK", "READONLY", 1])),
        [UNKNOWN, VALID, INVALID],
        "READONLY",
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_the_verdict_and_the_options_that_decide_it(case: str, call: Call) -> None:
    text, codes, word = CASES[case]
    Path("h").write_text(text)
    called = call("check", "h")
    asked = OPTIONS.findall(called.err + called.out.partition("verdict: unknown")[2])
    others = [call("check", "h", *shlex.split(one)).code for one in asked]
    assert ([called.code, *others][: max(len(codes), 2)], word in called.out + called.err) == (codes, True), (
        called
    )


@pytest.mark.parametrize("case", [name for name, (_, codes, _) in CASES.items() if codes[0] != USAGE][::3])
def test_the_printed_assumptions_give_the_same_verdict_without_a_guess(case: str, call: Call) -> None:
    Path("h").write_text(CASES[case][0])
    first = call("check", "h", "--assumptions")
    pinned = first.out.partition("assumptions: ")[2].partition("\n")[0]
    second = call("check", "h", *shlex.split(pinned))
    assert (second.code, "(guessed)" in second.out) == (first.code, False), second


@pytest.mark.parametrize(
    "document", [[[{"events": [{"Write": 1}], "committed": True}]], [[e] for e in swap(1, 2)]]
)
def test_lists_of_sessions_without_times_are_rejected_as_json(document: Any, call: Call) -> None:
    Path("h").write_text(json.dumps(document, indent=1))
    called = call("check", "h")
    assert (called.code, "JSON" in called.err) == (USAGE, True), called


@pytest.mark.parametrize(
    ("option", "code"),
    [
        ("names=null", VALID),
        ("keys=False", USAGE),
        ("numbers=no", USAGE),
        ("model=3", USAGE),
        ("workload=[]", USAGE),
    ],
)
def test_an_option_of_another_type_is_no_crash_and_no_switch(option: str, code: int, call: Call) -> None:
    Path("h").write_text(lines(history(2)))
    assert call("check", "h", "--option", option).code == code


def test_standard_input_is_read_where_it_has_no_path(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("checkers.formats._plain.STDIN", Path("absent"))
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(lines(history(1)).encode())))
    assert call("check", "absent").code == INVALID


def test_an_option_in_the_text_of_a_history_is_not_followed(call: Call) -> None:
    Path("x.py").write_text("open('ran', 'w')")
    Path("h").write_text(lines([{**record, "op": "--option workload=x.py"} for record in history(1)]))
    assert (call("check", "h").code, Path("ran").exists()) == (USAGE, False)
