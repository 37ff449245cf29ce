"""Finds the old version of a Compose file (``upgrade_from``), and plans the steps of a deployment over it."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache, partial
from pathlib import Path

from harness.errors import UsageError, as_usage_error
from harness.planning import versions
from harness.planning.spec import RunSpec
from harness.planning.system_registry import adapter
from harness.systems.compose.adapter import ComposeAdapter
from harness.systems.compose.old_version import Trees, main_file
from harness.systems.compose.project import Project
from harness.systems.compose.upgrade import Upgrade, upgrade_to
from nemeses.draws import Draws
from nemeses.types import upgrade
from splitbrain_io.placeholders import is_placeholder
from splitbrain_io.stored_files import is_stored

GENERATED = re.compile(r"\.git|__pycache__|\.\w+_cache|\.hypothesis")
"""directories that appear when tests run, and that a project may not have told git to ignore"""
NOT_IGNORED = ("-z", "--cached", "--others", "--exclude-standard")
"""the flags of ``git ls-files`` for the files that git tracks or would add"""

_latest: dict[str, Upgrade] = {}
"""version -> its latest comparison with a project, because planning asks for it often"""


def upgrade_of(spec: RunSpec) -> Upgrade:
    """Return ``compared`` for a run of a Compose file that has ``upgrade_from``."""
    found = adapter(spec)
    assert isinstance(found, ComposeAdapter)
    assert spec.upgrade_from is not None
    known = _latest.get(spec.upgrade_from)
    if known is None or known.new is not found.project:
        known = _latest[spec.upgrade_from] = compared(found.project, spec.upgrade_from)
    return known


def differences(project: Project, version: str) -> Upgrade:
    """Compare a project with a ref or a directory. Raises UsageError."""
    file = Path(os.path.normpath(project.files[0]))
    name = versions.label(version)
    with as_usage_error(UsageError, f"upgrade_from: {name}: "):
        main = _old_file(file, version)
        trees = Trees.around(main.parent, file.parent)
        return upgrade_to(project, main, trees, partial(_source_files, trees), partial(_withheld, trees))


def compared(project: Project, version: str) -> Upgrade:
    """Return the ``differences``. Raises UsageError, also if no service differs."""
    found = differences(project, version)
    file, name = project.files[0], versions.label(version)
    if not found.changes:
        raise UsageError(
            f"upgrade_from: no service of {file.name} differs between {name} and the working tree, so an upgrade "
            "would test nothing; name an earlier version"
        )
    return found


def _old_file(file: Path, version: str) -> Path:
    """Return the Compose file in a version. A directory mirrors either the repository or the file's directory."""
    root = versions.compose_root(file)
    tree = versions.tree_of(root, version)
    inner = file.parent.resolve().relative_to(root)
    directories = (tree / inner, tree) if tree == Path(version) else (tree / inner,)
    for directory in directories:
        if found := main_file(directory, file.name):
            return found
    raise UsageError(f"that version has no {(inner / file.name).as_posix()}")


def _source_files(trees: Trees, path: Path) -> Iterator[Path]:
    """Yield the files at or below a path, without those that tests generate or the working tree's git ignores."""
    is_generated = cache(lambda directory: directory == trees.old or is_generated_directory(directory))
    for file in _walk(path) if path.is_relative_to(trees.old) else _not_ignored(path):
        inner = file.parents[: max(0, len(file.parts) - len(path.parts) - 1)]
        if not (any(map(is_generated, inner)) or is_placeholder(file) or is_stored(file)):
            yield file


def _withheld(trees: Trees, directory: Path) -> list[Path]:
    """Return the files in a directory of the working tree that git does not ignore; none outside a repository."""
    if not directory.is_relative_to(trees.new):
        return []
    with suppress(UsageError):
        listed = versions.git(directory, "ls-files", *NOT_IGNORED, "--", ":(glob)*")
        return [directory / name for name in listed.split("\0") if name]
    return []


def is_generated_directory(directory: Path) -> bool:
    """Return whether a directory is a cache or a virtual environment."""
    return bool(GENERATED.fullmatch(directory.name)) or os.path.lexists(directory / "pyvenv.cfg")


def _walk(path: Path) -> list[Path]:
    found = (path, *path.rglob("*")) if os.path.isdir(path) else (path,)  # noqa: PTH112 (never raises)
    return [file for file in found if os.path.isfile(file) or os.path.islink(file)]  # noqa: PTH113, PTH114


def _not_ignored(path: Path) -> list[Path]:
    """Return the files at or below a path that git tracks or would add; all files, outside a repository."""
    with suppress(UsageError):
        directory = path if os.path.isdir(path) else path.parent  # noqa: PTH112 (never raises)
        listed = versions.git(
            directory, "--literal-pathspecs", "ls-files", *NOT_IGNORED, "--", str(path.resolve())
        )
        entries = (directory / name for name in listed.split("\0") if name)
        # A submodule is listed as one entry.
        return [file for entry in entries for file in _files_of(entry, path)]
    return _walk(path)


def _files_of(entry: Path, path: Path) -> list[Path]:
    is_submodule = entry != path and os.path.lexists(entry / ".git") and not entry.is_symlink()
    return _not_ignored(entry) if is_submodule else [entry] if entry.is_symlink() else _walk(entry)


def steps(spec: RunSpec, shape: str, aimed: Sequence[str], draws: Draws) -> list[upgrade.Step]:
    """Plan a deployment by the variant ``shape``, of the services that differ. Raises UsageError.

    It is limited to the nodes in ``aimed``, if there are any. Dependencies come first, and the seed orders the rest.
    """
    before = upgrade_of(spec).predecessors()
    nodes = {name: [node for node in spec.groups[name] if not aimed or node in aimed] for name in before}
    if not any(nodes.values()):
        raise UsageError(
            f"nemesis: {upgrade.NAME}: {', '.join(aimed)} did not change; expected one of {', '.join(before)}"
        )
    if shape == upgrade.ALL:
        waves = ([node for name in layer for node in nodes[name]] for layer in _layers(before))
        return [upgrade.Step(shape, wave) for wave in waves if wave]
    order = [node for name in _shuffled(before, draws) for node in nodes[name]]
    if shape == upgrade.CANARY:
        return [upgrade.Step(shape, [node]) for node in order[: draws.between(1, max(1, len(order) - 1))]]
    forward = [upgrade.Step(upgrade.ROLLING, [node]) for node in order]
    back = [upgrade.Step(shape, [node]) for node in reversed(order) if shape == upgrade.ROLLBACK]
    return forward + back


def _free(before: Mapping[str, set[str]], done: Sequence[str]) -> list[str]:
    """Return the remaining services whose predecessors are all ``done``."""
    return [name for name in before if name not in done and before[name].issubset(done)]


def _layers(before: Mapping[str, set[str]]) -> Iterator[list[str]]:
    done: list[str] = []
    while layer := _free(before, done):
        yield layer
        done += layer


def _shuffled(before: Mapping[str, set[str]], draws: Draws) -> list[str]:
    done: list[str] = []
    while free := _free(before, done):
        done.append(draws.choice(free))
    return done
