"""Records which commit of the user's project a run has tested (``made_by.project`` in ``run.yaml``)."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any

import msgspec

from harness.errors import UsageError
from harness.planning import versions, working_build
from harness.planning.cache import cache_directory
from harness.planning.project_root import repository_around
from harness.planning.spec import RunSpec
from splitbrain_loader.names import ROOT

KEY = "project"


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
    elif versions.is_stack(spec) and (built := _of_build(spec.system)):
        found = built
    elif not (has_user_files or spec.build or here.is_relative_to(ROOT)):
        found = None
    else:  # Simulated runs are too short to ask git for each.
        found = _cached(here) if spec.simulated else _of_working_tree(here)
        if found and spec.build and not spec.simulated and working_build.is_outdated():
            found = msgspec.structs.replace(found, has_changes=True)
    return {} if found is None else {KEY: msgspec.to_builtins(found)}


def tested_by(spec: RunSpec) -> ProjectCommit | None:
    """Return the commit of the project in which a command tests this system now."""
    return recorded(entry(spec, has_user_files=True))


def recorded(made_by: Mapping[str, Any]) -> ProjectCommit | None:
    try:
        return msgspec.convert(made_by.get(KEY), ProjectCommit | None)
    except msgspec.ValidationError:
        return None


def has_file(project: ProjectCommit, file: Path) -> bool:
    """Return whether the commit has a file of the working tree, with its present content."""
    try:
        committed = versions.git(
            file.parent, "rev-parse", "--verify", "--end-of-options", f"{project.commit}:./{file.name}"
        )
        return committed == versions.git(file.parent, "hash-object", "--", file.name)
    except UsageError:
        return False


def record_build(place: str, repository: Path, commit: str) -> None:
    """Note that a directory, an image or the copy of a Compose file is a build of this commit."""
    file = _file_of(place)
    file.parent.mkdir(0o700, parents=True, exist_ok=True)
    file.write_bytes(msgspec.json.encode(ProjectCommit(_name(repository), commit)))


def _file_of(place: str) -> Path:
    return cache_directory() / "built-commits" / hashlib.sha256(os.fsencode(place)).hexdigest()[:20]


def _of_build(place: str) -> ProjectCommit | None:
    try:
        return msgspec.json.decode(_file_of(place).read_bytes(), type=ProjectCommit)
    except OSError, msgspec.DecodeError:
        return None


def _of_version(version: str, here: Path) -> ProjectCommit | None:
    if versions.label(version) == version:
        return _of_build(version)
    working = _cached(here)
    return working and ProjectCommit(working.name, version)


def _of_working_tree(here: Path) -> ProjectCommit | None:
    root = repository_around(here)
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
