"""Compares what the builds, the nodes and the client have read with what each version contains.

This shows whether each version ran its own code, and which changed files nothing has read.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

from harness.errors import UsageError
from harness.gating.real.executing.runs import RealRun
from harness.gating.real.versions.lacking_files import lacking_files
from harness.gating.real.versions.stack_files import StackFiles
from harness.gating.versions.builds import NO_BUILD, Build
from harness.gating.versions.changed_files import IGNORED_FILE, ChangedFiles, is_installed
from harness.gating.versions.file_comparison import (
    DISTINCTIVE_BYTES,
    is_binary,
    is_executable,
    is_same,
    resembles,
    size,
)
from harness.limitations import Kind, Limitation
from harness.storage.used_files import read_used
from nemeses.types.upgrade import NEW, OLD
from splitbrain_io.english import listing

NAMES_MAX = 3
"""A message lists at most this many files."""
WORDS = {OLD: "the base", NEW: "the change"}
OR_LIST = f"or the base's {IGNORED_FILE} to list that path if it cannot affect the system"
"""An error ends with this advice if it is about a changed file that does not reach the nodes."""


@dataclass
class Evidence:
    """Collects the files that the runs have used, and checks that each version has used its own.

    A *name* is a file's path relative to the repository. A *product* is a file that a build has made or changed.
    """

    root: Path
    """This is the root of the repository's working tree."""
    files: ChangedFiles
    builds: Mapping[str, list[Build]]
    """This maps each version to its copies of the repository. The copy without marks comes first."""
    command: str | None
    """This is the command of ``--build``."""
    borrowed: Collection[str] = ()
    """The base has these new files from the working tree."""
    tests: Collection[str] = ()
    """These are the client file and the files of the checks."""
    has_containers: bool = False
    """This is true if nodes run in containers that are built from the repository, or that mount a part of it."""
    has_same_images: bool = False
    """This is true if the containers of both versions are the same."""
    stack: StackFiles = field(default_factory=StackFiles)
    is_traced: bool = False
    """This is true if some node's modules and data files were observed, and not only its programs."""
    by_nodes: dict[str, set[Path]] = field(default_factory=lambda: {OLD: set(), NEW: set()})
    """This maps each version to the files that its nodes have used."""
    by_client: set[Path] = field(default_factory=set)
    """The working tree's client and checks have imported or opened these files."""
    by_own_client: set[Path] = field(default_factory=set)
    """The base's own client, if that is used, has imported or opened these files."""
    lacking: set[str] = field(default_factory=set)
    """Nodes have looked for the files with these names, which the copies lack because git ignores them."""

    # These methods collect the evidence.

    def add(self, runs: Iterable[RealRun]) -> None:
        """Note the files that the clients and the nodes of these runs have used."""
        for run in runs:
            has_client_of_base = self._is_in_a_build(Path(run.spec.system), OLD)
            if has_client_of_base:
                self.by_own_client.update(run.client_files)
            else:
                self.by_client.update(run.client_files)
            for records_of_node in read_used(run.directory).values():
                for record in records_of_node:
                    version = record.version or NEW
                    self.by_nodes[version].update(Path(file) for file in record.files)
                    self.is_traced |= record.is_traced
                    self.lacking.update(lacking_files(record, self.builds[version], self.files))

    # These methods say which files were used, and which were not.

    def names(self, paths: Iterable[Path]) -> list[str]:
        """Return the names of those of these paths that are source files in the working tree."""
        names = [self._name_of(path) for path in paths if path.is_relative_to(self.root)]
        return sorted(name for name in names if name in self.files.new)

    def changed_among(self, paths: Collection[Path]) -> list[str]:
        """Return the changed files that are among ``paths``, or of which an installed copy is."""
        outside_builds = [path for path in paths if not self._is_in_a_build(path)]
        return [
            name for name in self.files.changed if any(self._is_copy(path, name) for path in outside_builds)
        ]

    def shared(self) -> list[str]:
        """Return the changed files whose old content the base was not seen to use."""
        used_by_client_of_base = self.by_own_client or self.by_client
        through_client = self.changed_among(used_by_client_of_base)
        return sorted({*through_client, *self.borrowed, *self._changed_without_effect()})

    def of_test(self) -> list[str]:
        """Return the changed files of the client and the checks, except for the project's code that nodes run too."""
        used_by_client = self.changed_among(self.by_client)
        used_only_by_client = self._unused_names(used_by_client, self.by_nodes[NEW])
        changed_tests = set(self.tests).intersection(self.files.changed)
        return sorted({*self.borrowed, *changed_tests, *used_only_by_client})

    def unread(self) -> list[str]:
        """Return the changed files, apart from unit tests, that no build, node or client has read."""
        read_by_builds = {name for build in self._all_builds() for name in build.read}
        return [name for name in self._changed_but_not_run() if name not in read_by_builds]

    def is_change_used(self) -> bool:
        """Return whether a changed file has reached a node or the client, directly or through a build."""
        unused = self._unused_names(self.files.changed, self._used_directly())
        if len(unused) < len(self.files.changed):
            return True
        read_by_builds = {name for build in self._all_builds() for name in build.read}
        return bool(read_by_builds.intersection(unused).difference(self._changed_only_for_unused_packages()))

    def limitations(self) -> Iterator[Limitation]:
        """Yield what a pass lacks, apart from the ``unread`` files."""
        if names := self._changed_only_for_unused_packages():
            lack = f"no node used a package that --build installed from {listing(names, NAMES_MAX)}"
            yield Limitation(Kind.UNTRIED, lack, "review that by hand", names=tuple(names))

    def _changed_but_not_run(self) -> list[str]:
        """Return the changed files, apart from unit tests, that no node or client has used directly."""
        return self._unused_names(self.files.expected_to_be_read, self._used_directly())

    def _used_directly(self) -> set[Path]:
        used = self.by_client | self.by_own_client
        for used_by_nodes in self.by_nodes.values():
            used |= used_by_nodes
        used.update(_resolved(self.root / name) for name in self.stack.changed)
        return used

    def _unused_names(self, names: Iterable[str], used: set[Path]) -> list[str]:
        """Return the names of those files that were ``used`` neither in the working tree nor in any build."""
        trees = [self.root, *(build.directory for build in self._all_builds())]
        return [name for name in names if not any(_resolved(tree / name) in used for tree in trees)]

    def _changed_without_effect(self) -> list[str]:
        """Return the changed files that were not seen to reach a node or the client, not even through a build."""
        if self.has_same_images:
            return self._changed_but_not_run()
        return [*self.unread(), *self._changed_only_for_unused_packages()]

    def _built_in_vain(self) -> list[str]:
        """Return the changed files that only the build has read, if nothing that it has made was used."""
        if not self.builds[NEW] or self.has_containers or self.command == NO_BUILD:
            return []
        used = self.by_client | self.by_nodes[NEW]
        products = (build.directory / name for build in self.builds[NEW] for name in build.products)
        if any(product in used for product in products):
            return []
        if any(self._is_installed_by_build(path, NEW) for path in used):
            return []
        return sorted(set(self._changed_but_not_run()).difference(self.unread()))

    def _changed_only_for_unused_packages(self) -> list[str]:
        """Return the files that were built in vain, if the builds differ only in packages, such as a linter."""
        names = self._built_in_vain()
        has_products = any(build.products for build in self._all_builds())
        if not (names and has_products):
            return []
        differs_beyond_packages = any(self._differs(product) for product in self._products)
        return [] if differs_beyond_packages else names

    def _unlisted(self) -> set[str]:
        """Return the files that git ignores and no line lists, and that nodes have used or looked for."""
        names = {*self.stack.required, *self.lacking}
        for version, used in self.by_nodes.items():
            paths = (
                path for path in used if path.is_relative_to(self.root) and not self.files.is_output(path)
            )
            names.update(
                name
                for name in map(self._name_of, paths)
                if not (self._belongs_to(version, name) or self.files.may_share(name))
            )
        return names

    def _belongs_to(self, version: str, name: str) -> bool:
        return name in self.files.new or any(
            (build.directory / name).exists() for build in self.builds[version]
        )

    # These methods raise UsageError if the runs did not compare the two versions.

    @contextmanager
    def naming_ignored_files(self) -> Iterator[None]:
        """Add to a UsageError which files the versions' copies lack, because a node that fails may need them."""
        try:
            yield
        except UsageError as error:
            ignored = self.files.ignored_entries()
            if not (ignored and self.builds[NEW]):
                raise
            names = listing(ignored, NAMES_MAX)
            lacking = f"the versions' copies lack what git ignores ({names}), unless --build makes it"
            raise UsageError(f"{error}; {lacking}") from error

    def check_copies(self) -> None:
        """Raise UsageError if a node or the client used a file in place of its version's own."""
        for version in self.by_nodes:
            self._check_files_of_nodes(version)
        self._check_files_of_client()
        if unlisted := sorted(self._unlisted()):
            raise UsageError(
                f"gate: the nodes look for {listing(unlisted, NAMES_MAX)}, which git ignores; expected --build to "
                f"make that, or the line `{unlisted[0]}` in {IGNORED_FILE} if both versions may share it"
            )
        if self.has_containers:  # What containers get does not depend on how far a run came.
            self._check_images_differ()

    def check_use(self) -> None:
        """Raise UsageError if nodes that worked did so without what their version contains or builds."""
        self._check_images_differ()
        unread = self.unread()
        nodes_use_version = self.has_containers or any(
            self._is_in_a_build(path) for path in self.by_nodes[NEW]
        )
        if unread and not nodes_use_version and not self.changed_among(self.by_client):
            raise UsageError(
                f"gate: no node used a file of {self.root}, and nothing read the changed {unread[0]}; "
                f"expected the nodes to run its code, {OR_LIST}"
            )
        built_in_vain = self._built_in_vain()
        if not built_in_vain:
            return
        if nodes_use_version and self._changed_only_for_unused_packages():
            return  # This is only a warning, and ``limitations`` reports it.
        raise UsageError(
            f"gate: --build read the changed {built_in_vain[0]}, but no node used a file that it made in "
            f"{self.builds[NEW][0].directory}; expected it to write the nodes' programs there, {OR_LIST}"
        )

    def check_failed_base(self) -> None:
        """Raise UsageError if the base of a stack may have failed for lack of what git ignores."""
        ignored = self.stack.ignored
        if ignored and not self.has_same_images:
            raise UsageError(
                f"gate: the base fails, and lacks what git ignores, but the change's containers get "
                f"{listing(ignored, NAMES_MAX)}; expected --build to make what they need, or to be `{NO_BUILD}`"
            )

    def _check_files_of_nodes(self, version: str) -> None:
        used = self.by_nodes[version]
        own_files = {path for path in used if self._is_in_a_build(path, version)}
        own_plain_names = {_plain_name(path) for path in own_files}
        for path in sorted(used - own_files):
            if objection := self._objection(path, version, own_plain_names):
                raise UsageError(f"gate: a node of {WORDS[version]} used {path}, {objection}")

    def _check_files_of_client(self) -> None:
        for name in self.changed_among(self.by_client):
            copies = [path for path in self.by_client if self._is_copy(path, name)]
            has_current_copy = any(is_same(path, self.root / name) for path in copies)
            if not has_current_copy:
                raise UsageError(
                    f"gate: the client used {copies[0]}, an outdated copy of {name}; install the working tree "
                    "with `pip install -e`, or set PYTHONPATH"
                )

    def _check_images_differ(self) -> None:
        without_effect = self._changed_without_effect()
        if without_effect and self.has_same_images:
            raise UsageError(
                f"gate: both versions have the same images, although {without_effect[0]} differs; "
                f"expected the images to be built from it, {OR_LIST}"
            )

    def _objection(self, path: Path, version: str, own_plain_names: Collection[str]) -> str:
        """Say why a version must not use a file from outside its copy. The text is empty if it may use the file.

        ``own_plain_names`` are the plain names of the files that the version has used in its own copy.
        """
        own_build = self.builds[version][0]
        if self._is_in_a_build(path):
            return "which belongs to the other version"
        if self.files.is_output(path):
            return ""
        if path.is_relative_to(self.root) and not is_installed(path, self.root):
            name = self._name_of(path)
            is_outdated = self._belongs_to(version, name) and not is_same(path, own_build.directory / name)
            return (
                "in place of its own copy; expected a path relative to its directory" if is_outdated else ""
            )
        if self._was_written_by_both_builds(path):
            return "which --build wrote for both versions; expected it to write into its own directory"
        if self._is_installed_by_build(path, version):
            return ""
        for name in self._originals(path):
            product = own_build.directory / name
            is_program = name in own_build.products and (is_executable(product) or is_binary(product))
            if is_program and _plain_name(path) in own_plain_names:
                continue  # The version's own program ran too. It may be a script that starts a namesake.
            if name in self._products:
                return f"but --build makes {name}; expected the node to run that"
            return f"an outside copy of {name}; use --build or `pip install -e`, or name the repository's"
        return ""

    # These methods find out where a file comes from.

    def _originals(self, path: Path) -> Iterator[str]:
        """Yield the sources and products for which a file from elsewhere stands in, by its name or its content."""
        for name in self._names_by_plain_name.get(_plain_name(path), ()):
            stands_in = self._is_build_of(path, name) if name in self._products else self._is_copy(path, name)
            if stands_in:
                yield name
        for name in self._names_by_size.get(size(path), ()):
            equals_a_version = any(is_same(path, file) for file in self._versions_of(name))
            if equals_a_version and self._differs(name):
                yield name

    def _is_copy(self, path: Path, name: str) -> bool:
        """Return whether a file is the working tree's ``name``, or a namesake with most lines of a version of it."""
        if path.name != Path(name).name:
            return False
        is_source_in_working_tree = bool(self.names([path]))
        if is_source_in_working_tree:
            return path == self.root / name
        return resembles(path, self._versions_of(name))

    def _is_build_of(self, path: Path, name: str) -> bool:
        """Return whether a file with the name of a product is another build of it.

        Two builds of a binary need have no content in common, and neither need two programs that commands find by
        their name. A module of some package has only its content to go by.
        """
        products = self._versions_of(name)
        if all(is_same(path, product) for product in products):
            return False
        is_command = is_executable(path) and "node_modules" not in path.parts
        if is_command and any(is_executable(product) for product in products):
            return True
        if is_binary(path):
            return any(is_binary(product) for product in products)
        return resembles(path, products)

    def _is_in_a_build(self, path: Path, version: str = "") -> bool:
        """Return whether a file is in a build of the ``version``, or of either version if none is given."""
        builds = self.builds[version] if version else self._all_builds()
        return any(path.is_relative_to(build.directory) for build in builds)

    def _is_installed_by_build(self, path: Path, version: str) -> bool:
        """Return whether a version's build wrote an outside file for that version alone, as Poetry does."""
        using_versions = [candidate for candidate, used in self.by_nodes.items() if path in used]
        is_outside = not (self._is_in_a_build(path) or path.is_relative_to(self.root))
        return using_versions == [version] and is_outside and _was_written_by(path, self.builds[version])

    def _was_written_by_both_builds(self, path: Path) -> bool:
        """Return whether both versions use a file that a later build has replaced, as ``go install`` does."""
        builds_in_order = sorted(self._all_builds(), key=lambda build: build.period)
        later_builds = builds_in_order[1:]
        is_used_by_both = all(path in used for used in self.by_nodes.values())
        return is_used_by_both and _was_written_by(path, later_builds)

    @cached_property
    def _products(self) -> dict[str, None]:
        """The names of the builds' products, as an ordered set. Links and installed packages are left out."""
        names = []
        for build in self._all_builds():
            for name in build.products:
                file = build.directory / name
                if not (file.is_symlink() or is_installed(file, build.directory)):
                    names.append(name)
        return dict.fromkeys(names)

    @cached_property
    def _names_by_plain_name(self) -> dict[str, list[str]]:
        """The sources and products of both versions by their plain names."""
        index: dict[str, list[str]] = {}
        distinct_names = dict.fromkeys((*self.files.old, *self.files.new, *self._products))
        for name in distinct_names:
            if not self.files.needs_no_run(name):
                index.setdefault(_plain_name(Path(name)), []).append(name)
        return index

    @cached_property
    def _names_by_size(self) -> dict[int, list[str]]:
        """The changed files and the products by their sizes in both versions, unless they are small in one."""
        index: dict[int, list[str]] = {}
        for name in (*self.files.changed, *self._products):
            sizes = {size(file) for file in self._versions_of(name)}
            if min(sizes) >= DISTINCTIVE_BYTES and not self.files.needs_no_run(name):
                for size_bytes in sizes:
                    index.setdefault(size_bytes, []).append(name)
        return index

    def _name_of(self, path: Path) -> str:
        """Return the name of a file in the working tree."""
        return path.relative_to(self.root).as_posix()

    def _versions_of(self, name: str) -> tuple[Path, Path]:
        """Return the base's file with this name, and the change's."""
        old_tree = self.builds[OLD][0].directory
        new_tree = self.builds[NEW][0].directory if self.builds[NEW] else self.root
        return old_tree / name, new_tree / name

    def _differs(self, name: str) -> bool:
        old_file, new_file = self._versions_of(name)
        return not is_same(old_file, new_file)

    def _all_builds(self) -> list[Build]:
        return [*self.builds[OLD], *self.builds[NEW]]


def _was_written_by(path: Path, builds: Iterable[Build]) -> bool:
    """Return whether a file last changed while one of these builds ran."""
    periods = (build.period for build in builds)
    return path.exists() and any(began <= path.stat().st_ctime <= ended for began, ended in periods)


def _plain_name(path: Path) -> str:
    """Return a file's name without its directory and version, as ``libkv.so`` for ``lib/libkv.so.1.0``."""
    return re.sub(r"(?<=\.so)(\.\d+)+$", "", path.name)


def _resolved(path: Path) -> Path:
    return Path(os.path.realpath(path))  # Unlike Path.resolve, this tolerates a loop of links.
