"""A hunt reaches the clock of a statically linked Go program."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from tests.text import mentions

SOURCE = Path(__file__).with_name("last_write_wins.go")
FLAGS = ("--workload=register", "--nodes=1", "--nemesis=clock", "--seed=1", "--minutes=2")


@pytest.mark.nightly
@pytest.mark.needs("clocks", "go")
@pytest.mark.parametrize(("stamps", "code"), [("wall", 1), ("hybrid", 0)])
def test_a_store_loses_writes_if_its_timestamps_follow_the_clock_back(tmp_path, call, stamps, code):
    store = tmp_path / "last-write-wins"
    subprocess.run(["go", "build", "-o", store, SOURCE], env={**os.environ, "CGO_ENABLED": "0"}, check=True)
    hunted = call("hunt", f"--bin={store}", f"--arg={stamps}", *FLAGS)
    assert hunted.code == code, hunted
    assert code == 0 or mentions(hunted.out, "clock", "n0")
