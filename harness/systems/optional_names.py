"""Decides whether a top-level name of a client file, such as ``repair``, is a setting or the file's own.

These names got their meaning after client files had been written, so an older file may use them for itself. A name
is a setting if its value has the documented form, and either the file never reads it, or something else shows that it
is meant so. ``__splitbrain__`` overrides these rules:

| the value | the file's code | the name is |
|---|---|---|
| has the documented form | never reads it | a setting |
| has the documented form | reads it | a setting if it is confirmed; otherwise the file's own, with a warning |
| has another form | never reads it | ignored, with a warning |
| has another form | reads it | the file's own |

``Form.meant`` confirms a single name. A setting that the file never reads also confirms all names of its own and
earlier releases (``Form.release``).
"""

from __future__ import annotations

import builtins
import inspect
import sys
from collections.abc import Callable, Collection, Mapping
from difflib import get_close_matches
from pathlib import Path
from typing import Any, NamedTuple

from harness.systems import maintenance
from nodes.description import Membership
from nodes.promises import Promises
from splitbrain_loader import BARE_NAMES, DECLARATIONS, SETTINGS, UserFile, instructions

DICTS: tuple[type[Any], ...] = (dict, getattr(builtins, "frozendict", dict))
"""An embedded node may run on a Python that has no ``frozendict``."""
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
COMMON_WORDS = ("membership", "maintenance", "nodes")
"""settings whose names a file may well use for something else"""


class Uses(NamedTuple):
    """The global names that a client's code reads, and the attributes that it reads but never assigns."""

    names: set[str]
    attributes: set[str]


class Form(NamedTuple):
    """The documented form of a setting."""

    release: int
    """1 or 2: the names that got their meaning together"""
    expected: str
    fits: Callable[[Any], bool]
    meant: Callable[[Any, Uses], bool] = lambda _value, _uses: True
    """whether a value that fits is a setting although the file reads it; always, where a mistake does no harm"""


def signature_of(function: Callable[..., Any]) -> inspect.Signature:
    """Return a signature without evaluating its annotations, whose names may exist only for a type checker."""
    if sys.version_info < (3, 14):  # as an embedded node may have; its annotations are already evaluated
        return inspect.signature(function)
    from annotationlib import Format  # noqa: PLC0415

    return inspect.signature(function, annotation_format=Format.STRING)


def hook_keywords(hook: str, function: Callable[..., Any]) -> set[str]:
    """Return the keyword arguments that a hook asks for."""
    return keywords_of(function, len(HOOKS[hook]))


def keywords_of(
    function: Callable[..., Any], positional: int, workloads: Collection[str] | None = None
) -> set[str]:
    """Return the ``HOOK_KEYWORDS`` after so many parameters, except those whose default is not empty."""
    parameters = _parameters(function)[positional:]
    return {
        p.name
        for p in parameters
        if p.name in HOOK_KEYWORDS and (p.default is p.empty or is_placeholder(p.default, workloads))
    }


def workload_names() -> list[str]:
    """Return the names and aliases of all workloads."""
    from workloads.registry import ALIASES, names  # noqa: PLC0415  imports every workload

    return [*ALIASES, *names()]


def is_placeholder(value: Any, workloads: Collection[str] | None = None) -> bool:
    """Return whether a default only holds the place of what Splitbrain passes: it is empty, or names a workload.

    A process that cannot import the workloads passes their names.
    """
    if isinstance(value, str):
        return not value or value in (workloads or workload_names())
    return value is None or (isinstance(value, (*DICTS, list, tuple)) and not value)


def _parameters(function: Callable[..., Any]) -> list[inspect.Parameter]:
    try:
        return list(signature_of(function).parameters.values())
    except (TypeError, ValueError):
        return []


