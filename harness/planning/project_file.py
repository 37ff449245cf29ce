"""Reads and validates ``splitbrain.toml``, in which a project says how it is tested (docs/project.md)."""

from __future__ import annotations

import tomllib
from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Any

import msgspec

from harness.errors import UsageError, nearest, one_line
from harness.planning.flags import FLAGS, HUNT_FLAGS
from harness.planning.spec import VERSION_FIELDS, RunSpec, known
from harness.user_input import decode
from splitbrain_io.user_files import read_text

Settings = dict[str, Any]
"""These are the values of flags, under the names of the fields or parameters that the flags set."""

Count = Annotated[int, msgspec.Meta(ge=0)]
Positive = Annotated[int, msgspec.Meta(ge=1)]


class CommandSettings(msgspec.Struct, forbid_unknown_fields=True):
    """The types of the keys whose flags are not derived from a field of a run."""

    workload: str | list[str] = ""
    """The workload. A hunt or a gate can have several, and uses only these."""
    nemesis: str | list[str] = ""
    """The faults to inject. A hunt or a gate uses only these."""
    minutes: Annotated[float, msgspec.Meta(ge=0.01, le=10_000)] | None = None
    """The time for each system."""
    clusters: Annotated[int, msgspec.Meta(ge=1, le=64)] | None = None
    """The greatest number of real clusters that run at once."""
    jobs: Positive | None = None
    """The number of simulated runs that execute at once."""
    runs: Count | None = None
    """The greatest number of a hunt's long runs."""
    short_runs: Count | None = None
    """The greatest number of a hunt's short simulated runs."""
    min_runs: Count | None = None
    """The number of valid runs that a gate needs to pass."""
    min_fault_runs: Count | None = None
    """The number of runs with each fault type that a gate needs to pass on real clusters."""
    tolerance: dict[str, float] = {}
    """By how many percent a gate lets each metric grow."""
    strict: bool = False
    """Whether a gate exits with 2 if no changed line ran."""
    require_tested: bool = False
    """Whether a gate fails if no run executed one of the changed lines."""


RUN_FIELDS = tuple(field for field in HUNT_FLAGS if field not in ("seed", "bug", *VERSION_FIELDS))
"""These fields of a run describe a project, and not one experiment."""
_OF_TEST = (*RUN_FIELDS, "workload", "nemesis")
_OF_SEARCH = (*_OF_TEST, "minutes", "clusters", "jobs")
_ONLY_OF_GATE = ("min_runs", "min_fault_runs", "tolerance", "strict", "require_tested")
COMMANDS = {
    "test": _OF_TEST,
    "hunt": (*_OF_SEARCH, "runs", "short_runs"),
    "gate": (*(name for name in _OF_SEARCH if name != "hosts"), *_ONLY_OF_GATE),
}
"""command -> the settings that it takes. Each has a table of its own in the file."""
SETTINGS = (*RUN_FIELDS, *CommandSettings.__struct_fields__)
SYSTEMS = "systems"
SYSTEM_FIELDS = ("system", "bin")
"""Either of these says what is tested."""


class Table(msgspec.Struct, frozen=True):
    """The top level of the file, or one system's table."""

    shared: Settings = {}
    by_command: dict[str, Settings] = {}


class ProjectFile(msgspec.Struct, frozen=True):
    top: Table
    systems: dict[str, Table]


def key_of(setting: str) -> str:
    """Return the name of a setting's flag without the dashes before it, which is its key in the file."""
    return FLAGS[setting].name.removeprefix("--") if setting in FLAGS else setting.replace("_", "-")


def read(path: Path) -> ProjectFile:
    """Read a project's file. Raises UsageError."""
    try:
        data = tomllib.loads(read_text(path, "a project's settings"))
    except (tomllib.TOMLDecodeError, RecursionError) as error:
        raise UsageError(one_line(f"{path}: invalid TOML: {error}")) from error
    listed = _as_table(data.pop(SYSTEMS, {}), f"{path}: {SYSTEMS}")
    top = _table(data, f"{path}: ", SYSTEMS)
    systems = {}
    for name, keys in listed.items():
        where = f"{path}: {SYSTEMS}.{name}"
        systems[name] = _table(_as_table(keys, where), f"{where}.")
        if systems[name].shared.keys().isdisjoint(SYSTEM_FIELDS):
            raise UsageError(one_line(f"{where}: expected the key `system` or `bin`"))
    if bool(systems) != top.shared.keys().isdisjoint(SYSTEM_FIELDS):
        raise UsageError(f"{path}: expected either the key `system` or `bin`, or tables [{SYSTEMS}.NAME]")
    return ProjectFile(top, systems)


def _as_table(value: object, where: str) -> dict[str, Any]:
    if not isinstance(value, dict):
        raise UsageError(one_line(f"{where}: expected a table, got {value!r}"))
    return value


def _table(data: Mapping[str, Any], prefix: str, *other_keys: str) -> Table:
    """Validate settings and the tables of commands among them. Errors begin with ``prefix``."""
    shared = {key: value for key, value in data.items() if key not in COMMANDS}
    by_command = {}
    for command, allowed in COMMANDS.items():
        own = tuple(name for name in allowed if name not in SYSTEM_FIELDS)
        keys = _as_table(data.get(command, {}), prefix + command)
        by_command[command] = _settings(keys, own, f"{prefix}{command}.")
    return Table(_settings(shared, SETTINGS, prefix, *COMMANDS, *other_keys), by_command)


def _settings(data: Mapping[str, Any], allowed: tuple[str, ...], prefix: str, *other_keys: str) -> Settings:
    """Validate settings. A key is the name of a flag, or the name that its field has in a campaign."""
    by_flag = {key_of(name): name for name in allowed}
    settings: Settings = {}
    for key, value in data.items():
        name = by_flag.get(key, key)
        if name not in allowed:
            raise UsageError(one_line(f"{prefix}{key}: {_why_unknown(key, [*by_flag, *other_keys])}"))
        if name in settings:
            raise UsageError(f"{prefix}{key}: `{key_of(name)}` and `{name}` are the same key; give only one")
        settings[name] = _decoded(name, value, prefix + key)
    if settings.keys() >= set(SYSTEM_FIELDS):
        raise UsageError(f"{prefix}bin: `bin` and `system` are mutually exclusive")
    return settings


def _why_unknown(key: str, keys: list[str]) -> str:
    if key in SETTINGS or key in map(key_of, SETTINGS):
        return "this key does not apply here; move it above the table's heading"
    return f"unknown key{nearest(key, keys)}"


def _decoded(name: str, value: object, where: str) -> object:
    struct = RunSpec if name in RUN_FIELDS else CommandSettings
    if name in ("args", "checkers") and isinstance(value, str):  # A repeatable flag is often given once.
        value = [value]
    if any("\0" in str(item) for item in (value if isinstance(value, list) else [value])):
        raise UsageError(f"{where}: expected text without a null character")
    try:
        decoded = getattr(decode({name: value}, struct, "", known), name)
    except UsageError as error:
        raise UsageError(one_line(where + str(error).removeprefix(f": {name}"))) from error
    if name in ("workload", "nemesis") and isinstance(decoded, list):
        return ",".join(decoded) or "none"
    return decoded
