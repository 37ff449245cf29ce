"""Records which commit of the user's project a run has tested (``made_by.project`` in ``run.yaml``)."""

from __future__ import annotations

import os
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any

import msgspec

from harness.errors import UsageError
from harness.planning import versions
from harness.planning.spec import RunSpec
from splitbrain_loader.names import ROOT

KEY = "project"
SUFFIX = ".commit"
"""A file with this suffix, beside the build of a commit, has that commit's record."""


class ProjectCommit(msgspec.Struct, frozen=True):
    name: str
    """This is the name of the repository's directory."""
    commit: str
    has_changes: bool = False
    """Whether the working tree differed from the commit."""

    def __str__(self) -> str:
        changes = ", with uncommitted changes" if self.has_changes else ""
        return f"{self.name} at commit {versions.label(self.commit)}{changes}"


def entry(spec: RunSpec, *, has_user_files: bool) -> dict[str, Any]:
    """Return the entry of ``made_by``. It is empty if nothing of a repository takes part in the run."""
    here = Path.cwd()
    if spec.version is not None:
        found = _of_version(spec.version, here)
    elif not (has_user_files or spec.build or here.is_relative_to(ROOT)):
        found = None
    else:  # Simulated runs are too short to ask git for each.
        found = _cached(here) if spec.simulated else _of_working_tree(here)
    return {} if found is None else {KEY: msgspec.to_builtins(found)}


def recorded(made_by: Mapping[str, Any]) -> ProjectCommit | None:
    try:
        return msgspec.convert(made_by.get(KEY), ProjectCommit | None)
    except msgspec.ValidationError:
        return None


def record_build(directory: Path, repository: Path, commit: str) -> None:
    """Note that ``directory`` is a build of this commit."""
    directory.with_suffix(SUFFIX).write_bytes(msgspec.json.encode(ProjectCommit(_name(repository), commit)))


def _of_version(version: str, here: Path) -> ProjectCommit | None:
    if versions.label(version) != version:
        working = _cached(here)
        return working and ProjectCommit(working.name, version)
    try:
        return msgspec.json.decode(Path(version).with_suffix(SUFFIX).read_bytes(), type=ProjectCommit)
    except OSError, ValueError, msgspec.MsgspecError:
        return None


def _of_working_tree(here: Path) -> ProjectCommit | None:
    root = next((one for one in (here, *here.parents) if os.path.lexists(one / ".git")), None)
    if root is None:
        return None
    try:
        status = versions.git(root, "status", "--porcelain=v2", "--branch", "--no-ahead-behind", "-z")
    except UsageError:
        return None
    first, *entries = status.split("\0")
    commit = first.removeprefix("# branch.oid ")
    has_changes = any(entry and not entry.startswith("#") and "__pycache__" not in entry for entry in entries)
    return None if commit == "(initial)" else ProjectCommit(_name(root), commit, has_changes)


_cached = cache(_of_working_tree)


def _name(repository: Path) -> str:
    return os.fsencode(repository.name).decode(errors="replace")
