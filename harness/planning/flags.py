"""Writes the fields of a run as flags, for every command that is printed, and reads ``NAME=VALUE`` pairs."""

from __future__ import annotations

import math
import shlex
from collections.abc import Container, Iterable, Mapping, Sequence
from typing import Any, NamedTuple, get_args

import msgspec
import yaml
from msgspec.structs import replace

from harness.errors import UsageError
from harness.planning.spec import Flag, RunSpec
from splitbrain_io import strict_yaml

ANY_FIELD = "--field"
"""the flag that sets a field which has no flag, or a value which its flag cannot express"""


class Argument(NamedTuple):
    """A flag on a command line. ``value`` is None for a switch."""

    flag: str
    value: str | None = None


FLAGS = {
    field.name: replace(flag, name=flag.name or f"--{field.name.replace('_', '-')}")
    for field in msgspec.structs.fields(RunSpec)
    for flag in get_args(field.type)
    if isinstance(flag, Flag)
}
"""field of ``RunSpec`` -> its flag in ``splitbrain test``"""
HUNT_FLAGS = [field for field, flag in FLAGS.items() if flag.hunt]


def _values(field: str, value: Any) -> Sequence[str | None] | None:
    """Return the value of each occurrence of a field's flag, or None if the flag cannot express ``value``."""
    match value:
        case None:
            return None
        case bool():
            return [None] if value else []
        case [*names] if field == "nemesis":
            if any("," in name or name != name.strip() for name in names) or names == ["none"]:
                return None
            return [",".join(names) or "none"]
        case [*texts]:
            return texts
        case dict():
            if any(not name or "=" in name for name in value):
                return None
            return as_pairs(value)
    return [str(int(value) if isinstance(value, float) and value.is_integer() else value)]


def arguments(fields: Mapping[str, object], flagged: Container[str] = FLAGS) -> list[Argument]:
    """Return the arguments that state ``fields`` to a command that has flags for the ``flagged`` ones."""
    found = []
    rest = dict(fields)
    for field, flag in FLAGS.items():
        if field in rest and field in flagged and (values := _values(field, rest[field])) is not None:
            found += [Argument(flag.name, value) for value in values]
            del rest[field]
    return found + [Argument(ANY_FIELD, f"{field}={_as_yaml(value)}") for field, value in rest.items()]


def command_line(command: Iterable[str], given: Iterable[Argument], *, joined: bool = False) -> str:
    """Return the shell command ``splitbrain COMMAND ARGUMENTS``. With ``joined``, each is ``--flag=value``."""
    words = ["splitbrain", *command]
    for flag, value in given:
        if value is None:
            words.append(flag)
        elif joined:
            words.append(f"{flag}={value}")
        else:
            words += [flag, value]
    return shlex.join(words)


def as_pairs(values: Mapping[str, object]) -> list[str]:
    """Return the ``name=value`` pairs that ``parse_pairs`` turns into ``values``."""
    return [f"{name}={_as_yaml(value)}" for name, value in values.items()]


def parse_pairs(pairs: Iterable[str], where: str) -> dict[str, Any]:
    """Parse ``name=value`` pairs. Values are read as YAML: ``8`` is a number, ``true`` a boolean.

    Raises UsageError, which begins with ``where``, such as ``test: --option``.
    """
    found: dict[str, Any] = {}
    for pair in pairs:
        name, equals, value = pair.partition("=")
        if not equals or not name:
            raise UsageError(f"{where}: expected NAME=VALUE, got {pair!r}")
        try:
            found[name] = strict_yaml.load(value)
        except (yaml.YAMLError, ValueError) as e:
            why = f" ({e.problem})" if isinstance(e, yaml.MarkedYAMLError) and e.problem else ""
            raise UsageError(f"{where} {name}: invalid YAML value {value!r}{why}") from e
    return found


def _as_yaml(value: object) -> str:
    """Write a value on one line: as JSON, unless that would change it, as it does keys that are numbers."""
    text = msgspec.json.encode(value).decode()
    parsed = msgspec.json.decode(text)
    plain = _with_lists(value)
    if parsed == plain:
        return text
    written: str = yaml.safe_dump(plain, default_flow_style=True, sort_keys=False, width=math.inf)
    return written.removesuffix("...\n").strip()


def _with_lists(value: object) -> object:
    """Replace tuples by lists, at any depth."""
    if isinstance(value, dict):
        return {key: _with_lists(inner) for key, inner in value.items()}
    if isinstance(value, list | tuple):
        return [_with_lists(inner) for inner in value]
    return value
