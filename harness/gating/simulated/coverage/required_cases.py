"""Lists the cases that runs must cover before a change that made no difference counts as exercised.

Both versions have cases: a guard that was removed is tested only by a run in which the base needed it.
"""

from __future__ import annotations

import ast
import builtins
from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby
from pathlib import Path
from typing import NamedTuple

from harness.gating.answers import SourceRange
from harness.gating.simulated.mutation.operators import SHIFTED, functions
from harness.gating.versions.change import Change
from harness.gating.versions.conditions import in_order, quoted, simple_conditions
from harness.gating.versions.edits import BLOCKS, TOP_LEVEL, Edit, Function, without_blocks
from harness.planning.renames import bound_in, names_in
from harness.sim.triggers import Trigger, When, span_of

BRANCHING = ast.If | ast.While | ast.match_case


class CoverageCase(NamedTuple):
    """A situation that a run has covered if it met the ``trigger``. Without one, no run can."""

    place: SourceRange
    """in the working tree"""
    function: str
    lack: str
    """says that no run covered it"""
    trigger: Trigger | None = None
    is_own_condition: bool = False
    """whether it is a value of a condition in a changed statement"""


class _Statement(NamedTuple):
    """A changed statement of one version."""

    file: Path
    node: ast.AST
    function: Function
    name: str
    around: tuple[ast.expr, ...]
    """the conditions that decide whether it runs"""
    place: SourceRange
    is_removed: bool

    @property
    def parts(self) -> list[ast.AST]:
        return list(in_order(without_blocks(self.node)))

    def case(self, node: ast.expr | ast.stmt, when: When | None, lack: str) -> CoverageCase:
        trigger = Trigger(str(self.file), span_of(node), when) if when else None
        return CoverageCase(
            self.place, self.name, f"in the base, {lack}" if self.is_removed else lack, trigger
        )


def of_change(change: Change, changed: Sequence[Edit]) -> list[CoverageCase]:
    """Return the cases of these edits. That their new statements must run is left to unexecuted_statements.py."""
    new: list[_Statement] = []
    old: list[_Statement] = []
    others: list[CoverageCase] = []
    old_modules: list[ast.Module] = []
    new_modules: list[ast.Module] = []
    of_code = (edit for edit in changed if edit.statements or edit.removed)
    for name, group in groupby(of_code, lambda edit: edit.file):
        file, edits = Path(name), list(group)
        after = ast.parse(file.read_bytes() if file.is_file() else b"")
        before = ast.parse(change.before(file))
        old_modules.append(before)
        new_modules.append(after)
        for edit in edits:
            if edit.function == TOP_LEVEL:
                others += _outside_functions(edit, before, after)
                continue
            kept = {first: first for first, _ in edit.changed}
            new += _statements(edit, file, after, kept, is_removed=False)
            old += _statements(edit, change.old(file), before, dict(edit.removed), is_removed=True)
            others += _between(edit, file, after)
    found = [case for one in (*new, *old) for case in _of_statement(one)]
    found += _boundaries(new, old)
    found += (*_numbers(new, old), *_numbers(old, new), *others)
    found += _uses(new, old, bound_in(new_modules) - names_in(old_modules))
    found += _uses(old, new, bound_in(old_modules) - names_in(new_modules))
    return list(dict.fromkeys(found))


def _statements(
    edit: Edit, file: Path, module: ast.Module, lines: Mapping[int, int], *, is_removed: bool
) -> Iterator[_Statement]:
    """Yield the statements that begin on ``lines``, which maps each to its line in the working tree."""

    def visit(node: ast.AST, function: Function, around: tuple[ast.expr, ...]) -> Iterator[_Statement]:
        line = lines.get(getattr(getattr(node, "pattern", node), "lineno", 0))
        if line is not None:
            place = SourceRange(edit.file, line, line)
            yield _Statement(file, node, function, edit.function, around, place, is_removed)
        if isinstance(node, BRANCHING):
            around = (*around, *simple_conditions(node, function))
        for block in BLOCKS:
            for inner in getattr(node, block, ()):
                yield from visit(inner, function, around)

    for name, function in functions(module):
        if name == edit.function:
            yield from visit(function, function, ())


def _of_statement(statement: _Statement) -> Iterator[CoverageCase]:
    node = statement.node
    if statement.is_removed and isinstance(node, ast.stmt) and node is not statement.function:
        header = ast.unparse(node).partition("\n")[0]
        yield statement.case(node, "executed", f"{quoted(header)} never ran")
    for part in statement.parts:
        for condition in simple_conditions(part, statement.function):
            yield from (case._replace(is_own_condition=True) for case in _values(statement, condition))
        yield from _choices(statement, part)
    for condition in statement.around:
        yield from _values(statement, condition)


