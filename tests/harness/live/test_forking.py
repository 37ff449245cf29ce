"""Children of the fork server behave like processes that were started afresh."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from harness.live.forking import LOST, ForkServer


def main(arguments: list[str]) -> None:
    """What the children of these tests run."""
    if arguments[0] == "wait":
        signal.pause()
    sys.stdout.write(f"{os.environ.get('WORD')} {Path.cwd().name}\n")
    sys.exit(int(arguments[0]))


def test_each_child_gets_the_present_surroundings(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with ForkServer(__name__) as server, (tmp_path / "out").open("wb") as out:
        for status, word in enumerate(("one", "two")):
            (tmp_path / word).mkdir()
            monkeypatch.setenv("WORD", word)
            monkeypatch.chdir(tmp_path / word)
            assert server.fork([str(status)], {1: out.fileno()}).wait() == status
    assert (tmp_path / "out").read_text().split() == ["one", "one", "two", "two"]


def test_a_child_can_be_awaited_and_killed() -> None:
    with ForkServer(__name__) as server:
        child = server.fork(["wait"], {})
        with pytest.raises(subprocess.TimeoutExpired):
            child.wait(0.01)
        assert child.poll() is None
        child.kill()
        assert child.wait() == -signal.SIGKILL


def test_a_server_that_cannot_start_gives_a_child_that_has_ended() -> None:
    with ForkServer("no_such_module") as server:
        assert server.fork([], {}).poll() == LOST
