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
    """The files that reach a stack, by their names in the repository."""

    changed: Collection[str] = ()
    """These changed files define the stack, or the stack copies or mounts them."""
    ignored: Sequence[str] = ()
    """The stack copies or mounts these files although git ignores them. Packages and caches are left out."""
    required: Sequence[str] = ()
    """The stack asks for these ignored files. The other ignored files merely lie among its sources."""
    uses_repository: bool = False
    """This is true if the stack copies or mounts a part of the repository, or if a changed file defines it."""


def stack_files(project: Project, files: ChangedFiles, built: Build) -> StackFiles:
    """Find the files that reach a stack. ``built`` has the ``project``, and is the working tree or a build.

    Raises UsageError if the stack bypasses what the build has made.
    """
    root = files.root
    tree = built.directory
    sources = list(host_sources(project))
    sources_in_tree = []
    for source in sources:
        if source.path.is_relative_to(tree):
            sources_in_tree.append(source)
        elif _has_any(source, root, built.products):
            raise UsageError(
                f"gate: both versions would use {source.path} in place of what --build makes; "
                "expected a path relative to the Compose file"
            )

    compose_files, variable_files = inputs.sources(project.files, project.settings)
    definitions = [Source(path.resolve()) for path in (*compose_files, *variable_files)]
    changed = _names_in_sources(files.changed, tree, [*sources_in_tree, *definitions])

    ignored = list(_ignored_files(files, sources))
    sources_with_ignored = [source for source in sources if _has_any(source, root, ignored)]
    wholly_ignored_sources = [
        source for source in sources_with_ignored if not _has_any(source, root, files.new)
    ]
    required = _names_in_sources(ignored, root, wholly_ignored_sources)
    return StackFiles(changed, ignored, required, uses_repository=bool(sources_in_tree or changed))


def _has_any(source: Source, root: Path, names: Iterable[str]) -> bool:
    return any(source.has(root / name) for name in names)


def _names_in_sources(names: Iterable[str], root: Path, sources: Sequence[Source]) -> list[str]:
    """Return the names of those files below ``root`` that one of the sources has."""
    return [name for name in names if any(source.has(root / name) for source in sources)]


def _ignored_files(files: ChangedFiles, sources: Sequence[Source]) -> Iterator[str]:
    """Yield the files of these sources that git ignores, unless both versions may share them."""
    for entry_name in files.ignored_entries():
        if files.may_share(entry_name):
            continue
        entry = files.root / entry_name
        overlapping_sources = [source for source in sources if _overlap(entry, source.path)]
        if not overlapping_sources:
            continue
        files_of_entry = sorted(files_below(entry).values()) if entry.is_dir() else [entry]
        for file in files_of_entry:
            name = file.relative_to(files.root).as_posix()
            is_used = any(source.has(file) for source in overlapping_sources) and file.name != ".gitignore"
            if is_used and not (files.may_share(name) or is_stored(file)):
                yield name


def _overlap(first: Path, second: Path) -> bool:
    """Return whether one of two paths contains the other."""
    return first.is_relative_to(second) or second.is_relative_to(first)
