"""Compares what the builds, the nodes and the client have read with what each version contains.

This shows whether each version ran its own code, and which changed files nothing has read.
"""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

from harness.errors import UsageError
from harness.gating.real.builds import NO_BUILD, Build, is_program
from harness.gating.real.changed_files import IGNORED_FILE, ChangedFiles
from harness.gating.real.runs import Run
from harness.planning.compose_upgrades import is_generated_directory
from harness.planning.versions import git
from harness.storage.used_files import read_used
from nemeses.phrases import listing
from nemeses.types.upgrade import NEW, OLD

UNIT_TEST = re.compile(r"(^|/)(tests?/|__tests__/|test_[^/]*$|conftest\.py$)|[._](test|spec)\.\w+$")
BOOKKEEPING = (".gitignore", IGNORED_FILE)
"""files that, like unit tests, nothing is expected to read"""
DISTINCTIVE_BYTES = 200
"""an unchanged file that is shorter, such as an ``__init__.py``, may equal another project's by chance"""
WORDS = {OLD: "the base", NEW: "the change"}


@dataclass
class Evidence:
    """``builds`` has the copies of the repository ``root`` for each version, the one without marks first."""

    root: Path
    files: ChangedFiles
    builds: Mapping[str, list[Build]]
    command: str | None
    borrowed: Collection[str] = ()
    """the new files that the base has from the working tree"""
    tests: Collection[str] = ()
    """the client file and the files of the checks"""
    has_containers: bool = False
    """whether nodes run in containers that are built from the repository, or that mount a part of it"""
    is_traced: bool = False
    """whether any node's modules and data files were observed, and not only its programs"""
    by_nodes: dict[str, set[Path]] = field(default_factory=lambda: {OLD: set(), NEW: set()})
    by_client: set[Path] = field(default_factory=set)
    """what the working tree's client and checks have imported or opened"""
    by_own_client: set[Path] = field(default_factory=set)
    """the same for the base's own client; empty unless that is used"""

    def add(self, runs: Iterable[Run]) -> None:
        for run in runs:
            is_own = self._is_in_a_build(Path(run.spec.system), OLD)
            (self.by_own_client if is_own else self.by_client).update(run.client_files)
            for used in (one for entries in read_used(run.directory).values() for one in entries):
                self.by_nodes[used.version or NEW].update(map(Path, used.files))
                self.is_traced |= used.is_traced

    def names(self, paths: Iterable[Path]) -> list[str]:
        """Return the names of those of these paths that are source files in the working tree."""
        inside = (path.relative_to(self.root).as_posix() for path in paths if path.is_relative_to(self.root))
        return sorted(name for name in inside if name in self.files.new)

    def changed_among(self, paths: Collection[Path]) -> list[str]:
        """Return the changed files that are among ``paths``, or of which an installed copy is."""
        outside = [path for path in paths if not self._is_in_a_build(path)]
        return [name for name in self.files.changed if any(self._is_copy(one, name) for one in outside)]

    def shared(self) -> list[str]:
        """Return the changed files whose old content the base was not seen to use."""
        of_client = self.changed_among(self.by_own_client or self.by_client)
        return sorted({*of_client, *self.borrowed, *self.unread()})

    def of_test(self) -> list[str]:
        """Return the changed files of the client and the checks, except for the project's code that nodes run too."""
        names = self.changed_among(self.by_client)
        named = set(self.tests).intersection(self.files.changed)
        return sorted({*self.borrowed, *named, *self._not_in(self.by_nodes[NEW], names)})

    def unread(self) -> list[str]:
        """Return the changed files, apart from unit tests, that no build, node or client has read."""
        built = {name for copies in self.builds.values() for build in copies for name in build.read}
        return [name for name in self._not_run() if name not in built]

    def _not_run(self) -> list[str]:
        used = self.by_client.union(self.by_own_client, *self.by_nodes.values())
        names = (name for name in self.files.changed if Path(name).name not in BOOKKEEPING)
        return self._not_in(used, [name for name in names if not UNIT_TEST.search(name)])

    def _not_in(self, used: set[Path], names: Iterable[str]) -> list[str]:
        trees = [self.root, *(build.directory for build in self._all_builds())]
        return [name for name in names if used.isdisjoint(_resolved(tree / name) for tree in trees)]

    @contextmanager
    def naming_ignored_files(self) -> Iterator[None]:
        """Add to a UsageError what the copies lack, because a node that does not work may need that."""
        try:
            yield
        except UsageError as e:
            flags = ("-z", "--others", "--ignored", "--exclude-standard", "--directory")
            listed = filter(None, git(self.root, "ls-files", *flags).split("\0"))
            names = (
                name for name in listed if not any(map((self.root / name).is_relative_to, self.files.outputs))
            )
            ignored = [name for name in names if not is_generated_directory(self.root / name)]
            if not (ignored and self.builds[NEW]):
                raise
            lacking = (
                f"the versions' copies lack what git ignores ({listing(ignored, 3)}), unless --build makes it"
            )
            raise UsageError(f"{e}; {lacking}") from e

    def check_copies(self) -> None:
        """Raise UsageError if a node or the client used a file in place of its version's own."""
        for version, used in self.by_nodes.items():
            own = {path for path in used if self._is_in_a_build(path, version)}
            own_names = set(map(_plain_name, own))
            for path in sorted(used - own):
                if why := self._objection(path, version, own_names):
                    raise UsageError(f"gate: a node of {WORDS[version]} used {path}, {why}")
        for name in self.changed_among(self.by_client):
            copies = [path for path in self.by_client if self._is_copy(path, name)]
            if not any(_content(path) == _content(self.root / name) for path in copies):
                raise UsageError(
                    f"gate: the client used {copies[0]}, an outdated copy of {name}; install the working tree "
                    "with `pip install -e`, or set PYTHONPATH"
                )

    def _objection(self, path: Path, version: str, own_names: Collection[str]) -> str:
        """Say why a version must not use this file from outside its copy; nothing if it may."""
        own = self.builds[version][0]
        if self._is_in_a_build(path):
            return "which belongs to the other version"
        if any(map(path.is_relative_to, self.files.outputs)):
            return ""
        if path.is_relative_to(self.root) and not _is_installed(path, self.root):
            name = path.relative_to(self.root).as_posix()
            if name in self.files.new or (own.directory / name).exists():
                is_same = _content(path) == _content(own.directory / name)
                return (
                    "" if is_same else "in place of its own copy; expected a path relative to its directory"
                )
            return "which git ignores; expected --build to make or copy it" if is_program(path) else ""
        if self._was_written_by_both_builds(path):
            return "which --build wrote for both versions; expected it to write into its own directory"
        for name in self._namesakes.get(_plain_name(path), ()):
            if name in own.products and is_program(own.directory / name):
                if _plain_name(path) not in own_names:  # else it may be a script that starts this namesake
                    return f"but --build makes {name}; expected the node to run that"
            elif self._is_copy(path, name):
                return f"an outside copy of {name}; use --build or `pip install -e`, or name the repository's"
        return ""

    def check_use(self) -> None:
        """Raise UsageError if nodes that worked did so without what their version contains or builds."""
        unread = self.unread()
        is_used = self.has_containers or any(map(self._is_in_a_build, self.by_nodes[NEW]))
        if unread and not (is_used or self.changed_among(self.by_client)):
            raise UsageError(
                f"gate: no node used a file of {self.root}, and nothing read the changed {unread[0]}; "
                f"expected the nodes to run its code, or {IGNORED_FILE} to list that path"
            )
        only_built = sorted(set(self._not_run()).difference(unread))
        products = (build.directory / name for build in self.builds[NEW] for name in build.products)
        is_observed = self.builds[NEW] and not self.has_containers and self.command != NO_BUILD
        if is_observed and only_built and (self.by_client | self.by_nodes[NEW]).isdisjoint(products):
            raise UsageError(
                f"gate: --build read the changed {only_built[0]}, but no node used a file that it made in "
                f"{self.builds[NEW][0].directory}; expected it to write the nodes' programs there"
            )

    @cached_property
    def _namesakes(self) -> dict[str, list[str]]:
        """The sources and products of both versions by their plain names, without links and installed packages."""
        products = [
            name
            for build in self._all_builds()
            for name in build.products
            if not ((file := build.directory / name).is_symlink() or _is_installed(file, build.directory))
        ]
        found: dict[str, list[str]] = {}
        for name in dict.fromkeys((*self.files.old, *self.files.new, *products)):
            if not self.files.needs_no_run(name):
                found.setdefault(_plain_name(Path(name)), []).append(name)
        return found

    def _all_builds(self) -> list[Build]:
        return [*self.builds[OLD], *self.builds[NEW]]

    def _is_in_a_build(self, path: Path, version: str = "") -> bool:
        builds = self.builds[version] if version else self._all_builds()
        return any(path.is_relative_to(build.directory) for build in builds)

    def _was_written_by_both_builds(self, path: Path) -> bool:
        """Return whether both versions use a file that a later build has replaced, as ``go install`` does."""
        if not (path.exists() and all(path in used for used in self.by_nodes.values())):
            return False
        later = sorted({build.period for build in self._all_builds()})[1:]
        return any(began <= path.stat().st_ctime <= ended for began, ended in later)

    def _is_copy(self, path: Path, name: str) -> bool:
        """Return whether a file has the name of one in the repository, and most lines of a version of that."""
        if path.name != Path(name).name:
            return False
        if self.names([path]):
            return path == self.root / name
        lines = set(_content(path).splitlines())
        of_new = self.builds[NEW][0].directory if self.builds[NEW] else self.root
        contents = {_content(tree / name) for tree in (self.builds[OLD][0].directory, of_new)}
        least = 1 if len(contents) > 1 else DISTINCTIVE_BYTES
        for content in contents:
            own = set(content.splitlines())
            common = _size(lines & own)
            if common >= least and 2 * common > max(_size(lines), _size(own)):
                return True
        return False


def _plain_name(path: Path) -> str:
    """Return a file's name without a version, as ``libkv.so`` for ``libkv.so.1.0``."""
    return re.sub(r"(?<=\.so)(\.\d+)+$", "", path.name)


def _is_installed(path: Path, tree: Path) -> bool:
    """Return whether a file of a tree is in a directory of installed packages."""
    directories = (tree / parent for parent in path.relative_to(tree).parents[:-1])
    return any(
        one == Path(sys.prefix) or one.name == "node_modules" or (one / "pyvenv.cfg").exists()
        for one in directories
    )


def _resolved(path: Path) -> Path:
    return Path(os.path.realpath(path))  # unlike Path.resolve, this tolerates a loop of links


def _size(lines: Iterable[bytes]) -> int:
    return sum(map(len, lines))


def _content(file: Path) -> bytes:
    try:
        return file.read_bytes()
    except OSError:
        return b""
