"""Reads files whose lines are not in order of time: sorted by index, or recorded by each client for itself."""

from __future__ import annotations

import json
from collections.abc import Iterable
from itertools import permutations
from pathlib import Path
from typing import Any

import pytest

from checkers import check, formats
from checkers.history import MalformedHistoryError

Line = dict[str, Any]


def did(process: int, f: str, value: Any, begin: int, end: int) -> list[Line]:
    asked = None if f == "read" else value
    return [
        {"process": process, "type": "invoke", "f": f, "value": asked, "time": begin},
        {"process": process, "type": "ok", "f": f, "value": value, "time": end},
    ]


WRITER = [*did(0, "write", 1, 100, 200), *did(0, "write", 2, 300, 400)]
READERS = {"invalid": did(1, "read", 1, 500, 600), "valid": did(1, "read", 1, 350, 600)}
LATE = did(2, "read", 2, 700, 800)


def written(path: Path, lines: Iterable[Line]) -> Path:
    path.write_text("".join(json.dumps(line) + "\n" for line in lines))
    return path


@pytest.mark.parametrize("verdict", READERS)
def test_files_of_several_clients_one_after_the_other(tmp_path: Path, verdict: str) -> None:
    for files in permutations([WRITER, READERS[verdict], LATE]):
        path = written(tmp_path / "h", (line for file in files for line in file))
        ops = formats.read_in_order(path)
        assert [op.time for op in ops] == sorted(op.time for op in ops)
        assert [op.index for op in ops] == list(range(8))
        assert check(path, checker="linearizability").verdict == verdict


@pytest.mark.parametrize("start", [0, 1])
def test_the_index_tells_the_order(tmp_path: Path, start: int) -> None:
    lines = [{"index": i, **line} for i, line in enumerate([*WRITER, *READERS["invalid"]], start)]
    path = written(tmp_path / "h", reversed(lines))
    assert [op.index for op in formats.read_in_order(path)] == [i + start for i in range(6)]
    assert check(path, checker="linearizability").verdict == "invalid"


def test_what_happened_at_one_time_was_concurrent(tmp_path: Path) -> None:
    files = [*did(0, "write", 1, 5, 5), *did(0, "write", 2, 5, 9), *did(1, "read", None, 5, 5)]
    path = written(tmp_path / "h", [*did(2, "read", 2, 10, 11), *files])
    assert check(path, checker="linearizability").verdict == "valid"


def test_threads_that_write_a_little_late_are_left_alone(tmp_path: Path) -> None:
    (a, b), (c, d) = did(0, "write", 1, 100, 200), did(1, "write", 2, 99, 198)
    path = written(tmp_path / "h", [a, c, b, d])
    assert [op.time for op in formats.read_in_order(path)] == [100, 99, 200, 198]


@pytest.mark.parametrize("timed", ["invoke", "ok"])
def test_times_of_one_end_alone_tell_no_order(tmp_path: Path, timed: str) -> None:
    lines = [
        {k: v for k, v in line.items() if k != "time" or line["type"] == timed}
        for line in [*WRITER, *READERS["valid"]]
    ]
    ops = formats.read_in_order(written(tmp_path / "h", lines))
    assert [op.type for op in ops] == ["invoke", "ok"] * 3


def test_clients_that_share_a_process_are_refused(tmp_path: Path) -> None:
    lines = [*WRITER, *({**line, "process": 0} for line in READERS["valid"][:1])]
    assert len(formats.read_in_order(written(tmp_path / "h", lines))) == 5  # a clock that was set
    lines[-1]["time"] = 120
    with pytest.raises(MalformedHistoryError, match=r"h: op 4: .*process 0.*backwards.*400 to 120"):
        formats.read_in_order(written(tmp_path / "h", lines))


@pytest.mark.parametrize(("write_begins", "verdict"), [(120, "valid"), (145, "invalid")])
def test_both_lines_of_an_operation_written_at_its_end(
    tmp_path: Path, write_begins: int, verdict: str
) -> None:
    lines = [
        *did(0, "read", None, 100, 110),
        *did(1, "read", 1, 105, 140),
        *did(0, "write", 1, write_begins, 150),
        *did(1, "read", 1, 160, 170),
    ]
    path = written(tmp_path / "h", lines)
    assert check(path, checker="linearizability").verdict == verdict
    assert "from the ops' timestamps" in formats.read_in_order(path).order
