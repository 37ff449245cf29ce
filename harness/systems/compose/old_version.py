"""Reads another version of a Compose project, from a directory that has that version's files.

A commit lacks what git ignores, such as ``.env``. Such files come from the working tree, and so do those that the
run's options name.
"""

from __future__ import annotations

import os
import tempfile
from collections.abc import Callable, Collection, Iterable, Iterator
from copy import deepcopy
from pathlib import Path
from typing import Any, NamedTuple

import msgspec
from msgspec.structs import replace

from harness.errors import UsageError
from harness.systems.compose import inputs, project
from harness.systems.compose.project import DEFAULT_NAMES, Project, entries_of, host_path

FILE_KINDS = ("configs", "secrets")
"""the top-level sections whose entries a service mounts as files"""


class Trees(NamedTuple):
    """Two directories that correspond: one of the old version, and one of the working tree."""

    old: Path
    new: Path

    @classmethod
    def around(cls, old: Path, new: Path) -> Trees:
        """Return the widest such pair, given the two directories of the Compose file."""
        while old.name and old.name == new.name:
            old = old.parent
            new = new.parent
        return cls(old, new)

    def in_old(self, path: Path) -> Path:
        """Return where the old version has a path of the working tree, if it has it at all."""
        return self.old / path.relative_to(self.new) if path.is_relative_to(self.new) else path

    def in_new(self, path: Path) -> Path:
        """Return the working tree's counterpart of a path. Paths outside the old version stay as they are."""
        return self.new / path.relative_to(self.old) if path.is_relative_to(self.old) else path


def main_file(directory: Path, name: str) -> Path | None:
    """Return the Compose file of this name in a directory. It may have had another of the default names."""
    names = (name, *DEFAULT_NAMES) if name in DEFAULT_NAMES else (name,)
    return next((directory / one for one in names if os.path.isfile(directory / one)), None)  # noqa: PTH113


def read(new: Project, main: Path, trees: Trees, withheld: Callable[[Path], Collection[Path]]) -> Project:
    """Resolve the project in the old version's file ``main``, as if that version were checked out in place.

    Its paths are therefore those of the working tree, and its model can be compared with ``new``. Raises UsageError.
    ``withheld`` returns the files in a directory of the working tree that the old version must not borrow.
    """
    further = [_normal(Path(name)) for name in new.settings.files]
    old_files = [main, *(trees.in_old(path) for path in further)]
    compose_files, env_files = inputs.sources([*new.files, *old_files], new.settings)
    directories = {trees.in_new(_normal(path)).parent for path in (*compose_files, *env_files)}
    hidden = {file for directory in directories for file in withheld(directory)} - {*named_files(new)}
    with tempfile.TemporaryDirectory(prefix="splitbrain-version-") as name:
        scratch = Path(name).resolve()
        _link(directories, trees, hidden, scratch)
        settings = replace(new.settings, files=tuple(str(_below(scratch, path)) for path in further))
        files = project.files_of(str(_below(scratch, trees.in_new(main))), settings)
        try:
            model = project.read(files, settings).model
        except UsageError as e:
            raise UsageError(str(e).removeprefix("system: ").replace(str(scratch), "")) from e
        text = msgspec.json.encode(model).replace(msgspec.json.encode(str(scratch))[1:-1], b"")
        linked = (file.readlink() for file in files)
        return Project(tuple(linked), new.settings, msgspec.json.decode(text))


def named_files(new: Project) -> list[Path]:
    """Return the further Compose files and the files of variables that the run's options name."""
    return [_normal(Path(name)) for name in (*new.settings.files, *new.settings.env_files)]


def _normal(path: Path) -> Path:
    return Path(os.path.normpath(path.absolute()))


def _below(scratch: Path, path: Path) -> Path:
    return scratch / path.relative_to(path.anchor)


def _link(directories: Iterable[Path], trees: Trees, hidden: Collection[Path], scratch: Path) -> None:
    """Mirror directories of the working tree below ``scratch``, with links that prefer the old version's entries."""
    places = {directory: _below(scratch, directory) for directory in directories}
    for place in places.values():  # first of all, so that nothing is ever written through a link
        place.mkdir(parents=True, exist_ok=True)
    for directory, place in places.items():
        borrowed = (entry for entry in directory.glob("*") if entry not in hidden)
        for entry in (*trees.in_old(directory).glob("*"), *borrowed):
            if not os.path.lexists(place / entry.name):
                (place / entry.name).symlink_to(entry)


def relocated(old: Project, trees: Trees, differs: Callable[[Path], object]) -> Project:
    """Make a project from ``read`` build from the old version's files, and mount those that ``differs`` selects.

    Other mounts are shared by both versions, so that data in them survive the upgrade.
    """
    model = deepcopy(old.model)

    def move(mapping: dict[str, Any], key: str) -> None:
        path = host_path(mapping.get(key, ""))
        if path.is_absolute() and os.path.exists(there := trees.in_old(path)):  # noqa: PTH110 (never raises)
            mapping[key] = str(there).replace("$", "$$")

    for build in (service["build"] for service in model["services"].values() if "build" in service):
        move(build, "context")
        move(build, "dockerfile")
        for name in build.get("additional_contexts", ()):
            move(build["additional_contexts"], name)
    for service in model["services"].values():
        for mapping, key in mounted(model, service):
            path = host_path(mapping[key])
            if not path.is_relative_to(trees.old) and differs(path):
                move(mapping, key)
    return replace(old, model=model)


def mounted(model: dict[str, Any], service: dict[str, Any]) -> Iterator[tuple[dict[str, Any], str]]:
    """Yield each mapping and key that names a path which the service mounts, also as a config or a secret."""
    yield from ((mount, "source") for mount in entries_of(service, "volumes") if mount["type"] == "bind")
    yield from ((entry, "file") for entry in used_files(model, service) if "file" in entry)


def used_files(model: dict[str, Any], service: dict[str, Any]) -> list[dict[str, Any]]:
    """Return the definitions of a service's configs and secrets."""
    return [model[kind][used["source"]] for kind in FILE_KINDS for used in entries_of(service, kind)]
