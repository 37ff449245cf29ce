"""Lets a command that reads a file take a run's id or the word ``latest`` instead."""

from __future__ import annotations

import sys
from contextlib import redirect_stdout
from pathlib import Path

from harness.errors import UsageError
from harness.storage.run_ids import ID
from harness.storage.store import DROPPED, Store, default_root
lazy from harness.cli.replay import run_folder


def latest_run(given: Path, needed: str, store: Path | None) -> Path | None:
    """Return the run that ``given`` stands for, or None if it is an ordinary path, such as a file named ``latest``.

    Raises UsageError if there is no run, or if it lacks the file ``needed``.
    """
    name = str(given)
    if not (name == "latest" or ID.fullmatch(name)) or given.exists():
        return None
    where = Store(store or default_root())
    with redirect_stdout(sys.stderr):  # standard output may be JSON or a history
        directory = run_folder(where.find(name), where)
    if not (directory / needed).is_file():
        hint = f"; restore it with: splitbrain replay {name}" if needed in DROPPED else ""
        raise UsageError(f"{directory}: this run has no {needed}{hint}")
    return directory


def file_or_latest(given: Path, name: str, store: Path) -> Path:
    """Return the file ``given``, or for an id or ``latest`` that run's file ``name``."""
    directory = latest_run(given, name, store)
    return given if directory is None else directory / name
