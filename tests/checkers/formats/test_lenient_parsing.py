"""Histories that other programs write: types in capitals, numbers with a point, nulls, lines that end otherwise."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from checkers import formats
from checkers.history import MalformedHistoryError, Op

OPS = [
    {"index": 0, "time": 10, "process": 3, "type": "invoke", "f": "read", "value": None},
    {"index": 1, "time": 20, "process": 3, "type": "ok", "f": "read", "value": 1.0},
]
READ = [Op(0, 10, 3, "invoke", "read"), Op(1, 20, 3, "ok", "read", None, 1.0)]


def told(folder: Path, form: str, **changes: Any) -> list[Op]:
    ops = [{**op, **{name: change(op.get(name)) for name, change in changes.items()}} for op in OPS]
    path = folder / "h"
    path.write_text("\n".join(map(json.dumps, ops)) if form == "jsonl" else json.dumps(ops))
    return list(formats.read(path, form))


@pytest.mark.parametrize("form", ["jsonl", "elle-json"])
def test_equivalent_spellings_give_the_same_history(tmp_path: Path, form: str) -> None:
    assert told(tmp_path, form) == READ
    assert told(tmp_path, form, type=str.upper) == READ
    assert told(tmp_path, form, type=str.title, index=float, time=float, process=float) == READ
    assert [op.time for op in told(tmp_path, form, time=lambda _: None, index=lambda _: None)] == [0, 0]
    assert [op.node for op in told(tmp_path, form, node=lambda _: 2)] == ["2", "2"]
    with pytest.raises(MalformedHistoryError):
        told(tmp_path, form, time=lambda _: "soon")
    with pytest.raises(MalformedHistoryError):
        told(tmp_path, form, type=lambda _: "odd")


def test_one_op_without_a_time_among_others_is_refused(tmp_path: Path) -> None:
    with pytest.raises(MalformedHistoryError, match="op 1 has no time"):
        told(tmp_path, "jsonl", time=lambda time: None if time == 20 else time)


@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
def test_the_lines_of_a_log_end_as_they_will(tmp_path: Path, end: str) -> None:
    path = tmp_path / "history.txt"
    path.write_text(end.join(["0\t:invoke\t:read\tnil", "0\t:ok\t:read\t1", ""]), newline="")
    assert [op.value for op in formats.read(path)] == [None, 1]


@pytest.mark.parametrize("form", ["jsonl", "elle-json"])
@pytest.mark.parametrize(
    "spelled", ["0.5 1", '"500ms" "1s"', '"2024-05-01T10:00:00.5Z" "2024-05-01T12:00:01+02:00"']
)
def test_times_may_be_seconds_or_texts(form: str, spelled: str, tmp_path: Path) -> None:
    times = map(json.loads, spelled.split())
    first, second = told(tmp_path, form, time=lambda _: next(times))
    assert second.time - first.time == 500_000_000
