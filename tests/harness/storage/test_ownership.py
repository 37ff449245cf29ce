"""Runs that were stored under ``sudo``."""

import atexit
import os
from functools import partial
from pathlib import Path

import pytest

from harness import cli
from harness.storage.store import Store, create_root
from splitbrain_io.stored_files import MARKER


@pytest.fixture
def exit_of_sudo(monkeypatch):
    """Pretend that user 4242 has called sudo. Return a function that does what the end of the process would."""
    at_exit = []
    monkeypatch.setenv("SUDO_UID", "4242")
    monkeypatch.setenv("SUDO_GID", "4242")
    monkeypatch.setattr(atexit, "register", lambda *call, **more: at_exit.append(partial(*call, **more)))
    return lambda: [function() for function in at_exit]


@pytest.mark.needs("root")
@pytest.mark.parametrize("store", ["empty", "new/store"])
def test_the_caller_of_sudo_gets_the_new_files_and_nothing_that_they_link_to(tmp_path, exit_of_sudo, store):
    (tmp_path / "empty").mkdir()
    (tmp_path / "other").touch()
    create_root(root := tmp_path / store)  # as a gate does, whose runs are in a subdirectory
    assert root.stat().st_uid == 4242  # even if the process is killed
    run = Store(root / "gate").new("run", 1)
    (run / "data").touch()
    os.chown(run / "data", 65534, 65534)
    (run / "soft").symlink_to(tmp_path)
    (run / "hard").hardlink_to(tmp_path / "other")
    exit_of_sudo()
    made = [
        tmp_path / Path(store).parts[0],
        root / "gate",
        run.parent,
        run,
        run / "data",
        root / ".gitignore",
    ]
    assert {path.stat().st_uid for path in made} == {4242}
    assert {path.stat().st_uid for path in (tmp_path, tmp_path / "other")} == {0}


@pytest.mark.needs("root")
def test_a_store_of_the_caller_gets_what_root_adds_but_not_the_data_of_another_run(tmp_path, exit_of_sudo):
    (tmp_path / MARKER).touch()
    (tmp_path / "running").touch()
    os.chown(tmp_path / "running", 65534, 65534)
    os.chown(tmp_path, 4242, 4242)
    trend = Store(tmp_path).new("campaign", 1).with_name("trend.jsonl")
    trend.touch()
    exit_of_sudo()
    assert (trend.stat().st_uid, (tmp_path / "running").stat().st_uid) == (4242, 65534)


@pytest.mark.parametrize("is_callers", [True, False])
def test_the_caller_of_sudo_gets_the_cache_only_in_a_directory_of_their_own(
    call, tmp_path, monkeypatch, is_callers
):
    returned = []
    monkeypatch.setenv("SUDO_UID", str(os.getuid() if is_callers else 4242))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(cli, "return_at_exit", returned.append)
    assert call("--help").code == 0
    assert returned == [tmp_path / "cache"] * is_callers
