"""Lists what Splitbrain offers to programs and scripts, and finds what is missing of an earlier list.

    python -m tests.released.interface

adds the present interface to ``interface.json``. Run it for each release. It removes nothing.
"""

from __future__ import annotations

import dis
import inspect
import json
import re
from collections.abc import Iterable, Iterator
from enum import EnumType
from importlib import import_module
from importlib.util import find_spec
from inspect import Parameter
from pathlib import Path
from pkgutil import resolve_name
from typing import Any

RECORD = Path(__file__).with_name("interface.json")
PACKAGES = ("splitbrain", "checkers", "fleet", "harness", "nemeses", "nodes", "workloads")
EXPORTS = re.compile(r"^__all__\b", re.MULTILINE)
FLAG = re.compile(r'"(--[a-z][a-z-]*)"')

Table = dict[str, list[str]]
Interface = dict[str, Table]
"""``names``: a module or class -> its attributes. ``calls``: a callable -> its ``arguments``. ``words``: a command,
a part of a file or a registry -> what users may write there"""


def exporting_modules() -> Iterator[str]:
    """Yield the modules that have an ``__all__``."""
    for package in filter(find_spec, PACKAGES):
        directory = Path(import_module(package).__file__).parent
        for path in sorted(directory.rglob("*.py")):
            parts = path.relative_to(directory.parent).with_suffix("").parts
            name = ".".join(parts).removesuffix(".__init__")
            if "._" not in name and EXPORTS.search(path.read_text("utf-8")):
                yield name


def is_ours(value: object) -> bool:
    """Return whether ``value`` is one of Splitbrain's classes or functions."""
    is_defined = inspect.isclass(value) or inspect.isroutine(value)
    return is_defined and str(getattr(value, "__module__", "")).partition(".")[0] in PACKAGES


def attributes(kind: type) -> list[str]:
    """Return the public attributes that our classes define, or that their constructors assign."""
    found = set()
    for base in filter(is_ours, kind.__mro__):
        found.update(vars(base), getattr(base, "__annotations__", ()))
        if inspect.isfunction(constructor := vars(base).get("__init__")):
            found.update(i.argval for i in dis.get_instructions(constructor) if i.opname == "STORE_ATTR")
    return sorted(name for name in found if not name.startswith("_"))


def signature(function: Any) -> inspect.Signature | None:
    if isinstance(function, EnumType):  # its signature is Python's own, and differs between versions
        return None
    try:
        return inspect.signature(function)
    except TypeError, ValueError:  # some compiled functions have none
        return None


def arguments(declared: inspect.Signature) -> list[str]:
    """Return the named parameters. ``?`` marks an optional one, ``=`` one that must be given by keyword, and ``/``
    one that must be given by position.
    """
    marks = {Parameter.POSITIONAL_ONLY: "/", Parameter.POSITIONAL_OR_KEYWORD: "", Parameter.KEYWORD_ONLY: "="}
    return [
        one.name + marks[one.kind] + "?" * (one.default is not one.empty)
        for one in declared.parameters.values()
        if one.kind in marks and (one.default is one.empty or not one.name.startswith("_"))
    ]


def python_interface(modules: Iterable[str]) -> Interface:
    """Describe the exports of ``modules``. An object with several names is described under the first."""
    names, calls, seen, pending = Table(), Table(), [], []
    for module in modules:
        names[module] = sorted(import_module(module).__all__)
        pending += [f"{module}:{name}" for name in names[module]]
    for reference in pending:  # grows while it is read
        value = resolve_name(reference)
        if not is_ours(value) or any(value is other for other in seen):
            continue
        seen.append(value)
        if (declared := signature(value)) is not None and not getattr(value, "_is_protocol", False):
            calls[reference] = arguments(declared)
        if inspect.isclass(value):
            names[reference] = attributes(value)
            pending += [f"{reference}.{name}" for name in names[reference] if hasattr(value, name)]
    return {"names": names, "calls": calls}


def commands(name: str, command: Any) -> Iterator[tuple[str, list[str]]]:
    """Yield a command and its subcommands, each with its flags."""
    spellings = (word for one in command.params for word in (*one.opts, *one.secondary_opts))
    yield name, [word for word in spellings if word.startswith("-")]
    for inner, subcommand in getattr(command, "commands", {}).items():
        yield from commands(f"{name} {inner}", subcommand)


