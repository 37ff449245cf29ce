"""Finds classes and their fields in the source code."""

from __future__ import annotations

import ast
import re
import sys
from collections.abc import Iterator
from pathlib import Path

from harness.gating.answers import SourceRange
from harness.planning.checks import Checks
from harness.planning.reach import imported
from harness.planning.renames import name_of
from nodes.description import System


def place_of(owner: type, attribute: str = "") -> SourceRange | None:
    """Return the lines that declare a class's attribute, which it may inherit, or else the line of the class."""
    definitions = [found for base in owner.__mro__ if (found := _definition(base))]
    for file, definition in definitions:
        for statement in definition.body:
            if isinstance(statement, ast.AnnAssign) and getattr(statement.target, "id", None) == attribute:
                return SourceRange(file, statement.lineno, statement.end_lineno or statement.lineno)
    own = _definition(owner)
    return SourceRange(own[0], own[1].lineno, own[1].lineno) if own else None


def uses_of(system: System, owner: str, attribute: str) -> list[SourceRange]:
    """Return the lines on which the protocol's class ``owner`` reads one of its attributes, or adds to it."""
    places = (
        SourceRange(str(definition.file.resolve()), node.lineno, node.lineno)
        for definition in Checks(system).protocol.definitions
        if definition.name == owner
        for node in ast.walk(definition.statements[0])
        if isinstance(node, ast.Attribute) and node.attr == attribute and isinstance(node.ctx, ast.Load)
    )
    return sorted(set(places), key=lambda place: (place.file, place.first))


def has_limit(system: System, owner: str, attribute: str) -> bool:
    """Return whether the class ``owner`` compares the length of an attribute with a limit, or keeps only its end."""
    name = rf"self\.{re.escape(attribute)}"
    limit = re.compile(rf"len\({name}\) (>=?|<=?|==) (?!len\(|\d\b)|{name}\[(-[\w.]+:|:-[\w.]+)\]")
    classes = (one for one in Checks(system).protocol.definitions if one.name == owner)
    return any(limit.search(ast.unparse(one.statements[0])) for one in classes)


def is_instantiated(owner: type) -> bool:
    """Return whether a module that has imported or defined the class calls it; True if its source is unknown."""
    if _definition(owner) is None:
        return True
    home = sys.modules[owner.__module__]
    package = owner.__module__.partition(".")[0]
    for name, module in list(sys.modules.items()):
        values = dict(getattr(module, "__dict__", {}))
        if name.partition(".")[0] == package:
            values = {alias: imported(value) for alias, value in values.items()}
        names = {alias for alias, value in values.items() if value is owner}
        if names or any(value is home for value in values.values()):
            called = {_callee(node) for node in _nodes(name) if isinstance(node, ast.Call)}
            if called & {owner.__name__, *names}:
                return True
    return False


def _callee(call: ast.Call) -> str:
    """Return the name that is called, without the type arguments of a generic class."""
    return name_of(call.func.value if isinstance(call.func, ast.Subscript) else call.func)


def _definition(owner: type) -> tuple[str, ast.ClassDef] | None:
    for node in _nodes(owner.__module__):
        if isinstance(node, ast.ClassDef) and node.name == owner.__name__:
            return _file(owner.__module__), node
    return None


def _file(module: str) -> str:
    return getattr(sys.modules.get(module), "__file__", None) or ""


def _nodes(module: str) -> Iterator[ast.AST]:
    """Yield the syntax nodes of a loaded module; none if it has no readable source."""
    try:
        return ast.walk(ast.parse(Path(_file(module)).read_bytes()))
    except OSError, SyntaxError, ValueError:
        return iter(())
