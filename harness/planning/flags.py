"""Writes the fields of a run as flags, for every command that is printed, and reads ``NAME=VALUE`` pairs."""

from __future__ import annotations

import math
import shlex
from collections.abc import Callable, Iterable, Mapping
from typing import Any, NamedTuple

import msgspec
import yaml

from harness.errors import UsageError
from splitbrain_io import strict_yaml

ANY_FIELD = "--field"
"""the flag of ``splitbrain test`` that sets a field which has no flag, or a value which its flag cannot express"""


class Argument(NamedTuple):
    """A flag on a command line. ``value`` is None for a switch."""

    flag: str
    value: str | None = None


Values = list[str | None]
"""the value of each occurrence of a flag"""


def _one(value: object) -> Values | None:
    if value is None:
        return None
    return [str(int(value) if isinstance(value, float) and value.is_integer() else value)]


def _switch(value: object) -> Values:
    return [None] if value else []


def _each(values: Iterable[str]) -> Values:
    return list(values)


def _joined(names: list[str]) -> Values | None:
    if any("," in name or name != name.strip() for name in names) or names == ["none"]:
        return None
    return [",".join(names) or "none"]


def _pairs(mapping: Mapping[str, object]) -> Values | None:
    if any(not name or "=" in name for name in mapping):
        return None
    return [f"{name}={_as_yaml(value)}" for name, value in mapping.items()]


class Flag(NamedTuple):
    """The flag of a field. ``write`` returns its values, or None if it cannot express the field's value."""

    name: str
    write: Callable[[Any], Values | None] = _one


FLAGS = {
    "system": Flag("--system"),
    "bin": Flag("--bin"),
    "bug": Flag("--bug"),
    "version": Flag("--at"),
    "upgrade_from": Flag("--upgrade-from"),
    "workload": Flag("--workload"),
    "checks": Flag("--checks"),
    "checkers": Flag("--checker", _each),
    "nemesis": Flag("--nemesis", _joined),
    "heal": Flag("--heal"),
    "nodes": Flag("--nodes"),
    "spares": Flag("--spares"),
    "promises": Flag("--promise", _pairs),
    "time_limit": Flag("--time-limit"),
    "seed": Flag("--seed"),
    "env": Flag("--env"),
    "hosts": Flag("--hosts"),
    "liars": Flag("--liars"),
    "concurrency": Flag("--concurrency"),
    "quiet": Flag("--quiet"),
    "rate": Flag("--rate"),
    "interval": Flag("--interval"),
    "recovery_s": Flag("--recovery-s"),
    "op_timeout": Flag("--op-timeout"),
    "transport": Flag("--transport"),
    "stop_on_violation": Flag("--stop-on-violation", _switch),
    "args": Flag("--arg", _each),
    "options": Flag("--option", _pairs),
    "name": Flag("--name"),
}
"""field of ``RunSpec`` -> its flag, in the order in which commands are printed"""


def arguments(fields: Mapping[str, object]) -> list[Argument]:
    """Return the arguments that state ``fields``."""
    found = []
    rest = dict(fields)
    for field, flag in FLAGS.items():
        if field in rest and (values := flag.write(rest[field])) is not None:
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
