"""The first option that ``check`` prints reads the file as its author meant it."""

from __future__ import annotations

import json
import shlex
from pathlib import Path
from typing import Any

import pytest

from harness.checking.checker_choice import PROPOSED
from tests.command_line import Call


def saved(folder: Path, records: list[dict[str, Any]]) -> str:
    path = folder / "history.jsonl"
    path.write_text("\n".join(map(json.dumps, records)))
    return str(path)


def table(folder: Path, header: str, *rows: str) -> str:
    """Write operations that follow one another."""
    path = folder / "history.csv"
    lines = [f"0,{2 * n + 1},{2 * n + 2},{row}" for n, row in enumerate(rows)]
    path.write_text("\n".join([f"client,start,end,{header}", *lines]))
    return str(path)


def pasted(call: Call, path: str) -> int:
    """Return the exit code with the option that the refusal proposes first."""
    refused = call("check", path)
    assert refused.code == 254
    option = PROPOSED.search(refused.err)
    assert option
    return call("check", path, *shlex.split(option[0])).code


def test_a_second_key_component_is_asked_about(call: Call, tmp_path: Path) -> None:
    rows = ("put,a,x,1", "put,b,x,2", "get,a,x,1")
    assert pasted(call, table(tmp_path, "op,group,key,value", *rows)) == 0
    stale = table(tmp_path, "op,group,key,value", *rows, "put,a,x,3", "get,a,x,1")
    assert call("check", stale).code == 1


def test_a_key_may_have_three_components(call: Call, tmp_path: Path) -> None:
    rows = ("put,a,p,x,1", "put,b,p,x,2", "put,a,q,x,3", "get,a,p,x,1")
    assert pasted(call, table(tmp_path, "op,group,realm,key,value", *rows)) == 0


@pytest.mark.parametrize("repeated", [{}, {"key": "x"}])
def test_only_invocations_need_the_key_component(
    call: Call, tmp_path: Path, repeated: dict[str, str]
) -> None:
    records: list[dict[str, Any]] = []
    for f, group, value in (("write", "a", 1), ("write", "b", 2), ("read", "a", 1)):
        asked = None if f == "read" else value
        records.append({"process": 0, "type": "invoke", "f": f, "group": group, "key": "x", "value": asked})
        records.append({"process": 0, "type": "ok", "f": f, "value": value, **repeated})
    assert pasted(call, saved(tmp_path, records)) == 0


@pytest.mark.nightly_except("arg1,arg2,arg3-rows3-2-0", "arg1,arg2,arg3-rows3-1-1")
@pytest.mark.parametrize(("last", "code"), [(2, 0), (1, 1)])
@pytest.mark.parametrize(
    ("header", "rows"),
    [
        ("arg1,arg2", ("write,1,,", "cas,1,2,true", "read,,,")),
        ("arg1,arg2", ("write,1,0,", "cas,1,2,true", "read,0,0,")),
        ("arg1,arg2", ("put,x,1,", "put,x,2,", "put,y,0,", "get,x,,")),
        ("arg1,arg2,arg3", ("put,x,1,,", "cas,x,1,2,true", "put,y,3,,", "get,x,,,")),
    ],
)
def test_numbered_arguments_depend_on_the_function(
    call: Call, tmp_path: Path, header: str, rows: tuple[str, ...], last: int, code: int
) -> None:
    path = table(tmp_path, f"op,{header},result", *rows[:-1], f"{rows[-1]}{last}")
    assert pasted(call, path) == code


def test_the_violation_shown_holds_for_the_likely_initial_value(call: Call, tmp_path: Path) -> None:
    done = call("check", table(tmp_path, "op,value", "read,0", "write,1", "write,2", "read,1"))
    assert done.code == 1
    assert "got 1" in done.out
    assert "got 0" not in done.out
    assert call("check", table(tmp_path, "op,value", "read,0", "write,1", "read,1")).code == 2


def test_no_mapping_is_proposed_without_a_field_to_map(call: Call, tmp_path: Path) -> None:
    records = [{"id": n, "status": "committed", "ops": [["w", "x", n]]} for n in (1, 2)]
    done = call("check", saved(tmp_path, records))
    assert done.code == 254
    assert "status" in done.err
    assert "--option" not in done.err


def test_outcomes_that_leave_nothing_to_check_are_not_proposed_first(call: Call, tmp_path: Path) -> None:
    steps = (("Write", 1, "Ok"), ("Write", 2, "Ok"), ("Read", 1, "Data"))
    records = [
        {"process": 0, "start": 2 * n, "end": 2 * n + 1, "op": f, "value": value, "variant": outcome}
        for n, (f, value, outcome) in enumerate(steps)
    ]
    path = saved(tmp_path, records)
    option = PROPOSED.search(call("check", path).out)
    assert option
    assert call("check", path, *shlex.split(option[0])).code == 1
