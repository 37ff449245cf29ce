"""Finds the files that a node looked for in its version's copy, which lacks them because git ignores them."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from pathlib import Path

from harness.gating.versions.builds import Build
from harness.gating.versions.changed_files import ChangedFiles
from harness.planning.versions import is_ignored
from harness.storage.used_files import Used


def lacking_files(used: Used, builds: Iterable[Build], files: ChangedFiles) -> Iterator[str]:
    """Yield the names of these files. With them, the node could behave otherwise in the working tree."""
    for build in builds:
        for name in _looked_for(used, build.directory, files):
            path = files.root / name
            is_lacking = os.path.lexists(path) and not os.path.lexists(build.directory / name)
            if (
                is_lacking
                and not (files.is_output(path) or files.is_installed_or_cached(name))
                and is_ignored(files.root, path)
            ):
                yield name


def _looked_for(used: Used, copy: Path, files: ChangedFiles) -> Iterator[str]:
    """Yield the names that a node has asked for, and those that it would have found by listing a directory.

    A listing counts for the suffixes of the files that the node has read there, as in a search for modules or for
    ``conf.d/*.conf``.
    """
    for path in map(Path, used.missing):
        if path.is_relative_to(copy):
            yield path.relative_to(copy).as_posix()
    for directory in map(Path, used.directories):
        if directory.is_relative_to(copy):
            suffixes = {file.suffix for file in map(Path, used.files) if file.parent == directory}
            for file in sorted((files.root / directory.relative_to(copy)).glob("*")):
                if file.suffix in suffixes and file.is_file():
                    yield file.relative_to(files.root).as_posix()
