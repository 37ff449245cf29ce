"""Finds the names that a change merely replaces, and gives the older syntax the new ones.

A renamed function is then one function in two versions, and a statement from either version fits the other.
"""

from __future__ import annotations

import ast
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from difflib import SequenceMatcher

Function = ast.FunctionDef | ast.AsyncFunctionDef
_NAME_FIELDS: dict[type, str] = {
    ast.Name: "id",
    ast.Attribute: "attr",
    ast.arg: "arg",
    ast.keyword: "arg",
    ast.alias: "name",
    ast.FunctionDef: "name",
    ast.AsyncFunctionDef: "name",
    ast.ClassDef: "name",
    ast.MatchAs: "name",
}


def walk(roots: Iterable[ast.AST]) -> Iterator[ast.AST]:
    """Yield all nodes, depth first."""
    pending = list(roots)[::-1]
    while pending:
        yield (node := pending.pop())
        pending += list(ast.iter_child_nodes(node))[::-1]


def name_of(node: ast.AST) -> str:
    """Return the identifier that a node uses or defines; empty if it has none."""
    return (getattr(node, _NAME_FIELDS[type(node)]) or "") if type(node) in _NAME_FIELDS else ""


def names_in(roots: Iterable[ast.AST]) -> set[str]:
    return {name_of(node) for node in walk(roots)} - {""}


def bound_in(roots: Iterable[ast.AST]) -> set[str]:
    """Return the identifiers that are defined or assigned."""
    kinds = (Function, ast.ClassDef, ast.arg, ast.MatchAs)
    stores = (
        n for n in walk(roots) if isinstance(n, kinds) or isinstance(getattr(n, "ctx", None), ast.Store)
    )
    return {name_of(node) for node in stores} - {""}


def functions(scope: ast.Module | ast.ClassDef, prefix: str = "") -> Iterator[tuple[str, Function]]:
    """Yield the functions and methods of a module with their qualified names."""
    for node in scope.body:
        if isinstance(node, Function):
            yield prefix + node.name, node
        elif isinstance(node, ast.ClassDef):
            yield from functions(node, f"{prefix}{node.name}.")


def adopt_names(old: Sequence[ast.Module], new: Sequence[ast.Module]) -> None:
    """Rename in place what the modules ``old`` call differently from their counterparts in ``new``."""
    nodes = list(walk(old))
    strings = {node.value for node in nodes if isinstance(node, ast.Constant)}
    quoted = strings - {node.value for node in walk(new) if isinstance(node, ast.Constant)}
    gone, fresh = bound_in(old) - names_in(new) - quoted, bound_in(new) - names_in(old)
    if gone and fresh:
        _rename(nodes, _replacements(_differing(old, new), gone, fresh))
    # A method may have the name of a variable that stays.
    (was, methods), (now, others) = _members(old), _members(new)
    gone, fresh = methods - set(map(name_of, now)) - quoted, others - set(map(name_of, was))
    if gone and fresh:
        _rename(was, _replacements(_differing(old, new), gone, fresh))
    keywords = {node.arg for node in nodes if isinstance(node, ast.keyword)}
    for before, after in _differing(old, new):
        was, now = _variables(before), _variables(after)
        gone, fresh = bound_in(was) - names_in(now) - keywords, bound_in(now) - names_in(was)
        _rename(was, _replacements([(before, after)], gone, fresh))


def renamed_attributes(old: ast.ClassDef, new: ast.ClassDef) -> dict[str, str]:
    """Return old name -> new name, for the attributes and methods of a class.

    One that is assigned in more or fewer places than before probably has another meaning, and is left out.
    """
    was, now = _attributes(old), _attributes(new)
    gone, fresh = was.keys() - now.keys(), now.keys() - was.keys()
    if not (gone and fresh):
        return {}
    before, after = (
        ast.Module([one for one in version.body if _attributes_of(one) & names], [])
        for version, names in ((old, gone), (new, fresh))
    )
    masked = gone | fresh  # a variable may have either name in both versions
    found = _replacements([(before, after)], masked, masked)
    return {a: b for a, b in found.items() if a in gone and b in fresh and was[a] == now[b]}


def _attributes(owner: ast.ClassDef) -> Counter[str]:
    return Counter(name for member in owner.body for name in _attributes_of(member))


def _attributes_of(member: ast.stmt) -> set[str]:
    """Return the attributes that a statement of a class defines or assigns."""
    if not isinstance(member, Function):
        return bound_in([member])
    stores = (n for n in walk([member]) if isinstance(n, ast.Attribute) and isinstance(n.ctx, ast.Store))
    return {member.name, *(node.attr for node in stores if name_of(node.value) == "self")}


def _members(modules: Sequence[ast.Module]) -> tuple[list[ast.AST], set[str]]:
    """Return the methods and all uses of attributes, and the names of the methods."""
    methods = [node for module in modules for name, node in functions(module) if "." in name]
    uses = [node for node in walk(modules) if isinstance(node, ast.Attribute)]
    return [*methods, *uses], {method.name for method in methods}


def _variables(function: ast.AST) -> list[ast.AST]:
    return [node for node in ast.walk(function) if isinstance(node, ast.Name | ast.arg | ast.MatchAs)]


def _differing(old: Sequence[ast.Module], new: Sequence[ast.Module]) -> Iterator[tuple[ast.AST, ast.AST]]:
    """Yield both versions of each function that has changed."""
    for before, after in zip(old, new, strict=True):
        known = dict(functions(before))
        for name, function in functions(after):
            if name in known and _words(known[name]) != _words(function):
                yield known[name], function


def _words(root: ast.AST) -> list[str]:
    return [name_of(node) or f"<{type(node).__name__}>" for node in walk([root])]


def _replacements(
    pairs: Iterable[tuple[ast.AST, ast.AST]], gone: set[str], fresh: set[str]
) -> dict[str, str]:
    """Return old name -> new name, for names of ``gone`` in whose place one of ``fresh`` now stands."""
    found: dict[str, str] = {}
    for before, after in pairs:
        was, now = _words(before), _words(after)
        masked = (
            ["" if word in gone else word for word in was],
            ["" if word in fresh else word for word in now],
        )
        for i, j, size in SequenceMatcher(None, *masked, autojunk=False).get_matching_blocks():
            for old, new in zip(was[i : i + size], now[j : j + size], strict=True):
                if old != new and new not in found.values():
                    found.setdefault(old, new)
    return found


def _rename(nodes: Iterable[ast.AST], names: Mapping[str, str]) -> None:
    for node in nodes:
        if name_of(node) in names:
            setattr(node, _NAME_FIELDS[type(node)], names[name_of(node)])
