"""Compares what the builds, the nodes and the client have read with what each version contains.

This shows whether each version ran its own code, and which changed files nothing has read.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

from harness.errors import UsageError
from harness.gating.real.executing.runs import RealRun
from harness.gating.real.versions.contents import (
    DISTINCTIVE_BYTES,
    is_binary,
    is_executable,
    is_same,
    resembles,
    size,
)
from harness.gating.real.versions.stack_files import StackFiles
from harness.gating.versions.builds import NO_BUILD, Build
from harness.gating.versions.changed_files import IGNORED_FILE, ChangedFiles, is_installed
from harness.limitations import Kind, Limitation
from harness.live.third_party.versions import Version
from harness.storage.launch import read_launches
from harness.storage.used_files import read_used
from nemeses.types.upgrade import NEW, OLD
from splitbrain_io.english import listing

UNIT_TEST = re.compile(r"(^|/)(tests?/|__tests__/|test_[^/]*$|conftest\.py$)|[._](test|spec)\.\w+$")
BOOKKEEPING = (".gitignore", IGNORED_FILE)
"""files that, like unit tests, nothing is expected to read"""
NAMES_MAX = 3
WORDS = {OLD: "the base", NEW: "the change"}
MAKE_OR_LIST = (
    f"--build to make or copy it, or the base's {IGNORED_FILE} to list it if both versions may share it"
)
"""what is expected for a file that git ignores"""
OR_LIST = f"or the base's {IGNORED_FILE} to list that path if it cannot affect the system"
"""what is expected for a changed file that does not reach the nodes"""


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
    has_same_images: bool = False
    """whether the containers of both versions are the same"""
    stack: StackFiles = field(default_factory=StackFiles)
    is_traced: bool = False
    """whether any node's modules and data files were observed, and not only its programs"""
    by_nodes: dict[str, set[Path]] = field(default_factory=lambda: {OLD: set(), NEW: set()})
    by_client: set[Path] = field(default_factory=set)
    """what the working tree's client and checks have imported or opened"""
    by_own_client: set[Path] = field(default_factory=set)
    """the same for the base's own client; empty unless that is used"""
    scripts: set[Path] = field(default_factory=set)
    """the files of the working tree that commands gave to a third-party program to run"""

    def add(self, runs: Iterable[RealRun]) -> None:
        for run in runs:
            is_own = self._is_in_a_build(Path(run.spec.system), OLD)
            (self.by_own_client if is_own else self.by_client).update(run.client_files)
            for used in (one for entries in read_used(run.directory).values() for one in entries):
                self.by_nodes[used.version or NEW].update(map(Path, used.files))
                self.is_traced |= used.is_traced
            for launch in read_launches(run.directory).values():
                self.add_command(launch.command)

    def add_command(self, words: Sequence[str]) -> None:
        """Note the first argument of a command that names no file of a version, as in ``java -jar FILE``."""
        arguments = [word for word in words[1:] if not word.startswith("-")]
        versions = [Version(str(build.directory)) for build in self._all_builds()]
        if not arguments or any(_is_named(version, words) for version in versions):
            return
        paths = map(Path, arguments[0].split(os.pathsep))
        self.scripts.update(_resolved(path) for path in paths if path.is_absolute())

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
        return sorted({*of_client, *self.borrowed, *self._without_effect()})

    def of_test(self) -> list[str]:
        """Return the changed files of the client and the checks, except for the project's code that nodes run too."""
        names = self.changed_among(self.by_client)
        named = set(self.tests).intersection(self.files.changed)
        return sorted({*self.borrowed, *named, *self._not_in(self.by_nodes[NEW], names)})

    def unread(self) -> list[str]:
        """Return the changed files, apart from unit tests, that no build, node or client has read."""
        built = {name for copies in self.builds.values() for build in copies for name in build.read}
        return [name for name in self._not_run() if name not in built]

    def limitations(self) -> Iterator[Limitation]:
        """Yield what a pass lacks, apart from the ``unread`` files."""
        if names := self._only_for_unused_packages():
            lack = f"no node used a package that --build installed from {listing(names, NAMES_MAX)}"
            yield Limitation(Kind.NOT_EXERCISED, lack, "review that by hand", names=tuple(names))
        if names := self._ignored_in_use():
            lack = f"both versions used the working tree's {listing(names, NAMES_MAX)}, which git ignores"
            remedy = f"make that with --build, or list it in {IGNORED_FILE} if they may share it"
            yield Limitation(Kind.NOT_SEPARATED, lack, remedy, names=tuple(names[:NAMES_MAX]))

    def _without_effect(self) -> list[str]:
        """Return the changed files that were not seen to reach a node or the client, not even through a build."""
        if self.has_same_images:
            return self._not_run()
        return [*self.unread(), *self._only_for_unused_packages()]

    def _built_in_vain(self) -> list[str]:
        """Return the changed files that only the build has read, if nothing that it has made was used."""
        if not self.builds[NEW] or self.has_containers or self.command == NO_BUILD:
            return []
        used = self.by_client | self.by_nodes[NEW]
        products = (build.directory / name for build in self.builds[NEW] for name in build.products)
        if not used.isdisjoint(products) or any(self._is_installed_by_build(path, NEW) for path in used):
            return []
        return sorted(set(self._not_run()).difference(self.unread()))

    def _only_for_unused_packages(self) -> list[str]:
        """Return ``_built_in_vain`` if the builds differ only in installed packages, such as a linter."""
        names = self._built_in_vain()
        has_products = any(build.products for build in self._all_builds())
        return names if names and has_products and not any(map(self._differs, self._products)) else []

    def _ignored_in_use(self) -> list[str]:
        """Return the files that git ignores, and that nodes have taken from the working tree."""
        found = {
            name
            for version, used in self.by_nodes.items()
            for path in used
            if (name := self._ignored_name(path, version))
        }
        return sorted(found.union(self.stack.required))

    def _ignored_name(self, path: Path, version: str) -> str:
        """Return the name of a file of the working tree that a version lacks, unless it is known to be harmless."""
        if not path.is_relative_to(self.root) or self.files.is_output(path):
            return ""
        name = path.relative_to(self.root).as_posix()
        has_own = any((build.directory / name).exists() for build in self.builds[version])
        return "" if name in self.files.new or has_own or self.files.may_share(name) else name

    def _not_run(self) -> list[str]:
        used = self.by_client.union(self.by_own_client, *self.by_nodes.values())
        used.update(_resolved(self.root / name) for name in self.stack.changed)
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
            ignored = self.files.ignored_entries()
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
            if not any(is_same(path, self.root / name) for path in copies):
                raise UsageError(
                    f"gate: the client used {copies[0]}, an outdated copy of {name}; install the working tree "
                    "with `pip install -e`, or set PYTHONPATH"
                )
        if self.has_containers:  # what they get does not depend on how far a run came
            self._check_shared_code()

    def _objection(self, path: Path, version: str, own_names: Collection[str]) -> str:
        """Say why a version must not use this file from outside its copy; nothing if it may."""
        own = self.builds[version][0]
        if self._is_in_a_build(path):
            return "which belongs to the other version"
        if self.files.is_output(path):
            return ""
        if path.is_relative_to(self.root) and not is_installed(path, self.root):
            return self._objection_to_working_tree(path, version)
        if self._was_written_by_both_builds(path):
            return "which --build wrote for both versions; expected it to write into its own directory"
        if self._is_installed_by_build(path, version):
            return ""
        for name in self._originals(path):
            product = own.directory / name
            is_program = name in own.products and (is_executable(product) or is_binary(product))
            if is_program and _plain_name(path) in own_names:
                continue  # its own was used too, as by a script that starts a namesake
            if name in self._products:
                return f"but --build makes {name}; expected the node to run that"
            return f"an outside copy of {name}; use --build or `pip install -e`, or name the repository's"
        return ""

    def _objection_to_working_tree(self, path: Path, version: str) -> str:
        if self._ignored_name(path, version):
            is_run = is_executable(path) or path in self.scripts
            return f"which git ignores; expected {MAKE_OR_LIST}" if is_run else ""
        name = path.relative_to(self.root).as_posix()
        own = self.builds[version][0].directory / name
        if (name in self.files.new or own.exists()) and not is_same(path, own):
            return "in place of its own copy; expected a path relative to its directory"
        return ""

    def _originals(self, path: Path) -> Iterator[str]:
        """Yield the sources and products for which a file from elsewhere stands in."""
        for name in self._namesakes.get(_plain_name(path), ()):
            if self._is_build_of(path, name) if name in self._products else self._is_copy(path, name):
                yield name
        for name in self._by_size.get(size(path), ()):
            if any(is_same(path, file) for file in self._versions_of(name)) and self._differs(name):
                yield name

    def _is_build_of(self, path: Path, name: str) -> bool:
        """Return whether a file with the name of a product is another build of it.

        Two builds of a binary need have no content in common, and neither need two programs that commands find by
        their name. A module of some package has only its content to go by.
        """
        products = self._versions_of(name)
        if all(is_same(path, product) for product in products):
            return False
        is_command = is_executable(path) and "node_modules" not in path.parts
        if is_command and any(map(is_executable, products)):
            return True
        return any(map(is_binary, products)) if is_binary(path) else resembles(path, products)

    def _check_shared_code(self) -> None:
        """Raise UsageError if the change did not reach the nodes, and what both versions share may be why."""
        if (missed := self._without_effect()) and (ignored := self._ignored_in_use()):
            raise UsageError(
                f"gate: the nodes use {ignored[0]}, which git ignores, but not the changed {missed[0]}; "
                f"expected {MAKE_OR_LIST}"
            )
        if missed and self.has_same_images:
            raise UsageError(
                f"gate: both versions have the same images, although {missed[0]} differs; "
                f"expected the images to be built from it, {OR_LIST}"
            )

    def check_use(self) -> None:
        """Raise UsageError if nodes that worked did so without what their version contains or builds."""
        self._check_shared_code()
        unread = self.unread()
        is_used = self.has_containers or any(map(self._is_in_a_build, self.by_nodes[NEW]))
        if unread and not (is_used or self.changed_among(self.by_client)):
            raise UsageError(
                f"gate: no node used a file of {self.root}, and nothing read the changed {unread[0]}; "
                f"expected the nodes to run its code, {OR_LIST}"
            )
        if (in_vain := self._built_in_vain()) and not (is_used and self._only_for_unused_packages()):
            raise UsageError(
                f"gate: --build read the changed {in_vain[0]}, but no node used a file that it made in "
                f"{self.builds[NEW][0].directory}; expected it to write the nodes' programs there, {OR_LIST}"
            )

    def check_failed_base(self) -> None:
        """Raise UsageError if the base of a stack may have failed for lack of what git ignores."""
        ignored = self.stack.required or self.stack.ignored
        if ignored and not self.has_same_images:
            raise UsageError(
                f"gate: the base fails, and lacks what git ignores, but the change's containers get "
                f"{listing(ignored, NAMES_MAX)}; expected --build to make what they need, or to be `{NO_BUILD}`"
            )

    @cached_property
    def _products(self) -> dict[str, None]:
        """What the builds have made, in order, without links and installed packages."""
        return dict.fromkeys(
            name
            for build in self._all_builds()
            for name in build.products
            if not ((file := build.directory / name).is_symlink() or is_installed(file, build.directory))
        )

    @cached_property
    def _namesakes(self) -> dict[str, list[str]]:
        """The sources and products of both versions by their plain names."""
        found: dict[str, list[str]] = {}
        for name in dict.fromkeys((*self.files.old, *self.files.new, *self._products)):
            if not self.files.needs_no_run(name):
                found.setdefault(_plain_name(Path(name)), []).append(name)
        return found

    @cached_property
    def _by_size(self) -> dict[int, list[str]]:
        """The changed files and the products by their sizes in both versions, unless they are small in one."""
        found: dict[int, list[str]] = {}
        for name in (*self.files.changed, *self._products):
            sizes = set(map(size, self._versions_of(name)))
            if min(sizes) >= DISTINCTIVE_BYTES and not self.files.needs_no_run(name):
                for one in sizes:
                    found.setdefault(one, []).append(name)
        return found

    def _versions_of(self, name: str) -> tuple[Path, Path]:
        of_new = self.builds[NEW][0].directory if self.builds[NEW] else self.root
        return self.builds[OLD][0].directory / name, of_new / name

    def _differs(self, name: str) -> bool:
        return not is_same(*self._versions_of(name))

    def _all_builds(self) -> list[Build]:
        return [*self.builds[OLD], *self.builds[NEW]]

    def _is_in_a_build(self, path: Path, version: str = "") -> bool:
        builds = self.builds[version] if version else self._all_builds()
        return any(path.is_relative_to(build.directory) for build in builds)

    def _is_installed_by_build(self, path: Path, version: str) -> bool:
        """Return whether a version's build wrote an outside file for that version alone, as Poetry does."""
        users = [one for one, used in self.by_nodes.items() if path in used]
        is_outside = not (self._is_in_a_build(path) or path.is_relative_to(self.root))
        return users == [version] and is_outside and _was_written_by(path, self.builds[version])

    def _was_written_by_both_builds(self, path: Path) -> bool:
        """Return whether both versions use a file that a later build has replaced, as ``go install`` does."""
        later = sorted(self._all_builds(), key=lambda build: build.period)[1:]
        return all(path in used for used in self.by_nodes.values()) and _was_written_by(path, later)

    def _is_copy(self, path: Path, name: str) -> bool:
        """Return whether a file has the name of one in the repository, and most lines of a version of that."""
        if path.name != Path(name).name:
            return False
        if self.names([path]):
            return path == self.root / name
        return resembles(path, self._versions_of(name))


def _was_written_by(path: Path, builds: Iterable[Build]) -> bool:
    periods = (build.period for build in builds)
    return path.exists() and any(began <= path.stat().st_ctime <= ended for began, ended in periods)


def _is_named(version: Version, words: Sequence[str]) -> bool:
    """Return whether a command names a program or a file of a version."""
    start = version.working_directory or version.directory
    relative = (start / word for word in words if not Path(word).is_absolute())
    is_inside = any(str(version.directory) in word for word in words) or any(map(os.path.isfile, relative))
    return is_inside or bool(version.which(words[0]))


def _plain_name(path: Path) -> str:
    """Return a file's name without a version, as ``libkv.so`` for ``libkv.so.1.0``."""
    return re.sub(r"(?<=\.so)(\.\d+)+$", "", path.name)


def _resolved(path: Path) -> Path:
    return Path(os.path.realpath(path))  # unlike Path.resolve, this tolerates a loop of links