def _between(edit: Edit, file: Path, module: ast.Module) -> Iterator[CoverageCase]:
    """Yield the cases of the conditions among a function's edits, because code may have moved past them."""
    if not (edit.changed and edit.removed):
        return
    first, last = edit.statements[0][0], edit.statements[-1][0]
    lines = {line: line for line in range(first, last + 1)}
    for statement in _statements(edit, file, module, lines, is_removed=False):
        if isinstance(statement.node, BRANCHING):
            for condition in simple_conditions(statement.node, statement.function):
                yield from _values(statement, condition)


def _values(statement: _Statement, condition: ast.expr) -> Iterator[CoverageCase]:
    yield statement.case(condition, "true", f"{quoted(condition)} was never true")
    yield statement.case(condition, "false", f"{quoted(condition)} was never false")


def _choices(statement: _Statement, node: ast.AST) -> Iterator[CoverageCase]:
    """``min`` and ``max`` have a condition in them, which chooses an argument."""
    match node:
        case ast.Call(func=ast.Name(id="min" | "max"), args=[left, right], keywords=[]):
            if not (isinstance(left, ast.Starred) or isinstance(right, ast.Starred)):
                yield statement.case(node, "less", f"{quoted(left)} was never below {quoted(right)}")
                yield statement.case(node, "greater", f"{quoted(left)} was never above {quoted(right)}")


def _boundaries(new: Sequence[_Statement], old: Sequence[_Statement]) -> Iterator[CoverageCase]:
    """Only equal sides tell a new ``<`` from ``<=``."""
    known = {ast.dump(part) for one in old for part in one.parts if isinstance(part, ast.Compare)}
    for statement in new:
        for part in statement.parts:
            match part:
                case ast.Compare(ops=[operator]) if type(operator) in SHIFTED and ast.dump(part) not in known:
                    yield statement.case(part, "equal", f"the sides of {quoted(part)} were never equal")


def _numbers(own: Sequence[_Statement], other: Sequence[_Statement]) -> Iterator[CoverageCase]:
    """A number that only one version has, and that made no difference, may be a limit that no run reached."""
    known = {0, 1, *(number.value for one in other for number in _numbers_in(one))}
    for statement in own:
        for number in _numbers_in(statement):
            if number.value not in known:
                yield statement.case(number, None, f"the number {quoted(number)} made no difference")


def _numbers_in(statement: _Statement) -> list[ast.Constant]:
    constants = (part for part in statement.parts if isinstance(part, ast.Constant))
    return [constant for constant in constants if isinstance(constant.value, int | float)]


def _uses(
    own: Sequence[_Statement], other: Sequence[_Statement], defined: set[str]
) -> Iterator[CoverageCase]:
    """Edits that use other state than before, and made no difference, lacked a run in which that state matters.

    The names that only this version has ``defined``, such as a new helper's, stand for code that has cases itself.
    """
    known = defined | {name for one in other for name, _ in _state_in(one)}
    for statement in own:
        for name, part in _state_in(statement):
            if name not in known:
                yield statement.case(part, None, f"the use of {quoted(part)} made no difference")


def _state_in(statement: _Statement) -> Iterator[tuple[str, ast.expr]]:
    """Yield the fields, methods, global values and bounded slices that a statement uses, each with its name."""
    parts = statement.parts
    called = [part.func for part in parts if isinstance(part, ast.Call)]
    local = bound_in([statement.function])
    for part in parts:
        match part:
            case ast.Attribute(attr=name):
                yield name, part
            case ast.Name(id=name) if (
                name not in local and part not in called and not hasattr(builtins, name)
            ):
                yield name, part
            case ast.Subscript(slice=ast.Slice() as bounds) if bounds.lower or bounds.upper:
                yield ast.unparse(bounds), part


def _outside_functions(edit: Edit, before: ast.Module, after: ast.Module) -> Iterator[CoverageCase]:
    """Such a statement always runs, which says nothing about what it defines. An added import changes nothing."""
    old, new = _imports(before), _imports(after)
    rebound = {name for name in old.keys() & new.keys() if old[name].origin != new[name].origin}
    old_lines = {one.line for one in old.values()}
    new_lines = {one.line for one in new.values()} - {new[name].line for name in rebound}
    lines = [first for first, _ in edit.changed if first not in new_lines]
    lines += [line for former, line in edit.removed if former not in old_lines]
    for line in lines:
        yield CoverageCase(
            SourceRange(edit.file, line, line), TOP_LEVEL, "this edit outside a function made no difference"
        )


class _Import(NamedTuple):
    line: int
    origin: tuple[int, str, str]


def _imports(module: ast.Module) -> dict[str, _Import]:
    """Return the imports at a module's top level, by the names that they bind."""
    found = {}
    for node in module.body:
        if isinstance(node, ast.Import | ast.ImportFrom):
            source = getattr(node, "level", 0), getattr(node, "module", None) or ""
            for alias in node.names:
                found[alias.asname or alias.name] = _Import(node.lineno, (*source, alias.name))
    return found
