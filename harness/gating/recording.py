"""Records a gate's two versions, so that ``restoring`` can make them again."""

from __future__ import annotations

import os
import sys
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.gating.scope import GateScope
from harness.gating.versions.builds import Build, Order
from harness.gating.versions.changed_files import ChangedFiles
from harness.live.third_party.versions import Version
from harness.planning import versions
from harness.storage.gate_sources import File, Recipe, Sources, write_sources
from splitbrain_loader import package_of
from splitbrain_loader.names import ROOT


@contextmanager
def recorded(scope: GateScope, outputs: Collection[Path], gate: Path) -> Iterator[None]:
    """Record the versions before the block's runs, and again when those have shown what nodes import."""
    if not (scope.commit and scope.names) or scope.change.root == ROOT:  # Splitbrain cannot replace itself
        yield
        return
    sources = _sources(scope, ChangedFiles(scope.change, outputs), gate)
    write_sources(gate, sources)
    try:
        yield
    finally:
        for recipe in sources.builds:
            recipe.imports = Version(recipe.directory).further_imports()
        write_sources(gate, sources)


def _sources(scope: GateScope, files: ChangedFiles, gate: Path) -> Sources:
    root = scope.change.root
    private = files.private()
    differing = [*files.changed, *files.skipped]
    present = [name for name in differing if name in files.new]
    return Sources(
        gate=str(gate.resolve()),
        root=str(root),
        inside=Path.cwd().relative_to(root).as_posix(),
        base=scope.commit,
        base_directory=str(scope.change.tree),
        changed={name: _file(files.new[name]) for name in present if name not in private},
        deleted=[name for name in differing if name not in files.new],
        untracked=private,
        imports=_imports(root),
        builds=[_recipe(order, build, files) for order, build in scope.builds],
    )


def _file(path: Path) -> File:
    if path.is_symlink():
        return File(os.fsencode(path.readlink()), "link")
    return File(path.read_bytes(), "program" if path.stat().st_mode & 0o100 else "file")


def _imports(root: Path) -> list[str]:
    """Return the project's directories from which this process imports, as after an editable installation."""
    loaded = (getattr(module, "__dict__", {}).get("__file__") for module in list(sys.modules.values()))
    inits = (Path(file) for file in loaded if isinstance(file, str) and file.endswith("__init__.py"))
    directories = [Path(entry).resolve() for entry in sys.path if entry]
    directories += (package_of(init.resolve())[0] for init in inits if init.is_relative_to(root))
    own = (one for one in directories if one.is_relative_to(root) and not versions.is_installed(one))
    return list(dict.fromkeys(map(str, own)))


def _recipe(order: Order, build: Build, files: ChangedFiles) -> Recipe:
    """Describe a build without its marked lines, which only tell the gate what was executed."""
    is_base = files.old.items() <= order.sources.items()
    own = files.old if is_base else files.new
    return Recipe(
        name="the base" if is_base else "the change",
        directory=str(build.directory),
        image=build.image,
        command=order.builder.command,
        is_base=is_base,
        lent={name: str(file) for name, file in order.sources.items() if own.get(name) != file},
        newer=sorted(order.builder.changed),
    )
