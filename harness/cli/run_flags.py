"""Gives a command the flags that the fields of ``RunSpec`` declare, and turns their values into fields."""

from __future__ import annotations

import secrets
from collections.abc import Callable, Iterable, Mapping
from inspect import Parameter, Signature, signature
from pathlib import Path
from typing import Annotated, Any, get_args, get_origin, get_type_hints

import typer

from harness.errors import UsageError, nearest
from harness.planning.field_docs import field_docs
from harness.planning.flags import FLAGS, parse_pairs
from harness.planning.spec import ENVIRONMENTS, EnvName, RunSpec

_TYPES = get_type_hints(RunSpec)


def with_flags(command: Callable[..., int], fields: Iterable[str], **own_help: str) -> Callable[..., int]:
    """Make typer add the flags of ``fields`` to a command, and pass them to its last parameter, ``**given``."""
    *own, _ = signature(command, eval_str=True).parameters.values()
    texts = _help_texts() | own_help

    def extended(**values: Any) -> int:
        return command(**values)

    parameters = [_parameter(field, texts[field]) for field in fields]
    required_first = sorted([*parameters, *own], key=lambda one: one.default is not Parameter.empty)
    extended.__signature__ = Signature(required_first)  # type: ignore[attr-defined]
    return extended


def _help_texts() -> dict[str, str]:
    return {field: doc.partition("\n")[0] for field, doc in field_docs(RunSpec).items()}


def _parameter(field: str, text: str) -> Parameter:
    flag = FLAGS[field]
    option = typer.Option(flag.name, help=text, metavar=flag.metavar)
    default = getattr(RunSpec(), field) if flag.has_default else None
    annotation = Annotated[_parsed_as(_TYPES[field]), option]  # type: ignore[valid-type]
    return Parameter(field, Parameter.POSITIONAL_OR_KEYWORD, default=default, annotation=annotation)


def _parsed_as(declared: Any) -> Any:
    """Return the type to which typer converts a flag. ``resolve`` validates the rest."""
    if get_origin(declared) in (list, dict):
        return list[str]
    first, *_ = get_args(declared) or [declared]
    return first if first in (bool, int, float) else str


def stated_fields(command: str, given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields that the values of these flags state, with a random seed if they have none."""
    fields = {field: value for field, value in given.items() if value is not None}
    for field, value in given.items():
        if get_origin(_TYPES[field]) is dict:
            fields[field] = parse_pairs(value or [], f"{command}: {FLAGS[field].name}")
    if "env" in fields:
        one_of_envs(fields["env"], f"{command}: --env")
    if "hosts" in fields:
        fields["hosts"] = str(Path(fields["hosts"]).absolute())
    fields.setdefault("seed", secrets.randbelow(1 << 32))
    return fields


def one_of_envs(name: str, where: str) -> EnvName:
    if name not in ENVIRONMENTS:
        raise UsageError(f"{where}: unknown environment {name!r}{nearest(name, ENVIRONMENTS)}")
    return name
