"""Reads from the syntax which hunks work only together, and whether a hunk's new logic is in a new function."""

from __future__ import annotations

import ast
from collections import Counter
from collections.abc import Container, Iterable, Sequence
from typing import Any

from harness.gating.simulated.cause.hunks import FIELDS, Hunk, SplitChange
from harness.gating.versions.edits import Function, is_docstring
from harness.planning.renames import bound_in, name_of, names_in, walk

Group = frozenset[Hunk]
_LOGIC = (ast.operator, ast.boolop, ast.unaryop, ast.cmpop, ast.If, ast.IfExp, ast.While, ast.AugAssign)


def groups(change: SplitChange, hunks: Iterable[Hunk]) -> list[Group]:
    """Group the hunks of each function, and join the groups that probably cannot be reverted alone."""
    sides = {hunk: _Sides(change, hunk) for hunk in change.hunks if hunk in set(hunks)}
    found: list[Group] = []
    for hunk, own in sides.items():
        near = [g for g in found if any(own.needs(sides[h]) or sides[h].needs(own) for h in g)]
        found = [*(group for group in found if group not in near), frozenset({hunk}).union(*near)]
    return found


class _Sides:
    """What a hunk offers to other hunks, and what it uses."""

    def __init__(self, change: SplitChange, hunk: Hunk) -> None:
        old = [*hunk.old, *(h.new[0] for h in _called(hunk.old, change.deleted))]
        new = [*hunk.new, *(h.new[0] for h in _called(hunk.new, change.added))]
        self.owner = hunk.owner
        self.names = names_in((*old, *new))
        self.removed, self.inserted = _statements(old) - _statements(new), _statements(new) - _statements(old)
        attributes = {node.attr for node in walk((*old, *new)) if isinstance(node, ast.Attribute)}
        *outer, name = hunk.name.split(".")
        exclusive = (change.old_names ^ change.new_names) - change.helpers
        self.exclusive = (attributes | {name}) & exclusive
        """the state and the definitions that only one version has"""
        self.interface: set[str] = set()
        """the names whose callers may have had to change with this hunk"""
        is_value = not hunk.function and bool(hunk.old and hunk.new)
        if name == "__slots__":
            self.interface = _strings(old) ^ _strings(new)
        elif name == FIELDS:
            self.interface = {*outer[-1:], *(bound_in(hunk.old) ^ bound_in(hunk.new))}
        elif not (hunk.is_in_body or is_value):
            self.interface = {name, *outer[-1:]} if name == "__init__" or not hunk.function else {name}
        elif any(isinstance(node, ast.Return) for node in walk((*hunk.old, *hunk.new))):
            self.interface = {name}

    def needs(self, other: _Sides) -> bool:
        shared = self.names & other.interface or self.exclusive & other.exclusive
        return self.owner == other.owner or bool(shared or self.inserted & other.removed)


def _strings(nodes: Sequence[Any]) -> set[str]:
    return {node.value for node in walk(nodes) if isinstance(node, ast.Constant) and type(node.value) is str}


def _statements(nodes: Sequence[Any]) -> set[str]:
    """Return the simple statements that have an effect, and so could have moved to another function."""
    kinds = (ast.Expr, ast.Assign, ast.AugAssign)
    return {ast.dump(node) for node in walk(nodes) if isinstance(node, kinds) and not is_docstring(node)}


def _called(nodes: Sequence[Any], functions: Sequence[Hunk]) -> list[Hunk]:
    """Return those of ``functions`` that ``nodes`` refer to, directly or through one another."""
    found: list[Hunk] = []
    names = names_in(nodes)
    while more := [f for f in functions if f not in found and _handle(f) in names]:
        found += more
        names |= names_in(f.new[0] for f in more)
    return found


def _handle(function: Hunk) -> str:
    """Return the name by which code reaches a function: its own, or that of its class for ``__init__``."""
    return function.name.removesuffix(".__init__").rpartition(".")[2]


