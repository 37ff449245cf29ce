"""Calls the fleet commands."""

from __future__ import annotations

import os

import pytest

from fleet.folder import IDENTITY_VARIABLE
from fleet.local import Local
from tests.command_line import refused


@pytest.fixture
def fleet(request, call, tmp_path, monkeypatch):
    """Run a fleet with the agents alice and bob. Yields a function that calls its commands."""
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.delenv(IDENTITY_VARIABLE, raising=False)

    def run(*words, fails=""):
        called = call("fleet", *words)
        os.environ.pop(IDENTITY_VARIABLE, None)
        assert refused(called, fails) is None if fails else called.code == 0, called
        return called.out

    try:
        run("up", "--strategy", getattr(request, "param", "raft"))
        run("agents", "enable")
        for name in ("alice", "bob"):
            run("agents", "issue", name, f"{name}.json")
        yield run
    finally:
        for directory in tmp_path.glob("**/.fleet"):
            Local(directory.parent).stop()
