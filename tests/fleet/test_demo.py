"""`make fleet-demo` shows what it says."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from harness.demos import fleet_board
from harness.demos.fleet_board import work


@pytest.mark.nightly
def test_six_workers_do_forty_tasks_whoever_dies(capsys):
    assert work()
    assert "40 of 40" in capsys.readouterr().out


def test_the_demos_client_files_exist(tmp_path, monkeypatch):
    commands = []
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", os.environ["PATH"])  # the demo extends it
    monkeypatch.setattr(fleet_board, "install", lambda: True)
    monkeypatch.setattr(fleet_board, "work", lambda: True)
    monkeypatch.setattr(fleet_board, "splitbrain", commands.append)
    fleet_board.main()
    files = [Path(command[command.index("--system") + 1]) for command in commands]
    assert [file.is_file() for file in files] == [True, True]
