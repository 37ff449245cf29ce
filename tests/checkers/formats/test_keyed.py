"""Reads histories whose values contain the keys."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from checkers import check, formats
from checkers.formats import Meant
from checkers.formats._keyed import APART, TOGETHER
from checkers.history import MalformedHistoryError

pytestmark = pytest.mark.usefixtures("kernels")


def read(folder: Path, text: str, **meant: Any) -> tuple[list[tuple[Any, Any]], tuple[str, ...]]:
    """Return a history's keys and values, and its reader's notes."""
    path = folder / "h.edn"
    path.write_text(text)
    history = formats.read(path, meant=Meant(**meant))
    return [(op.key, op.value) for op in history], history.notes


def ops(*steps: tuple[str, str, str], process: str = "0") -> str:
    """Return operations (function, value asked for, value answered), one after the other."""
    return "".join(
        f"{{:process {process} :type :{kind} :f :{f} :value {value}}}\n"
        for f, *values in steps
        for kind, value in zip(("invoke", "ok"), values, strict=True)
    )


WRITE, READ = ("write", "[a 1]", "[a 1]"), ("read", "[a nil]", "[a 1]")
PLAIN = [("a", 1), ("a", 1), ("a", None), ("a", 1)]


def test_functions_that_are_left_out_decide_nothing(tmp_path: Path) -> None:
    text = ops(WRITE, ("flush", "nil", "nil"), READ)
    assert read(tmp_path, text)[0][0] == (None, ["a", 1])
    assert read(tmp_path, text, names={"flush": None}) == (PLAIN, (APART,))


@pytest.mark.parametrize("process", ["0", ":w1", '"client one"'])
def test_processes_may_have_names(process: str, tmp_path: Path) -> None:
    assert read(tmp_path, ops(WRITE, READ, process=process)) == (PLAIN, (APART,))


def test_a_cas_may_have_a_key_and_two_values(tmp_path: Path) -> None:
    text = ops(WRITE, ("cas", "[a 1 2]", "[a 1 2]"), ("read", "[a nil]", "[a 2]"))
    found = read(tmp_path, text)[0]
    assert found[2:] == [("a", [1, 2]), ("a", [1, 2]), ("a", None), ("a", 2)]
    assert check(tmp_path / "h.edn").verdict == "valid"


def test_reads_may_name_the_key_alone(tmp_path: Path) -> None:
    assert read(tmp_path, ops(WRITE, ("read", "a", "1")))[0] == PLAIN
    assert read(tmp_path, ops(WRITE, ("read", "b", "1")))[0][0] == (None, ["a", 1])


def test_what_looks_like_keys_and_is_not_taken_for_them_is_told(tmp_path: Path) -> None:
    text = ops(WRITE, WRITE)
    assert read(tmp_path, text)[1] == (TOGETHER,)
    assert read(tmp_path, text, keys=True) == ([("a", 1)] * 4, (APART,))
    assert read(tmp_path, ops(WRITE, READ), keys=False)[0][0] == (None, ["a", 1])


def test_keys_that_cannot_be(tmp_path: Path) -> None:
    with pytest.raises(MalformedHistoryError, match=r"op 2: .*`keys=true`.*None"):
        read(tmp_path, ops(WRITE, ("read", "nil", "1")), keys=True)
