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
RANDOM_SEEDS = 2**32
"""A run without ``--seed`` gets a random seed below this number."""


def with_flags(command: Callable[..., int], fields: Iterable[str], **own_help: str) -> Callable[..., int]:
    """Make typer add the flags of ``fields`` to a command, and pass them to its last parameter, ``**given``."""
    *own_parameters, _given = signature(command, eval_str=True).parameters.values()
    texts = _help_texts() | own_help

    def extended(**values: Any) -> int:
        return command(**values)

    parameters = [_parameter(field, texts[field]) for field in fields]
    # A signature must list the parameters without a default first.
    required_first = sorted(
        [*parameters, *own_parameters], key=lambda parameter: parameter.default is not Parameter.empty
    )
    extended.__signature__ = Signature(required_first)  # type: ignore[attr-defined]
    return extended


def _help_texts() -> dict[str, str]:
    """Return the help text of each field's flag, which is the first line of the field's docstring."""
    return {field: doc.partition("\n")[0] for field, doc in field_docs(RunSpec).items()}


def _parameter(field: str, text: str) -> Parameter:
    """Return the parameter from which typer makes the flag of a field."""
    flag = FLAGS[field]
    option = typer.Option(flag.name, help=text, metavar=flag.metavar)
    default = getattr(RunSpec(), field) if flag.has_default else None
    annotation = Annotated[_parsed_as(_TYPES[field]), option]  # type: ignore[valid-type]
    return Parameter(field, Parameter.POSITIONAL_OR_KEYWORD, default=default, annotation=annotation)


def _parsed_as(declared: Any) -> Any:
    """Return the type to which typer converts a flag. ``resolve`` validates the rest."""
    if get_origin(declared) in (list, dict):
        return list[str]
    # Of a union such as ``int | None``, the first type counts.
    alternatives = get_args(declared)
    first = alternatives[0] if alternatives else declared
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
    fields.setdefault("seed", secrets.randbelow(RANDOM_SEEDS))
    return fields


def one_of_envs(name: str, where: str) -> EnvName:
    """Return ``name`` if it is an environment. Otherwise raise a UsageError that begins with ``where``."""
    if name not in ENVIRONMENTS:
        raise UsageError(f"{where}: unknown environment {name!r}{nearest(name, ENVIRONMENTS)}")
    return name