def flags_in(*modules: str) -> list[str]:
    """Return the flags in the source of modules that build their parsers on the fly."""
    return [
        flag for name in modules for flag in FLAG.findall(Path(find_spec(name).origin).read_text("utf-8"))
    ]


def words() -> Table:
    """Return the commands with their flags, the keys of files, and the names of built-in components."""
    get = resolve_name
    faults = map(get("nemeses.registry:get"), get("nemeses.registry:names")())
    found = {
        **dict(commands("splitbrain", get("typer.main:get_command")(get("harness.cli:app_of")([])))),
        "python -m nodes": flags_in("nodes.__main__", "nodes.tcp.settings"),
        "pytest": flags_in("pytest_splitbrain"),
        "keys of a run": get("harness.planning.spec:RunSpec").__struct_fields__,
        "keys of a campaign": get("harness.campaigns.campaign:Campaign").__struct_fields__,
        "keys of a group": get("harness.campaigns.campaign:Group").__struct_fields__,
        "keys of a gate": get("harness.campaigns.gate:Gate").__struct_fields__,
        "keys of limits": get("harness.campaigns.limits:Limits").__struct_fields__,
        "options": [*get("harness.planning.options:MAPPINGS"), *get("harness.planning.options:SCALARS")],
        "settings of a file": get("splitbrain_loader:SETTINGS"),
        "campaigns": get("harness.campaigns.campaign:ready")(),
        "checkers": [*get("checkers.registry:BUILT_IN"), *get("checkers.registry:RELEASED_NAMES")],
        "faults": [f"{family.name}:{shape.name}" for family in faults for shape in family.shapes],
        "models": get("checkers.models:MODELS"),
        "systems": [*get("nodes.systems:SYSTEMS"), *get("harness.planning.system_registry:adapters")()],
        "tools of splitbrain-mcp": get("fleet.tools:TOOLS"),
        "workloads": [*get("workloads.registry:WORKLOADS"), *get("workloads.registry:ALIASES")],
    }
    return {place: sorted(set(listed)) for place, listed in found.items()}


def find(reference: str) -> Any:
    """Return what a user's import would get; None if it would fail."""
    try:
        return resolve_name(reference)
    except ImportError, AttributeError:
        return None


def missing_names(released: Table) -> Iterator[str]:
    for reference, names in released.items():
        owner = find(reference)
        assigned = attributes(owner) if inspect.isclass(owner) else ()
        yield from (
            f"{reference}: {name}" for name in names if not (hasattr(owner, name) or name in assigned)
        )


def broken_calls(released: Table) -> Iterator[str]:
    for reference, marked in released.items():
        function = find(reference)
        if not callable(function):
            yield f"{reference}: cannot be called"
        elif (declared := signature(function)) is not None and (why := misfit(marked, declared)):
            yield f"{reference}: {why}"


def misfit(marked: list[str], declared: inspect.Signature) -> str:
    """Return why a call with the released ``arguments`` would fail or mean something else; "" if none would."""
    unnamed = [None for word in marked if "/" in word]
    named = {word: word.rstrip("=?") for word in marked if "/" not in word}
    try:
        declared.bind(*unnamed, **{name: name for word, name in named.items() if not word.endswith("?")})
        declared.bind(*unnamed, **{name: name for name in named.values()})
        bound = declared.bind_partial(*unnamed, *(name for word, name in named.items() if "=" not in word))
    except TypeError as e:
        return str(e)
    moved = [value for name, value in bound.arguments.items() if isinstance(value, str) and name != value]
    return f"{moved[0]} has moved" if moved else ""


def missing_words(released: Table, present: Table) -> Iterator[str]:
    for place, listed in released.items():
        if place in present:
            yield from (f"{place}: {word}" for word in listed if word not in present[place])
        else:
            yield place


def record(new: Interface) -> None:
    """Add to the record. A call's new arguments replace the old ones, so the tests must pass first."""
    known = json.loads(RECORD.read_text()) if RECORD.exists() else {"calls": {}, "names": {}, "words": {}}
    for part, table in new.items():
        for key, listed in table.items():
            known[part][key] = listed if part == "calls" else sorted({*known[part].get(key, ()), *listed})
    rows = {
        part: ",\n".join(f"{json.dumps(key)}: {json.dumps(table[key])}" for key in sorted(table))
        for part, table in known.items()
    }
    RECORD.write_text("{" + ",\n".join(f'"{part}": {{\n{text}\n}}' for part, text in rows.items()) + "}\n")


if __name__ == "__main__":
    record({**python_interface(exporting_modules()), "words": words()})
