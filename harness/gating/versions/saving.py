"""Saves a gate's two versions in its directory, so that restoring.py can rebuild them for a replay."""

from __future__ import annotations

import os
import stat
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from harness.gating.opened_files import loaded_module_files
from harness.gating.versions.builds import Build, Order
from harness.gating.versions.change import Change
from harness.gating.versions.changed_files import ChangedFiles
from harness.live.third_party.versions import Version
from harness.storage.gate_sources import File, Recipe, Sources, write_sources
from splitbrain_loader.names import ROOT


@contextmanager
def saving_versions(
    change: Change,
    base_commit: str,
    builds: Sequence[tuple[Order, Build]],
    outputs: Collection[Path],
    gate_directory: Path,
) -> Iterator[None]:
    """Save the versions before the block's runs, and again afterwards, when it is known what the nodes import.

    ``outputs`` are the gate's own files, which are no part of the change.
    """
    if change.root == ROOT:  # A replay cannot replace the Splitbrain that is running it.
        yield
        return
    files = ChangedFiles(change, outputs)
    private = files.private()
    differing = [*files.changed, *files.skipped]
    saved = [name for name in differing if name in files.new and name not in private]
    packages = (
        file
        for file in loaded_module_files()
        if file.name == "__init__.py" and file.is_relative_to(change.root)
    )
    sources = Sources(
        gate=str(gate_directory.resolve()),
        root=str(change.root),
        inside=Path.cwd().relative_to(change.root).as_posix(),
        base=base_commit,
        base_directory=str(change.tree),
        changed={name: _read_file(files.new[name]) for name in saved},
        deleted=[name for name in differing if name not in files.new],
        untracked=private,
        imports=list(map(str, change.import_directories(packages))),
        builds=[_build_recipe(order, build, files) for order, build in builds],
    )
    write_sources(gate_directory, sources)
    try:
        yield
    finally:
        for recipe in sources.builds:
            recipe.imports = Version(recipe.directory).further_imports()
        write_sources(gate_directory, sources)


def _read_file(path: Path) -> File:
    if path.is_symlink():
        return File(os.fsencode(path.readlink()), "link")
    is_executable = path.stat().st_mode & stat.S_IXUSR
    return File(path.read_bytes(), "program" if is_executable else "file")


def _build_recipe(order: Order, build: Build, files: ChangedFiles) -> Recipe:
    """Describe how to repeat a build. The marks that tell the gate which changed lines ran are left out."""
    is_base = files.old.items() <= order.sources.items()  # A build of the base has all of the base's files.
    files_of_version = files.old if is_base else files.new
    extra_files = {
        name: str(file) for name, file in order.sources.items() if files_of_version.get(name) != file
    }
    return Recipe(
        name="the base" if is_base else "the change",
        directory=str(build.directory),
        image=build.image,
        command=order.builder.command,
        is_base=is_base,
        lent=extra_files,
        newer=sorted(order.builder.changed),
    )
