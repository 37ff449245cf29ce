"""Values that travel to a machine with other paths."""

from functools import partial
from pathlib import Path

import pytest

from harness.campaigns.dask.moved_paths import Moves
from harness.planning.spec import RunSpec

MOVES = Moves({"/home/kv": "/cache/1", "/home/kv/.venv/lib": "/usr/lib", "gate:ab": "gate:cd"})


@pytest.mark.parametrize(
    ("here", "there"),
    [
        ("/home/kv", "/cache/1"),
        ("--config=/home/kv/a.conf:/home/kv/b", "--config=/cache/1/a.conf:/cache/1/b"),
        ("/home/kv/.venv/lib/x.py", "/usr/lib/x.py"),
        ("/home/kv/\udcff", "/cache/1/\udcff"),
        ("gate:ab", "gate:cd"),
        *((same, same) for same in ("/home/kv2", "/home/kv.old/x", "/mnt/home/kv", "gate:abc", "kv")),
    ],
)
def test_only_whole_names_move_and_they_move_back(here: str, there: str) -> None:
    assert MOVES.value(here) == there
    assert MOVES.reversed().value(there) == here


def test_paths_move_inside_any_value() -> None:
    work = partial(print, RunSpec(version="/home/kv/old"), {Path("/home/kv/a.py"): b"/home/kv"})
    assert MOVES.value(work).args == (RunSpec(version="/cache/1/old"), {Path("/cache/1/a.py"): b"/home/kv"})
