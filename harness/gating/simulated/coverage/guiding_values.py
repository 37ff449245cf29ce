"""Chooses the expressions whose values guide the hunt: those of the change, and those that lead up to it.

Changed code may run only after a rare sequence of events. Its callers, the conditions around it and the other users
of its fields are the stages on the way there. They are found by name, so a common name links nothing.
"""

from __future__ import annotations

import ast
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from harness.gating.simulated.mutation.operators import functions
from harness.gating.versions.change import Change
from harness.gating.versions.edits import BLOCKS, Edit, edits
from harness.sim.triggers import span_of
from harness.sim.value_profile import Site

USES_MAX = 12
"""a name that more statements use is too common"""
NEAR_MAX = 40
"""how many unchanged statements are chosen, without the conditions around them"""
NEAR_LINES = 8


@dataclass(eq=False)
class _FunctionStatement:
    """A statement in a function, without its blocks."""

    file: Path
    function: str
    node: ast.AST
    outer: tuple[_FunctionStatement, ...]

    @cached_property
    def parts(self) -> list[ast.expr]:
        return list(_expressions(self.node))

    @cached_property
    def names(self) -> list[str]:
        """The attributes, functions and constants that it uses."""
        found = [part.attr for part in self.parts if isinstance(part, ast.Attribute)]
        found += [part.id for part in self.parts if isinstance(part, ast.Name) and part.id.isupper()]
        called = (part.func for part in self.parts if isinstance(part, ast.Call))
        return found + [function.id for function in called if isinstance(function, ast.Name)]

    @property
    def line(self) -> int:
        return int(getattr(getattr(self.node, "pattern", self.node), "lineno", 0))


def sites(change: Change, changed: Sequence[Edit], files: Iterable[Path]) -> list[Site]:
    """Return the sites of the ``changed`` statements in both versions, and of their surroundings in ``files``."""
    statements = [one for file in sorted(files) for one in _statements(file)]
    new = _within(statements, changed)
    old: list[_FunctionStatement] = []
    constants: set[str] = set()
    for file in sorted({Path(edit.file) for edit in changed} & {one.file for one in statements}):
        constants.update(_changed_constants(file, changed))
        if before := change.before(file):
            base = change.old(file)
            old += _within(_statements(base), edits(str(base), file.read_bytes(), before))
    new += [one for one in statements if not constants.isdisjoint(one.names) and one not in new]
    near = _near(statements, new, old)
    around = [outer for one in (*new, *near) for outer in one.outer]
    found = [site for one in (*new, *old) for site in _sites(one, is_changed=True)]
    found += [site for one in (*near, *around) if one not in new for site in _sites(one, is_changed=False)]
    return list(dict.fromkeys(found))


def _statements(file: Path) -> list[_FunctionStatement]:
    found: list[_FunctionStatement] = []

    def visit(function: str, scope: ast.AST, outer: tuple[_FunctionStatement, ...]) -> None:
        for node in (node for block in BLOCKS for node in getattr(scope, block, ())):
            found.append(_FunctionStatement(file, function, node, outer))
            visit(function, node, (*outer, found[-1]))

    for _, function in functions(ast.parse(file.read_bytes())):
        visit(function.name, function, ())
    return found


def _expressions(node: ast.AST) -> Iterator[ast.expr]:
    """Yield the expressions of a statement that can be replaced by a call, or that have such parts."""
    for child in ast.iter_child_nodes(node):
        is_block = isinstance(child, ast.stmt | ast.ExceptHandler | ast.match_case)
        is_type = child in (getattr(node, "annotation", None), getattr(node, "returns", None))
        if not (is_block or is_type or isinstance(child, ast.pattern | ast.JoinedStr)):
            yield from [child] if isinstance(child, ast.expr) else ()
            yield from _expressions(child)


def _lines(changed: Sequence[Edit]) -> set[tuple[Path, int]]:
    return {(Path(edit.file), first) for edit in changed for first, _ in edit.statements}


def _within(statements: Iterable[_FunctionStatement], changed: Sequence[Edit]) -> list[_FunctionStatement]:
    lines = _lines(changed)
    return [one for one in statements if (one.file, one.line) in lines]


def _changed_constants(file: Path, changed: Sequence[Edit]) -> Iterator[str]:
    """Yield the constants and the fields of classes that have new values."""
    lines = _lines([edit for edit in changed if not edit.function])
    for node in ast.walk(ast.parse(file.read_bytes())):
        if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store) and (file, node.lineno) in lines:
            yield node.id


def _near(
    statements: list[_FunctionStatement], new: list[_FunctionStatement], old: list[_FunctionStatement]
) -> list[_FunctionStatement]:
    """Return the statements beside the change, its callers and theirs, and what shares its rarest names."""
    users: dict[str, list[_FunctionStatement]] = defaultdict(list)
    bodies: dict[str, list[_FunctionStatement]] = defaultdict(list)
    for one in statements:
        bodies[one.function].append(one)
        for name in dict.fromkeys(one.names):
            users[name].append(one)

    def rarest(groups: Iterable[list[_FunctionStatement]]) -> list[_FunctionStatement]:
        return [one for group in sorted(groups, key=len) if len(group) <= USES_MAX for one in group]

    beside = [
        other
        for one in new
        for other in bodies[one.function]
        if other.file == one.file and abs(other.line - one.line) <= NEAR_LINES
    ]
    callers = rarest(users[one.function] for one in new)
    linked = rarest(table[name] for one in (*new, *old) for name in one.names for table in (users, bodies))
    found = [*callers, *beside, *linked, *rarest(users[one.function] for one in callers)]
    return [one for one in dict.fromkeys(found) if one not in new][:NEAR_MAX]


def _sites(statement: _FunctionStatement, *, is_changed: bool) -> Iterator[Site]:
    """Yield the sites of a statement's value, conditions and loops, and if it is changed, of all that it reads."""
    chosen = {getattr(statement.node, field, None) for field in ("value", "test", "iter", "guard")}
    for part in statement.parts:
        match part:
            case ast.BoolOp(values=operands):
                chosen.update(operands)
            case ast.Compare() | ast.Call(func=ast.Name(id="all" | "any")):
                chosen.add(part)
            case ast.Attribute(ctx=ast.Load()) | ast.Name(ctx=ast.Load()) if is_changed:
                chosen.add(part)
    chosen -= {part.func for part in statement.parts if isinstance(part, ast.Call)}
    for part in statement.parts:
        if part in chosen and getattr(part, "id", "") != "self":
            yield Site(str(statement.file), span_of(part), is_changed)
