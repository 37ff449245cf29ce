"""Completes what a command, a campaign or a call states with the settings of the user's project."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import msgspec

from harness.errors import UsageError
from harness.planning import project_file
from harness.planning.project_file import SYSTEM_FIELDS, ProjectFile, Settings, Table
from harness.planning.project_root import PROJECT_FILE, find_root, user_directory
from harness.planning.spec import RunSpec
from splitbrain_io.english import listing
from splitbrain_loader.references import split

REPLACES = {
    "system": ("bin", "args"),
    "bin": ("system",),
    "faults": ("nemesis",),
    "schedule": ("nemesis",),
    "drivers": ("checks", "workload"),
    "always": ("checks",),
    "eventually": ("checks",),
}
"""Stating one of these also overrides the settings that it cannot be combined with."""
NAMING_FILES = (
    *SYSTEM_FIELDS,
    *("args", "checks", "checkers", "hosts", "workload", "nemesis", "version", "upgrade_from", "base"),
    *("invariants", "setup", "drivers", "always", "eventually"),
)
"""The text of these settings may be a path, as in ``FILE`` or ``FILE.py:NAME``."""


class Project(msgspec.Struct, frozen=True):
    """A project's file, and the directory that it is in."""

    root: Path
    file: ProjectFile

    def tests(self, stated: Mapping[str, Any]) -> bool:
        """Return whether a run with these fields is the project's. That of another built-in system is not."""
        system = stated.get("system")
        is_built_in = isinstance(system, str) and not set(system) & {".", "/", os.sep}
        return not is_built_in or self._table_of(stated) is not None

    def completed(self, stated: Mapping[str, Any], command: str = "") -> Settings:
        """Return the ``stated`` settings, and the project's for the others. Paths are relative to the root.

        The table of a ``command`` takes precedence over the keys above it, and a system's over the top level. A run
        that is stated exactly, with its system, gets only that system's build. Raises UsageError if it is open which
        system is meant.
        """
        own = {
            name: self._from_root(value) if name in NAMING_FILES else value for name, value in stated.items()
        }
        has_system = not own.keys().isdisjoint(SYSTEM_FIELDS)
        if not self.tests(stated):
            return own
        table = self._table_of(stated)
        system = stated.get("system", "")
        is_named = system in self.file.systems and self.file.systems[system].shared.get("system") != system
        if is_named:
            del own["system"]
        if table is None and not has_system:
            names = listing(list(self.file.systems))
            raise UsageError(
                f"{PROJECT_FILE} has several systems, {names}; expected one of them as the system"
            )
        settings: Settings = {}
        for layer in (self.file.top, table or Table()):
            settings = _overridden(settings, layer.shared)
            settings = _overridden(settings, layer.by_command.get(command, {}))
        if has_system and own.get("exact") and not is_named:
            settings = {"build": settings["build"]} if table and "build" in settings else {}
        return _overridden(settings, own)

    def fields(self, stated: Mapping[str, Any], command: str = "") -> Settings:
        """Return what ``completed`` does, without the settings that are not fields of a run, such as budgets."""
        completed = self.completed(stated, command)
        return {name: completed[name] for name in completed if name in stated or hasattr(RunSpec, name)}

    def _table_of(self, stated: Mapping[str, Any]) -> Table | None:
        """Return the table of the system that is stated by its name or its file, or else of the only system.

        A file that several systems share states none of them.
        """
        if stated.get("system") in self.file.systems:
            return self.file.systems[stated["system"]]
        tables = list(self.file.systems.values()) or [self.file.top]
        for field in SYSTEM_FIELDS:
            if field in stated:
                having = [table for table in tables if field in table.shared]
                found = [one for one in having if self._is_same(one.shared[field], stated[field])]
                return found[0] if len(found) == 1 else None
        return None if tables[1:] else tables[0]

    def _is_same(self, listed: str, stated: Any) -> bool:
        """Return whether a system of the file is the stated one. ``FILE.py`` stands for any ``FILE.py:NAME``."""
        (file, name), (other_file, other_name) = split(listed), split(str(self._from_root(stated)))
        is_same_file = os.path.realpath(self.root / file) == os.path.realpath(self.root / other_file)
        return is_same_file and (name == other_name or not name or not other_name)

    def _from_root(self, value: Any) -> Any:
        """Make the paths that exist from the user's directory relative to the root. Leave other values alone."""
        if isinstance(value, list):
            return [self._from_root(item) for item in value]
        if not isinstance(value, str) or user_directory() == self.root:
            return value
        if "," in value:
            return ",".join(self._from_root(value.split(",")))
        name, colon, rest = value.partition(":")
        path = user_directory() / name
        if not set(name) & {".", "/"} or Path(name).is_absolute() or not os.path.exists(path):  # noqa: PTH110 (never raises)
            return value
        return os.path.relpath(path, self.root) + colon + rest


def load() -> Project | None:
    """Return the project of the working directory, if it has one. Raises UsageError."""
    root = find_root()
    if root is None:
        return None
    return Project(root, project_file.read(Path(os.path.relpath(root / PROJECT_FILE))))


def build_in(directory: Path, command: str | None) -> str | None:
    """Return the command that builds another version of the project, whose root is ``directory``.

    It is that version's own if ``command`` is the working tree's, because a change may replace the build tool.
    """
    project = load()
    if project is None or command is None:
        return command
    try:
        other = Project(directory, project_file.read(directory / PROJECT_FILE))
        for name in project.file.systems or [None]:
            stated = {"system": name} if name else {}
            if project.completed(stated, "gate").get("build") == command:
                return other.completed(stated, "gate").get("build") or command
    except UsageError:  # That version has no such file, or lacks this system.
        pass
    return command


def _overridden(settings: Settings, later: Mapping[str, Any]) -> Settings:
    """Return ``settings`` with the ``later`` ones in their place. Tables are merged key by key, at any depth."""
    replaced = {other for name in later for other in REPLACES.get(name, ())}
    return _merged({name: value for name, value in settings.items() if name not in replaced}, later)


def _merged(earlier: Mapping[str, Any], later: Mapping[str, Any]) -> dict[str, Any]:
    merged = dict(earlier)
    for key, value in later.items():
        are_tables = isinstance(value, dict) and isinstance(earlier.get(key), dict)
        merged[key] = _merged(earlier[key], value) if are_tables else value
    return merged
