"""Finds the files and variables that a Compose project reads, which Compose's resolved model no longer shows."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import yaml

from harness.systems.compose.project import Settings

REFERENCE = re.compile(r"(?<!\$)(?:\$\$)*\$\{?([A-Za-z_]\w*)")
ASSIGNMENT = re.compile(
    r"""^[ \t\ufffd]*(?:export )?([A-Za-z_][\w.-]*)[ \t]*[=:][ \t]*"""
    r"""(?:"((?:\\.|[^"\\])*)"|'([^']*)'|(.*?)(?:[ \t]+#.*)?[ \t]*$)""",
    re.MULTILINE,
)


def sources(files: Sequence[Path], settings: Settings) -> tuple[list[Path], list[Path]]:
    """Return the Compose files with all that they include or extend, and the existing files of variables."""
    found, env_files = list(files), [Path(name).absolute() for name in settings.env_files]
    for path in found:  # grows while it is read
        model = _model(path)
        others, names = list(_paths(model.get("include"))), [".env"]
        for one in (*_services(model), *_mappings(model.get("include"))):
            others += _paths(_mappings(one.get("extends")), "file")
            names += _paths(one.get("env_file"))
        found += [other for other in _beside(path, others) if other not in found]
        env_files += _beside(path, names)
    return found, [path for path in dict.fromkeys(env_files) if os.path.isfile(path)]  # noqa: PTH113


def variables(files: Sequence[Path], settings: Settings) -> dict[str, str]:
    """Return the variables in the project's files of variables, and those that it takes from the environment."""
    compose_files, env_files = sources(files, settings)
    found = {name: value for path in env_files for name, value in assignments(path).items()}
    names = []
    for path in compose_files:
        names += REFERENCE.findall(_text(path))
        for given in (service.get("environment") or () for service in _services(_model(path))):
            names += [str(name) for name in given if not isinstance(given, dict) or given[name] is None]
    return found | {name: os.environ[name] for name in names if name in os.environ}


def assignments(path: Path) -> dict[str, str]:
    """Read a file such as ``.env``."""
    return {name: "".join(value) for name, *value in ASSIGNMENT.findall(_text(path))}


def _text(path: Path) -> str:
    """Return what is legible in a file. Its secrets must be found even if the rest is not text."""
    with suppress(OSError):
        return path.read_text("utf-8-sig", "replace").replace("\0", "")
    return ""


def _model(path: Path) -> dict[str, Any]:
    """Read a Compose file as it is written, without Compose's own tags."""
    with suppress(yaml.YAMLError):
        return next(iter(_mappings(yaml.safe_load(re.sub(r" !(?:reset|override)\b", "", _text(path))))), {})
    return {}


def _services(model: dict[str, Any]) -> list[dict[str, Any]]:
    return [one for services in _mappings(model.get("services")) for one in _mappings([*services.values()])]


def _beside(path: Path, names: list[str]) -> list[Path]:
    found = dict.fromkeys(Path(os.path.normpath(path.parent / name)) for name in names)
    return [other for other in found if os.path.isfile(other)]  # noqa: PTH113 (never raises)


def _mappings(value: Any) -> list[dict[str, Any]]:
    return [one for one in (value if isinstance(value, list) else [value]) if isinstance(one, dict)]


def _paths(value: Any, key: str = "path") -> Iterator[str]:
    """Yield the paths in a value that may be a path, a mapping with paths under ``key``, or a list of those."""
    if isinstance(value, str):
        yield value
    for one in value if isinstance(value, list) else [value.get(key)] if isinstance(value, dict) else ():
        yield from _paths(one, key)
