"""Gives each Dask worker the two versions of a project, which it builds once."""

from __future__ import annotations

import hashlib
import os
import shutil
import sys
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import chdir, contextmanager
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import NamedTuple

from harness.campaigns.dask.cluster import DaskCluster
from harness.campaigns.dask.execution import Copy
from harness.campaigns.dask.moved_paths import Moves
from harness.campaigns.dask.project_copies import Copies
from harness.gating.versions.builds import Build, Order, files_below, locked
from harness.gating.versions.change import Change
from harness.gating.versions.changed_files import ChangedFiles
from harness.gating.versions.copy_repositories import NEW_HISTORY
from harness.live.third_party.versions import Version
from harness.planning import cache, versions
from harness.planning.cache_access import ONLY_ROOT, barriers_to, directory_for
from splitbrain_io.console import detail
from splitbrain_loader.names import ROOT

Tree = dict[str, tuple[bytes, int | None]]
"""the name of a file -> its content and mode, or a link's target and None"""


class _Shipment(NamedTuple):
    """What a worker needs. All paths are the submitter's."""

    root: str
    working: Tree | None
    """None if the project is Splitbrain, of which each worker has the same sources"""
    repositories: Sequence[str]
    """the directories in which protocols look for their versions"""
    commits: Mapping[str, tuple[str, Tree]]
    """commit -> its directory and its files"""
    builds: Sequence[tuple[Order, Build, list[str]]]
    """for each build, its order, its result, and the directories from which its nodes import"""
    directory: str
    imports: Sequence[str]
    installation: tuple[str, str]
    is_public: bool
    """whether every user can reach the project's files. A worker may have other users and groups"""


@dataclass(frozen=True)
class Remote:
    """The Dask ``cluster`` of a gate, whose ``outputs`` are no sources."""

    cluster: DaskCluster
    change: Change
    commit: str
    outputs: Collection[Path]
    note: Callable[[str], None]

    @contextmanager
    def copies(
        self,
        modules: Collection[Path],
        protocol: Path | None = None,
        builds: Sequence[tuple[Order, Build]] = (),
    ) -> Iterator[Copies]:
        """Send the versions, of which the workers make these ``builds``. They will import the ``modules``."""
        root = self.change.root
        modules = [file for file in modules if file.is_relative_to(root) and not versions.is_installed(file)]
        files = ChangedFiles(self.change, self.outputs).new
        files |= {file.relative_to(root).as_posix(): file for file in modules if file.is_file()}  # generated
        trees = {self.commit: self.change.tree}
        repositories = [versions.root_of(protocol)] if protocol else []
        if protocol and (inner := versions.commit_for(protocol, root, self.commit)) != self.commit:
            trees[inner] = versions.tree_of(repositories[0], inner)
        shipment = _Shipment(
            str(root),
            None if root == ROOT else _read(files),
            list(map(str, repositories)),
            {commit: (str(tree), _read(files_below(tree))) for commit, tree in trees.items()},
            [(order, build, Version(str(build.directory)).further_imports()) for order, build in builds],
            str(Path.cwd()),
            list(map(str, self.change.import_directories(modules))),
            _installation(),
            not any(map(barriers_to, {root, *(file.parent for file in files.values())})),
        )
        detail("sending both versions to the Dask workers" + (", which build them" if builds else ""))
        with Copies(self.cluster, partial(_unpack, shipment), self.note) as copies:
            yield copies


def _installation() -> tuple[str, str]:
    return str(ROOT), sys.executable


def _read(files: Mapping[str, Path]) -> Tree:
    return {
        name: (os.fsencode(file.readlink()), None)
        if file.is_symlink()
        else (file.read_bytes(), file.stat().st_mode)
        for name, file in sorted(files.items())
    }


def _unpack(shipment: _Shipment) -> Copy:
    """On a worker, write the versions into its cache and build them, unless they are there. Raises UsageError."""
    places = dict(zip(shipment.installation, _installation(), strict=True))
    barriers = [] if shipment.is_public else [ONLY_ROOT]
    for commit, (directory, files) in shipment.commits.items():
        places[directory] = _written(directory_for("versions", barriers) / commit, files)
    if shipment.working is not None:
        inner = [os.path.relpath(one, shipment.root) for one in shipment.repositories]
        name = _digest(shipment.working, inner)
        places[shipment.root] = _written(directory_for("copies", barriers) / name, shipment.working, inner)
    moves = Moves(places)
    start = Path(moves.text(shipment.directory))
    start.mkdir(parents=True, exist_ok=True)
    for order, original, imports in shipment.builds:
        with chdir(start):
            moved = moves.value(order)
            build = moved._replace(builder=replace(moved.builder, commit=NEW_HISTORY)).execute()
        Version(str(build.directory)).import_from(moves.value(imports))
        places |= {str(original.directory): str(build.directory), original.version: build.version}
    return Copy(Moves(places), start, [moves.text(one) for one in shipment.imports])


def _digest(files: Tree, repositories: Sequence[str]) -> str:
    sums = [(name, hashlib.sha256(content).hexdigest(), mode) for name, (content, mode) in files.items()]
    return hashlib.sha256(ascii((sums, repositories)).encode()).hexdigest()[:20]


def _written(tree: Path, files: Tree, repositories: Iterable[str] = ()) -> str:
    """Write a directory, which appears complete or not at all, and return its path."""
    with locked(tree):
        if not tree.is_dir():
            cache.make_room(tree)
            unfinished = tree.with_suffix(".part")
            shutil.rmtree(unfinished, ignore_errors=True)
            unfinished.mkdir()
            for name, (content, mode) in files.items():
                _write(unfinished / name, content, mode)
            for name in repositories:
                versions.git(unfinished / name, "init", "--quiet")
            unfinished.rename(tree)
    return str(tree)


def _write(file: Path, content: bytes, mode: int | None) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    if mode is None:
        file.symlink_to(os.fsdecode(content))
    else:
        file.touch(0o600)
        file.write_bytes(content)
        file.chmod(mode)