def suppliers(hunks: Group, among: Group) -> Group:
    """Return the new signatures whose new parameters ``hunks`` use, and the calls of these functions."""
    found: set[Hunk] = set()
    for header in among:
        if header.function and not header.is_in_body and header.old and header.new:
            used = names_in(
                node for hunk in hunks - {header} if hunk.owner == header.owner for node in hunk.new
            )
            if used & (bound_in(header.new) - bound_in(header.old)):
                calls = (hunk for hunk in among if hunk.is_in_body and _handle(header) in names_in(hunk.new))
                found |= {header, *calls}
    return frozenset(found)


def with_new_logic(change: SplitChange, group: Group, unused: Container[Hunk] = ()) -> list[Hunk]:
    """Return where the logic of a group of hunks differs from the base's: in them, or in functions that they add.

    Reverting a call also reverts the new function behind it, so no run can tell the two apart. A function that only
    repeats the code that it replaces is left out, and so are hunks that do nothing but call, and the functions
    ``unused``.
    """
    harmful = _without_adapted_calls([hunk for hunk in change.hunks if hunk in group])
    calls = [node for hunk in harmful for node in hunk.new if not isinstance(node, Function)]
    added = [function for function in _called(calls, change.added) if function not in unused]
    if not added:
        return harmful
    replaced = [node for hunk in harmful for node in hunk.old]
    replaced += [node for function in _called(replaced, change.deleted) for node in function.new[0].body]
    ignored = {_handle(function) for function in (*change.added, *change.deleted)}
    before = _terms(replaced, ignored)
    inside = {function: _terms(function.new[0].body, ignored) for function in added}
    novel = [function for function in added if inside[function].keys() - before.keys()]
    outside = _terms(calls, ignored)
    if outside.keys() - before.keys():
        return [*novel, *harmful]
    if novel:
        return novel
    if before == sum(inside.values(), outside):
        return harmful
    # Of several statements, one that got lost on the way could have belonged to either side.
    return added if len(replaced) == 1 and not outside else [*added, *harmful]


def _without_adapted_calls(hunks: list[Hunk]) -> list[Hunk]:
    """If a function has both a new signature and new logic, leave out the callers that only follow the signature."""
    callees = {
        hunk.owner for hunk in hunks if hunk.function and not hunk.is_in_body and hunk.old and hunk.new
    }

    def logic(owners: Container[tuple[str, str]]) -> tuple[Counter[str], Counter[str]]:
        own = [hunk for hunk in hunks if hunk.owner in owners and hunk.is_in_body]
        old, new = [node for hunk in own for node in hunk.old], [node for hunk in own for node in hunk.new]
        return _terms(old, set()), _terms(new, set())

    before, after = logic(callees)
    passed: set[str] = set()
    adapted = set()
    for caller in {hunk.owner for hunk in hunks} - callees:
        old, new = logic({caller})
        # An argument may be an expression that has moved from the function to the caller, or the other way.
        if (new - old).keys() <= (before - after).keys() and (old - new).keys() <= (after - before).keys():
            adapted.add(caller)
            passed |= {*(new - old), *(old - new)}
    has_new_logic = {*(before - after), *(after - before)} - passed
    return [hunk for hunk in hunks if not (has_new_logic and hunk.owner in adapted and hunk.is_in_body)]


def _terms(nodes: Sequence[Any], ignored: set[str]) -> Counter[str]:
    """Count the operators, constants, attributes and called names in code. Variables do not count."""
    variables = bound_in(node for node in walk(nodes) if isinstance(node, ast.Name))
    prose = [node.value for node in walk(nodes) if is_docstring(node)]  # type: ignore[attr-defined]
    terms: Counter[str] = Counter()
    for node in walk(nodes):
        match node:
            case ast.Constant(value) if node not in prose:
                terms[repr(value)] += 1
            case ast.Attribute(_, name) | ast.Call(ast.Name(name)) if name not in ignored:
                terms[name] += 1
            case ast.Name(name) if name.isupper() and name not in variables:
                terms[name_of(node)] += 1
            case _ if isinstance(node, _LOGIC):
                terms[f"<{type(node).__name__}>"] += 1
    return terms
