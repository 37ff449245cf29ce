"""Checks the optional settings of a client file, such as ``repair``.

A documented top-level name is a setting, and a value of another form is an error. ``__splitbrain__`` overrides the
top-level names, and None there leaves a name to the file.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable, Mapping
from difflib import get_close_matches
from pathlib import Path
from typing import Any, NamedTuple

from harness.systems import maintenance
from nodes.description import Membership
from nodes.promises import Promises
from splitbrain_loader import BARE_NAMES, DECLARATIONS, UserFile

HOOKS = {
    "setup": ("members",),
    "ready": ("host", "port"),
    "leads": ("host", "port"),
    "clock": ("host", "port"),
    "repair": ("members",),
}
"""hook -> its documented positional parameters"""
HOOK_KEYWORDS = ("config", "workload", "histories", "folders")
"""Optional keyword arguments of hooks. A hook receives those that appear in its signature."""


class Form(NamedTuple):
    """The documented form of a setting."""

    expected: str
    fits: Callable[[Any], bool]


def signature_of(function: Callable[..., Any]) -> inspect.Signature:
    """Return a signature without evaluating its annotations, whose names may exist only for a type checker."""
    if sys.version_info < (3, 14):  # as an embedded node may have; its annotations are already evaluated
        return inspect.signature(function)
    from annotationlib import Format  # noqa: PLC0415

    return inspect.signature(function, annotation_format=Format.STRING)


def hook_keywords(hook: str, function: Callable[..., Any]) -> set[str]:
    """Return the keyword arguments that a hook asks for."""
    return keywords_of(function, len(HOOKS[hook]))


def keywords_of(function: Callable[..., Any], positional: int) -> set[str]:
    """Return the ``HOOK_KEYWORDS`` after so many parameters, except those whose default is not empty."""
    parameters = _parameters(function)[positional:]
    return {p.name for p in parameters if p.name in HOOK_KEYWORDS and (p.default is p.empty or not p.default)}


def _parameters(function: Callable[..., Any]) -> list[inspect.Parameter]:
    try:
        return list(signature_of(function).parameters.values())
    except (TypeError, ValueError):
        return []


def _hook(hook: str) -> Form:
    names = HOOKS[hook]

    def fits(value: Any) -> bool:
        if not callable(value) or inspect.iscoroutinefunction(value):
            return False
        try:
            signature_of(value).bind(*names, **dict.fromkeys(hook_keywords(hook, value)))
        except (TypeError, ValueError):
            return False
        return True

    return Form(f"a blocking function {hook}({', '.join(names)})", fits)


def _are_exceptions(value: Any) -> bool:
    found = value if isinstance(value, list | tuple) else (value,)
    return all(isinstance(one, type) and issubclass(one, Exception) for one in found)


def _are_names(value: Any) -> bool:
    return isinstance(value, list | tuple | set | frozenset) and all(isinstance(one, str) for one in value)


def _are_paths(value: Any) -> bool:
    return isinstance(value, Mapping) and all(
        isinstance(p, str | Path) for pair in value.items() for p in pair
    )


FORMS = {
    **{hook: _hook(hook) for hook in HOOKS},
    "settings": Form(
        "a mapping of setting names to descriptions or lists of values",
        lambda value: isinstance(value, Mapping) and _are_names(list(value)),
    ),
    "unknown_errors": Form("exception classes, such as (pymysql.MySQLError,)", _are_exceptions),
    "groups": Form("a list of splitbrain.Group", lambda value: isinstance(value, list | tuple)),
    "needs": Form("a function needs(request)", callable),
    "promises": Form("a splitbrain.Promises", lambda value: isinstance(value, Promises)),
    "membership": Form("a splitbrain.Membership", lambda value: isinstance(value, Membership)),
    "maintenance": Form(
        "a list of the Client's methods or SQL statements, or a mapping of names to functions of a client",
        maintenance.is_declaration,
    ),
    "open_once": Form("a function that opens an embedded library in a directory", callable),
    "nodes": Form("a positive number of nodes", lambda value: type(value) is int and value > 0),
    "may_fail": Form(
        "a number of nodes, or a function of the cluster's size",
        lambda v: callable(v) or (type(v) is int and v >= 0),
    ),
    "recovery_s": Form("seconds", lambda value: type(value) in (int, float) and 0 < value <= 3600),
    "tolerates": Form("a list of fault variants, such as ['disk:lost']", _are_names),
    "workloads": Form("a list of workloads, such as ['g-set']", _are_names),
    "version": Form("the system's version as text, such as '3.5.1'", lambda value: isinstance(value, str)),
    "packages": Form("a list of Debian packages", _are_names),
    "files": Form("a mapping of paths in the image to local paths", _are_paths),
    "helpers": Form("a number of nodes", lambda value: type(value) is int and value >= 0),
    "restart_s": Form("seconds", lambda value: value is None or (type(value) in (int, float) and value >= 0)),
}


def settings_of(file: UserFile) -> dict[str, Any]:
    """Return a client file's settings. Raises ValueError if one has the wrong form.

    Prints a line for each other name that looks like a setting.
    """
    for name, value in file.settings.items():
        if problem := problem_with(name, value):
            if name in file.declared:
                raise ValueError(f"{DECLARATIONS}: {problem}")
            raise ValueError(
                f"{problem}; if the name is not meant as a setting, add {_declaration(name, 'None')}"
            )
    _warn_of_lookalikes(file)
    return dict(file.settings)


def problem_with(name: str, value: Any) -> str:
    """Say what is wrong with the form of a setting; "" if nothing is."""
    if name not in FORMS or FORMS[name].fits(value):
        return ""
    return f"{name}: expected {FORMS[name].expected}, got {_shown(value)}"


def _warn_of_lookalikes(file: UserFile) -> None:
    """Warn of a setting that belongs in ``__splitbrain__``, and of a misspelt one."""
    names = vars(file.module)
    missing = (FORMS.keys() & BARE_NAMES) - names.keys() - file.declared
    for name, value in names.items():
        if name in BARE_NAMES or name in file.declared or name == "version" or name.startswith("_"):
            continue
        if name in FORMS and FORMS[name].fits(value):
            _warn(file, f"{name} is ignored; to make it a setting, add {_declaration(name, name)}")
            continue
        for close in get_close_matches(name, missing, n=1, cutoff=0.8):
            if _looks_like(close, value):
                _warn(file, f"{name} is not a setting; did you mean {close!r}?")


def _looks_like(setting: str, value: Any) -> bool:
    """A hook must also have the documented parameters, or a helper ``read(db, key)`` would pass for ``ready``."""
    documented = HOOKS.get(setting, ())
    named = tuple(parameter.name for parameter in _parameters(value))
    return FORMS[setting].fits(value) and named[: len(documented)] == documented


def _declaration(name: str, value: str) -> str:
    return f'{DECLARATIONS} = {{"{name}": {value}}}'


def _shown(value: Any) -> str:
    if inspect.isfunction(value):
        kind = "async def" if inspect.iscoroutinefunction(value) else "def"
        return f"{kind} {value.__name__}{signature_of(value)}"
    return repr(value)


def _warn(file: UserFile, text: str) -> None:
    sys.stderr.write(f"splitbrain: warning: {file.path.name}: {text}\n")
