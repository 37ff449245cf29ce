"""Runs fleet commands in several directories."""

from __future__ import annotations

import pytest

from fleet.local import Local
from nodes.daemon import end


@pytest.fixture
def at(call, tmp_path, monkeypatch):
    """Yield a function that runs a command of the fleet in a directory. All members are stopped in the end."""
    started = []

    def run(directory, *words):
        (tmp_path / directory).mkdir(exist_ok=True)
        monkeypatch.chdir(tmp_path / directory)
        called = call("fleet", *words)
        if words[0] == "up":
            started.extend(Local(tmp_path / directory).processes.values())
        return called

    yield run
    end(started)
