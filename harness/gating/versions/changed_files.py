"""Lists the files in which two versions of a real system differ, and those of them that need no run."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Callable, Collection
from fnmatch import fnmatchcase
from functools import cache, cached_property
from pathlib import Path, PurePosixPath

from harness.failures import committed_records
from harness.gating.versions import acceptance
from harness.gating.versions.builds import digest, files_below
from harness.gating.versions.change import DOCUMENTATION_SUFFIXES, Change
from harness.planning import compose_upgrades, versions
from harness.planning.cache import cache_directory
from harness.planning.project_root import PROJECT_FILE
from splitbrain_io.stored_files import is_stored

IGNORED_FILE = "splitbrain-ignored.txt"
"""lists the paths that cannot affect a system; only the base's counts, so that a change cannot exempt itself"""
NEVER_RUN = (
    *(f"*{suffix}" for suffix in DOCUMENTATION_SUFFIXES),
    *(".github/workflows/*.yml", ".github/workflows/*.yaml", ".gitlab-ci.yml", acceptance.FILE),
    *(f"{parents}{committed_records.DIRECTORY}/*.yaml" for parents in ("", "*/")),
    "splitbrain/splitbrain-*.whl",  # the generated workflow installs it
)
JUNIT_FILE = "junit.xml"
"""the name in CI, whose artifact is unpacked in a clone"""
UNIT_TEST = re.compile(r"(^|/)(tests?/|__tests__/|test_[^/]*$|conftest\.py$)|[._](test|spec)\.\w+$")
"""This matches the names of unit tests, which no build, node or client is expected to read."""
BOOKKEEPING = (".gitignore", IGNORED_FILE, PROJECT_FILE)
"""No build, node or client is expected to read these files."""


class ChangedFiles:
    """The files of the base and of the working tree by their names, without the gate's own ``outputs``."""

    def __init__(self, change: Change, outputs: Collection[Path]) -> None:
        self.root = change.root
        self._outputs = outputs
        self._cache = cache_directory()
        self.old = files_below(change.tree)
        self.new = _working_files(change.root, self.is_output)
        # A sparse checkout lacks these only on the disk.
        absent = versions.absent_files(change.root)
        self.new |= {name: file for name, file in self.old.items() if change.root / name in absent}
        self._ignored = _patterns(change.before(change.root / IGNORED_FILE), f"{IGNORED_FILE} of the base")
        differing = list(filter(self._differs, sorted(self.old.keys() | self.new.keys())))
        self.skipped = list(filter(self.needs_no_run, differing))
        self.changed = [name for name in differing if not self.needs_no_run(name)]

    @property
    def expected_to_be_read(self) -> list[str]:
        """The changed files, apart from unit tests and ``BOOKKEEPING``."""
        return [
            name for name in self.changed if Path(name).name not in BOOKKEEPING and not UNIT_TEST.search(name)
        ]

    def needs_no_run(self, name: str) -> bool:
        return _is_listed(name, self._ignored) or any(fnmatchcase(name, pattern) for pattern in NEVER_RUN)

    @cached_property
    def listed_ignored(self) -> dict[str, Path]:
        """The files that git ignores and the working tree's list names. The copies of both versions get them.

        A line for a tracked directory, such as ``frontend``, does not name what is ignored in it.
        """
        if IGNORED_FILE not in self.new:
            return {}
        patterns = _patterns(self.new[IGNORED_FILE].read_bytes(), IGNORED_FILE)
        files: dict[str, Path] = {}
        for entry in self.ignored_entries():
            name, path = entry.rstrip("/"), self.root / entry
            naming = [line for line in patterns if fnmatchcase(name, line) or line.startswith(f"{name}/")]
            if naming and not self.is_installed_or_cached(name):
                below = files_below(path) if entry.endswith("/") else {"": path}
                files |= {
                    entry + rest: file for rest, file in below.items() if _is_listed(entry + rest, naming)
                }
        return files

    def is_output(self, path: Path) -> bool:
        """Return whether Splitbrain has written a file. Others in the store's directory are the project's."""
        is_result = path in self._outputs or path.name == JUNIT_FILE
        return is_result or path.is_relative_to(self._cache) or is_stored(path)

    def private(self) -> list[str]:
        """Return the differing files whose content must stay out of the store, which CI publishes.

        Jobs write credentials into new files, and into tracked ones such as ``.npmrc``.
        """
        public = {*versions.tracked_files(self.root), *self.old}
        if os.environ.get("CI"):
            flags = ("-z", "--name-only", "--no-renames", "--ignore-submodules")
            public.difference_update(versions.git(self.root, "diff", *flags, "HEAD", "--").split("\0"))
        return [name for name in (*self.changed, *self.skipped) if name in self.new and name not in public]

    def may_share(self, name: str) -> bool:
        """Return whether a path that git ignores is installed, in a cache, or listed as harmless."""
        return self.is_installed_or_cached(name) or self.needs_no_run(name) or name in self.listed_ignored

    def is_installed_or_cached(self, name: str) -> bool:
        paths = [self.root / name, *(self.root / one for one in PurePosixPath(name).parents[:-1])]
        is_generated = any(map(compose_upgrades.is_generated_directory, paths))
        return is_generated or any(map(_has_packages, paths))

    def ignored_entries(self) -> list[str]:
        """Return the files and whole directories that git ignores, except for caches and the gate's outputs."""
        paths = {name: self.root / name for name in versions.ignored_entries(self.root)}
        return [
            name
            for name, path in paths.items()
            if not any(map(path.is_relative_to, (*self._outputs, self._cache)))
            if not (is_stored(path) or compose_upgrades.is_generated_directory(path))
        ]

    def _differs(self, name: str) -> bool:
        return (
            name not in self.old or name not in self.new or digest(self.old[name]) != digest(self.new[name])
        )


def _patterns(content: bytes, description: str) -> list[str]:
    lines = acceptance.lines(content, description)
    paths = (line.removeprefix("./").strip("/") for line in lines if not line.startswith("#"))
    return list(filter(None, paths))


def _is_listed(name: str, patterns: Collection[str]) -> bool:
    paths = [name, *map(str, PurePosixPath(name).parents[:-1])]
    return any(fnmatchcase(path, pattern) for path in paths for pattern in patterns)


def is_installed(path: Path, tree: Path) -> bool:
    """Return whether a file of a tree is in a directory of installed packages."""
    return any(_has_packages(tree / parent) for parent in path.relative_to(tree).parents[:-1])


def _has_packages(directory: Path) -> bool:
    is_environment = any(os.path.lexists(directory / mark) for mark in ("pyvenv.cfg", "conda-meta"))
    return is_environment or directory == Path(sys.prefix) or directory.name == "node_modules"


def _working_files(root: Path, is_output: Callable[[Path], bool]) -> dict[str, Path]:
    """Return the files that git tracks, and those that it would add unless tests have generated them."""
    is_generated = cache(lambda directory: compose_upgrades.is_generated_directory(root / directory))
    untracked = (
        Path(inner, name)
        for inner in ("", *versions.checked_out_submodules(root))
        for name in versions.untracked_files(root / inner)
    )
    added = [
        name.as_posix()
        for name in untracked
        if not is_output(root / name)
        if not any(map(is_generated, reversed(name.parents[:-1])))
    ]
    paths = {
        name: root / name for name in (*versions.tracked_files(root), *added) if not name.endswith(".pyc")
    }
    return {name: path for name, path in paths.items() if path.is_symlink() or path.is_file()}
