"""Runs that were stored under ``sudo``."""

import atexit
import os

import pytest

from harness import cli
from harness.storage.store import Store, create_root


@pytest.mark.parametrize("store", ["", "store"])
def test_the_caller_of_sudo_gets_the_new_files_and_nothing_that_they_link_to(tmp_path, monkeypatch, store):
    at_exit, owners = [], {}

    def chown(path, user, _group, **where):
        owners[os.stat(path, **where).st_ino] = user  # noqa: PTH116 (it may be a descriptor)

    monkeypatch.setenv("SUDO_UID", "4242")
    monkeypatch.setenv("SUDO_GID", "4242")
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(os, "chown", chown)
    monkeypatch.setattr(atexit, "register", lambda *call: at_exit.append(call))
    (tmp_path / "other").touch()
    create_root(root := tmp_path / store)  # as a gate does, whose runs are in a subdirectory
    run = Store(root).new("run", 1)
    (run / "data").touch()
    (run / "soft").symlink_to(tmp_path)
    (run / "hard").hardlink_to(tmp_path / "other")
    for function, *arguments in at_exit:
        function(*arguments)
    made = [run.parent, run, run / "data", *([root, root / ".gitignore"] if store else [])]
    assert owners == {path.stat().st_ino: 4242 for path in made}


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
