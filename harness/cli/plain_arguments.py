"""A fast parser for simple command lines, driven by the command function's signature.

Importing typer takes longer than checking a small history. This parser handles known options with well-typed values,
with the same result as typer. Everything else, including ``--help`` and errors, falls back to typer.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Sequence
from inspect import Parameter, signature
from pathlib import Path
from types import NoneType
from typing import Any, get_args, get_type_hints

from typer.models import ArgumentInfo, OptionInfo, ParameterInfo

_CONVERTERS: dict[Any, tuple[str, Callable[[str], Any]]] = {
    str: (r"(?s).+", str),
    Path: (r"(?s).+", Path),
    int: (r"\d{1,18}", int),
    float: (r"\d{1,15}(\.\d{1,15})?", float),
}
"""Maps each supported argument type to a regular expression for its values and a conversion function."""

_KNOWN = frozenset({"default", "param_decls", "help", "metavar", "min", "max", "envvar"})
"""the attributes of a parameter that this module understands"""


def arguments(command: Callable[..., Any], argv: Sequence[str]) -> dict[str, Any] | None:
    """Parse keyword arguments for the command; None if typer's parser is needed."""
    positionals: list[str] = []
    options: dict[str, str] = {}
    kinds: dict[str, Any] = {}
    needed: set[str] = set()
    hints = get_type_hints(command, include_extras=True)
    for name, parameter in signature(command).parameters.items():
        kind, info = get_args(hints[name])
        if not _is_plain(info):
            return None
        kinds[name] = _kind(kind)
        if isinstance(info, ArgumentInfo):
            positionals.append(name)
        else:
            # In ``Annotated[..., Option("--flag")]``, typer stores "--flag" in ``default``, not ``param_decls``.
            given = [word for word in (info.default, *(info.param_decls or ())) if isinstance(word, str)]
            options |= dict.fromkeys(given or [f"--{name.replace('_', '-')}"], name)
        if parameter.default is Parameter.empty:
            needed.add(name)
    found: dict[str, Any] = {}
    left = iter(argv)
    for word in left:
        if not word.startswith("-"):
            if not positionals or not _store_argument(found, positionals.pop(0), kinds, word):
                return None
            continue
        option, equals, text = word.partition("=")
        name = options.get(option, "")
        if not name or (kinds[name] is bool and equals):
            return None
        if kinds[name] is bool:
            found[name] = True
        elif not _store_argument(found, name, kinds, text if equals else next(left, "")):
            return None
    return found if needed <= found.keys() else None


def _is_plain(info: ParameterInfo) -> bool:
    usual = vars(ArgumentInfo() if isinstance(info, ArgumentInfo) else OptionInfo())
    if any(value != usual[name] for name, value in vars(info).items() if name not in _KNOWN):
        return False
    ranged = info.min is not None or info.max is not None
    variables = [info.envvar] if isinstance(info.envvar, str) else info.envvar or []
    return not ranged and not any(os.environ.get(name) for name in variables)


def _kind(hint: Any) -> Any:
    """Simplify a type hint: ``float | None`` becomes ``float``, and ``list[str] | None`` becomes ``[str]``."""
    parts = [part for part in get_args(hint) if part is not NoneType]
    if NoneType in get_args(hint):
        return _kind(parts[0])
    return list(get_args(hint)) if get_args(hint) else hint


def _store_argument(found: dict[str, Any], name: str, kinds: dict[str, Any], text: str) -> bool:
    """Parse ``text`` as the type ``kinds[name]`` and store it in ``found[name]``, appending for list options.

    Return False if it cannot be parsed, so that the caller can fall back to the full parser (typer).
    """
    kind = kinds[name]
    many = isinstance(kind, list)
    form, read = _CONVERTERS.get(kind[0] if many else kind, ("(?!)", str))
    if text.startswith("-") or not re.fullmatch(form, text):
        return False
    if many:
        found.setdefault(name, []).append(read(text))
    else:
        found[name] = read(text)
    return True
