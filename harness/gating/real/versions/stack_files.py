"""Finds the files of the repository that reach a Compose stack. What a container reads cannot be observed."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from harness.errors import UsageError
from harness.gating.versions.builds import Build, files_below
from harness.gating.versions.changed_files import ChangedFiles
from harness.systems.compose import inputs
from harness.systems.compose.changes import Source, host_sources
from harness.systems.compose.project import Project
from splitbrain_io.stored_files import is_stored


class StackFiles(NamedTuple):
    """Files by their names in the repository."""

    changed: Collection[str] = ()
    """the changed files that define the stack, or that it copies or mounts"""
    ignored: Sequence[str] = ()
    """the files that it copies or mounts although git ignores them, except installed packages and caches"""
    required: Sequence[str] = ()
    """those of them that it asks for, as opposed to those that merely lie among its sources"""
    uses_repository: bool = False


def stack_files(project: Project, files: ChangedFiles, built: Build) -> StackFiles:
    """``built`` is the directory of the ``project``: the working tree, or a build. Raises UsageError."""
    root, tree = files.root, built.directory
    sources = list(host_sources(project))
    inside = [source for source in sources if source.path.is_relative_to(tree)]
    for source in sources:
        if source not in inside and _has_any(source, root, built.products):
            raise UsageError(
                f"gate: both versions would use {source.path} in place of what --build makes; "
                "expected a path relative to the Compose file"
            )
    defining = [
        Source(path.resolve()) for some in inputs.sources(project.files, project.settings) for path in some
    ]
    changed = [name for name in files.changed if any(one.has(tree / name) for one in (*inside, *defining))]
    ignored = list(_ignored_files(files, sources))
    with_ignored = [source for source in sources if _has_any(source, root, ignored)]
    only_ignored = [source for source in with_ignored if not _has_any(source, root, files.new)]
    required = [name for name in ignored if any(source.has(root / name) for source in only_ignored)]
    return StackFiles(changed, ignored, required, uses_repository=bool(inside or changed))


def _has_any(source: Source, root: Path, names: Iterable[str]) -> bool:
    return any(source.has(root / name) for name in names)


def _ignored_files(files: ChangedFiles, sources: Sequence[Source]) -> Iterator[str]:
    for entry in (files.root / name for name in files.ignored_entries() if not files.may_share(name)):
        near = [one for one in sources if entry.is_relative_to(one.path) or one.path.is_relative_to(entry)]
        below = sorted(files_below(entry).values()) if near and entry.is_dir() else [entry]
        for file in below:
            name = file.relative_to(files.root).as_posix()
            is_used = any(source.has(file) for source in near) and file.name != ".gitignore"
            if is_used and not (files.may_share(name) or is_stored(file)):
                yield name
