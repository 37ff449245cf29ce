"""Gives a command's flags the values in ``splitbrain.toml``, and runs it for each of the project's systems."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Mapping
from functools import wraps
from inspect import Parameter, signature
from pathlib import Path
from typing import Any

import typer

from harness.cli.common import is_given
from harness.errors import FAILED, INVALID, OK, UNKNOWN, USAGE, UsageError
from harness.planning import project as projects
from harness.planning.flags import as_pairs, parse_pairs
from harness.planning.project import Project
from harness.planning.project_file import key_of
from harness.planning.project_root import PROJECT_FILE, find_root, working_in
from splitbrain_io.console import say

PAIRS = {"options": "--option", "promises": "--promise", "field": "--field"}
"""These parameters are lists of ``NAME=VALUE``, which are merged with the project's tables."""
WORST_FIRST = (INVALID, FAILED, USAGE, UNKNOWN, OK)
ONE_SYSTEM_ONLY = ("junit", "summary")
"""These files hold the result of one system."""


def in_project(name: str, command: Callable[..., int]) -> Callable[..., int]:
    """Make the command ``name`` use the project's settings for the flags that it is not given."""

    def extended(context: typer.Context, **values: Any) -> int:
        project = projects.load()
        if project is None:
            return command(**values)
        stated = {flag: value for flag, value in values.items() if is_given(context, flag)}
        named = stated.pop("system", [])
        systems: list[str] = [named] if isinstance(named, str) else list(dict.fromkeys(named))
        if systems and not any(project.tests({"system": system}) for system in systems):
            return command(**values)
        if not systems and "bin" not in stated and name != "test":
            systems = list(project.file.systems)
        for flag in ONE_SYSTEM_ONLY:
            if systems[1:] and flag in stated:
                raise UsageError(f"{name}: --{flag} holds the result of one system; name it with --system")
        is_repeatable = {flag.name: flag.multiple for flag in context.command.params}
        codes = []
        for own in [{"system": system} for system in systems] or [{}]:
            if systems[1:]:
                say(f"{own['system']}:", "bold")
            added = _completed(project, name, stated | own, is_repeatable)
            codes.append(_call(command, project, values | added, added.keys() - stated.keys() - own.keys()))
        return min(codes, key=WORST_FIRST.index)

    context = Parameter("context", Parameter.POSITIONAL_OR_KEYWORD, annotation=typer.Context)
    own_signature = signature(command, eval_str=True)
    extended.__signature__ = own_signature.replace(  # type: ignore[attr-defined]
        parameters=[context, *own_signature.parameters.values()]
    )
    return extended


def from_project_root(command: Callable[..., int]) -> Callable[..., int]:
    """Make a command work in the project's root, if there is a project."""

    @wraps(command)
    def extended(**values: Any) -> int:
        return _call_in(find_root() or Path.cwd(), command, values)

    return extended


def _completed(
    project: Project, name: str, stated: Mapping[str, Any], is_repeatable: Mapping[str, bool]
) -> dict[str, Any]:
    """Return the values of the command's flags that the user or the project sets, in the form that typer gives."""
    parsed = {
        flag: parse_pairs(value, f"{name}: {PAIRS[flag]}") if flag in PAIRS else value
        for flag, value in stated.items()
    }
    fields = parsed.pop("field", {})
    tolerances = parsed.pop("tolerance", [])
    completed = project.completed(parsed | fields, "gate" if name == "doctor" else name)
    values: dict[str, Any] = (
        {"field": as_pairs({field: completed.pop(field) for field in fields})} if fields else {}
    )
    for flag, value in completed.items():
        if flag == "tolerance":
            values[flag] = [*as_pairs(value), *tolerances]
        elif flag in PAIRS:
            values[flag] = as_pairs(value)
        else:
            values[flag] = [value] if is_repeatable.get(flag) and isinstance(value, str) else value
    return {flag: value for flag, value in values.items() if flag in is_repeatable}


def _call(command: Callable[..., int], project: Project, values: dict[str, Any], from_file: set[str]) -> int:
    """Call the command in the project's root. An error about a flag that the file has set says so."""
    try:
        return _call_in(project.root, command, values)
    except UsageError as error:
        named = set(re.findall(r"--([a-z-]+)", str(error))).intersection(map(key_of, from_file))
        if not named:
            raise
        raise UsageError(f"{error} ({PROJECT_FILE} sets `{min(named)}`)") from error


def _call_in(root: Path, command: Callable[..., int], values: dict[str, Any]) -> int:
    if root != Path.cwd():
        values = {flag: _from_anywhere(flag, value) for flag, value in values.items()}
    with working_in(root):
        return command(**values)


def _from_anywhere(flag: str, value: object) -> object:
    """Make a path absolute. If there is no such file, it may name a run's schedule or a built-in campaign."""
    if not isinstance(value, Path) or (flag in ("schedule", "campaign") and not value.exists()):
        return value
    return Path(os.path.abspath(value))  # noqa: PTH100 (this also removes `..`)
