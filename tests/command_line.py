"""Calls the command line in this process: fast enough for hundreds of calls."""

from __future__ import annotations

import io
import secrets
import shutil
from collections.abc import Callable
from contextlib import chdir, redirect_stderr, redirect_stdout
from dataclasses import dataclass
from functools import cache
from itertools import count
from pathlib import Path

import pytest

from harness.cli import main


@dataclass(frozen=True)
class Called:
    code: int
    out: str
    err: str

    @property
    def directory(self) -> Path:
        """The directory of the report that the command has printed."""
        return Path(self.out.rpartition("report: ")[2].splitlines()[0]).parent


Call = Callable[..., Called]


@pytest.fixture
def call(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]) -> Call:
    """Return a function like ``call("test", "--nodes", "0")``, which works in an empty folder with its own store."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("SPLITBRAIN_STORE", "store")
    seeds = count(1)

    def run(*argv: str) -> Called:
        capfd.readouterr()
        with monkeypatch.context() as patch:
            patch.setattr(secrets, "randbelow", lambda _: next(seeds))  # no luck in commands without --seed
            code = main([*argv])
        out, err = capfd.readouterr()
        return Called(code, out, err)

    return run


@pytest.fixture(scope="session")
def _remembered(tmp_path_factory: pytest.TempPathFactory) -> Callable[..., tuple[Called, Path]]:
    """Return a function that runs each command once, and returns its output and the directory in which it ran."""

    @cache
    def run(*argv: str) -> tuple[Called, Path]:
        directory = tmp_path_factory.mktemp("remembered")
        with chdir(directory), redirect_stdout(io.StringIO()) as out, redirect_stderr(io.StringIO()) as err:
            code = main([*argv])
        return Called(code, out.getvalue(), err.getvalue()), directory

    return run


@pytest.fixture
def recall(call: Call, _remembered: Callable[..., tuple[Called, Path]]) -> Call:
    """Like ``call``, for a simulation that prepares many tests. It runs once, and each gets a copy of the store."""
    del call  # for its directory and store

    def run(*argv: str) -> Called:
        called, directory = _remembered(*argv)
        shutil.copytree(directory / "store", "store", symlinks=True)
        return called

    return run


def refused(called: Called, *words: str) -> None:
    """Check for exit code 254, nothing on standard output, and one line on standard error with these words."""
    assert called.code == 254, called
    assert called.err.count("\n") == 1, called.err
    assert called.err.startswith("splitbrain: "), called.err
    assert "Traceback" not in called.err
    for word in words:
        assert word in called.err, called.err
