"""Keeps an installed Splitbrain from testing its own protocols in a clone in which they were edited."""

from __future__ import annotations

import multiprocessing
import tomllib
from contextlib import suppress
from functools import cache
from pathlib import Path

from harness.errors import UsageError
from nodes.description import System
from nodes.systems import ALIASES, OWN
from splitbrain_loader.installations import is_splitbrain
from splitbrain_loader.names import ROOT

PACKAGES = ("nodes", "fleet")
"""those with the code of the built-in protocols"""


def reject_other_copy(protocol: System | None) -> None:
    """Raise UsageError for a built-in protocol, or one that extends it, if the working directory has other code."""
    if protocol is None or multiprocessing.parent_process() is not None:  # a worker's command has asked
        return
    with suppress(FileNotFoundError):  # the directory was deleted
        built_in = (point.load() for point in (*OWN.values(), *ALIASES.values()))
        if (problem := _problem(Path.cwd())) and any(protocol.messages == own.messages for own in built_in):
            raise UsageError(problem)


@cache
def _problem(directory: Path) -> str:
    clone = next(filter(_is_clone, (directory, *directory.parents)), ROOT)
    if clone == ROOT:
        return ""
    names = dict.fromkeys((*_sources(clone), *_sources(ROOT)))
    differing = next((name for name in names if _lines(clone / name) != _lines(ROOT / name)), None)
    if differing is None:
        return ""
    return (
        f"{clone / differing} differs from the copy in {ROOT}, which this command would test; "
        "to test this clone, run `make setup` and use its .venv/bin/splitbrain, or else leave the clone"
    )


def _is_clone(directory: Path) -> bool:
    try:
        project = tomllib.loads((directory / "pyproject.toml").read_text("utf-8")).get("project")
    except OSError, ValueError:
        return False
    return isinstance(project, dict) and project.get("name") == "splitbrain" and is_splitbrain(directory)


def _sources(root: Path) -> list[Path]:
    return [file.relative_to(root) for package in PACKAGES for file in sorted((root / package).rglob("*.py"))]


def _lines(file: Path) -> list[bytes] | None:
    try:
        return file.read_bytes().splitlines()
    except OSError:
        return None