def _hook(hook: str, release: int) -> Form:
    names = HOOKS[hook]

    def fits(value: Any) -> bool:
        if not callable(value) or inspect.iscoroutinefunction(value):
            return False
        try:
            signature_of(value).bind(*names, **dict.fromkeys(hook_keywords(hook, value)))
        except (TypeError, ValueError):
            return False
        return True

    def meant(value: Any, _uses: Uses) -> bool:
        return tuple(parameter.name for parameter in _parameters(value))[: len(names)] == names

    return Form(release, f"a blocking function {hook}({', '.join(names)})", fits, meant)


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
    **{hook: _hook(hook, 1) for hook in ("setup", "ready", "leads")},
    "settings": Form(
        1,
        "a mapping of setting names to descriptions",
        lambda value: isinstance(value, Mapping),
        lambda _, uses: "config" in uses.attributes,
    ),
    **{hook: _hook(hook, 2) for hook in ("clock", "repair")},
    **dict.fromkeys(
        ("unknown_errors", "unsure"),  # the second is the released name
        Form(2, "exception classes, such as (pymysql.MySQLError,)", _are_exceptions),
    ),
    "groups": Form(2, "a list of splitbrain.Group", lambda value: isinstance(value, list | tuple)),
    "needs": Form(2, "a function needs(request)", callable),
    "promises": Form(2, "a splitbrain.Promises", lambda value: isinstance(value, Promises)),
    "membership": Form(2, "a splitbrain.Membership", lambda value: isinstance(value, Membership)),
    "maintenance": Form(
        2,
        "a list of the Client's methods or SQL statements, or a mapping of names to functions of a client",
        maintenance.is_declaration,
    ),
    "open_once": Form(2, "a function that opens an embedded library in a directory", callable),
    "nodes": Form(2, "a positive number of nodes", lambda value: type(value) is int and value > 0),
    "may_fail": Form(
        2,
        "a number of nodes, or a function of the cluster's size",
        lambda v: callable(v) or (type(v) is int and v >= 0),
    ),
    "recovery_s": Form(2, "seconds", lambda value: type(value) in (int, float) and 0 < value <= 3600),
    "tolerates": Form(2, "a list of fault variants, such as ['disk:lost']", _are_names),
    "workloads": Form(2, "a list of workloads, such as ['g-set']", _are_names),
    "version": Form(2, "the system's version as text, such as '3.5.1'", lambda value: isinstance(value, str)),
    "packages": Form(2, "a list of Debian packages", _are_names),
    "files": Form(2, "a mapping of paths in the image to local paths", _are_paths),
    "helpers": Form(
        2,
        "a number of nodes",
        lambda value: type(value) is int and value >= 0,
        lambda _, uses: "helper" in uses.attributes,
    ),
    "restart_s": Form(
        2,
        "seconds",
        lambda value: value is None or (type(value) in (int, float) and value >= 0),
        lambda value, uses: value is None or "starts" in uses.attributes,
    ),
}


def settings_of(file: UserFile) -> dict[str, Any]:
    """Return a client file's settings, without the names that are its own.

    Prints a line for each name that may have been meant as a setting and is not taken as one. Raises ValueError if a
    value in ``__splitbrain__`` has the wrong form.
    """
    found, uses = dict(file.settings), _uses(file)
    optional = {name: FORMS[name] for name in found if name in FORMS}
    unread = [n for n, form in optional.items() if n not in uses.names and form.fits(found[n]) and found[n]]
    # A file that gives one setting of a release knows the others too. MCP files came with the second.
    known = max((FORMS[name].release for name in unread), default=0) if "Client" in found else 2
    for name, form in optional.items():
        value, is_read = found[name], name in uses.names
        if not form.fits(value):
            problem = f"{name}: expected {form.expected}, got {_shown(value)}"
            if name in file.declared:
                raise ValueError(f"{DECLARATIONS}: {problem}")
            if not is_read:
                _warn(file, f"{problem}; it is ignored")
            del found[name]
        elif is_read and name not in file.declared and form.release > known and not form.meant(value, uses):
            how = (
                f'Declare {DECLARATIONS} = {{"{name}": {name}}} to make it a setting, '
                "or use None as the value to silence this warning."
            )
            _warn(
                file,
                f"{name} is not treated as a setting, because the file uses that name in its code. {how}",
            )
            del found[name]
    _warn_of_typos(file, uses)
    return found


def _warn_of_typos(file: UserFile, uses: Uses) -> None:
    missing = (FORMS.keys() & BARE_NAMES) - vars(file.module).keys() - file.declared
    for name, value in vars(file.module).items():
        if name in uses.names or name in BARE_NAMES or name in file.declared or name.startswith("_"):
            continue
        is_setting = name in SETTINGS and name not in ("version", "compose")
        if is_setting and (name not in COMMON_WORDS or FORMS[name].fits(value)):
            _warn(file, f'{name} is ignored; to make it a setting, add {DECLARATIONS} = {{"{name}": {name}}}')
        else:
            for close in get_close_matches(name, missing, n=1, cutoff=0.8):
                if FORMS[close].fits(value):
                    _warn(
                        file,
                        f"{name} is not a setting, and the file does not use it; did you mean {close!r}?",
                    )


def _uses(file: UserFile) -> Uses:
    """Scan the file, and those from which it takes its client and functions, as by ``from base import *``."""
    client = file.settings.get("Client")
    functions = (getattr(client, "invoke", None), getattr(client, "open", None), *file.settings.values())
    sources = {file.path, *(Path(f.__code__.co_filename) for f in functions if inspect.isfunction(f))}
    used: dict[str, set[str]] = {}
    for source in sources:
        for instruction in instructions(source):
            if isinstance(instruction.argval, str):
                used.setdefault(instruction.opname, set()).add(instruction.argval)
    names = used.get("LOAD_GLOBAL", set()) | used.get("LOAD_NAME", set())
    return Uses(names, used.get("LOAD_ATTR", set()) - used.get("STORE_ATTR", set()))


def _shown(value: Any) -> str:
    if inspect.isfunction(value):
        kind = "async def" if inspect.iscoroutinefunction(value) else "def"
        return f"{kind} {value.__name__}{signature_of(value)}"
    return repr(value)


def _warn(file: UserFile, text: str) -> None:
    sys.stderr.write(f"splitbrain: warning: {file.path.name}: {text}\n")
