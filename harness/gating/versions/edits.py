"""Compares two versions of a Python file by their syntax, so that comments, docstrings and layout do not count."""

from __future__ import annotations

import ast
from collections import Counter
from collections.abc import Iterator
from copy import copy
from difflib import SequenceMatcher
from functools import lru_cache
from itertools import takewhile
from operator import eq
from typing import NamedTuple

import msgspec

from harness.gating.answers import SourceRange

TOP_LEVEL = ""
"""in place of a function's name: the statements that run when the file is imported"""
BLOCKS = ("body", "orelse", "finalbody", "handlers", "cases")
Function = ast.FunctionDef | ast.AsyncFunctionDef


class Statement(NamedTuple):
    """A simple statement, or the header of a compound one."""

    first: int
    last: int
    syntax: str


class Edit(msgspec.Struct, frozen=True):
    """The changes to one function. Nested functions belong to the outermost one."""

    file: str
    function: str
    """its qualified name, such as ``Raft._commit``, or ``TOP_LEVEL``"""
    changed: tuple[tuple[int, int], ...]
    """the first and last line of each statement that is new or different, in the new version"""
    gaps: tuple[tuple[int, int], ...]
    """the same for each statement that now stands next to deleted ones"""
    is_deleted: bool = False
    is_requirement: bool = False
    """whether the file asks for other libraries. Both versions use those that are installed"""
    removed: tuple[tuple[int, int], ...] = ()
    """the first line of each statement that only the old version has, and the line that has taken its place"""

    @property
    def statements(self) -> list[tuple[int, int]]:
        return sorted({*self.changed, *self.gaps})

    @property
    def places(self) -> list[SourceRange]:
        """The lines of its statements, or else the first line of the file."""
        return [SourceRange(self.file, *span) for span in self.statements or [(1, 1)]]


def edits(file: str, before: bytes, after: bytes) -> list[Edit]:
    """Return the functions that differ between two versions of ``file``. Raises SyntaxError and ValueError.

    A function that has moved is an edit at ``TOP_LEVEL``. One that was added, renamed or deleted is not.
    """
    old, new = by_function(before, file), by_function(after, file)
    counts = [Counter(name for name, _, _ in _outline(source, file)) for source in (before, after)]
    kept = {name for name, _ in counts[0].items() & counts[1].items()} | {TOP_LEVEL}
    old = old | {TOP_LEVEL: [one for name, one, _ in _outline(before, file) if name in kept]}
    new = new | {TOP_LEVEL: [one for name, one, _ in _outline(after, file) if name in kept]}
    found = []
    for name in dict.fromkeys((*new, *old)):
        was, now = old.get(name, []), new.get(name, [])
        changed: list[Statement] = []
        gaps: list[Statement] = []
        removed: list[tuple[int, int]] = []
        for gone, start, stop in _differences(was, now):
            successors = now[start:stop] or now[start : start + 1] or now[-1:]
            (changed if stop > start else gaps).extend(successors)
            lines = [one.first for one in successors] or [1]
            removed += ((one.first, lines[min(n, len(lines) - 1)]) for n, one in enumerate(gone))
        if changed or len(was) != len(now):
            spans = _lines(changed), _lines(gaps)
            found.append(Edit(file, name, *spans, name not in new, removed=tuple(removed)))
    return found


def _differences(was: list[Statement], now: list[Statement]) -> Iterator[tuple[list[Statement], int, int]]:
    """Yield each run of statements that are gone, and the slice of ``now`` that replaces them.

    The common beginning is set aside, or a new branch could be taken for an equal one before it.
    """
    old, new = [one.syntax for one in was], [one.syntax for one in now]
    same = sum(1 for _ in takewhile(bool, map(eq, old, new)))
    matcher = SequenceMatcher(None, old[same:], new[same:], autojunk=False)
    for action, first, last, start, stop in matcher.get_opcodes():
        if action != "equal":
            yield was[same + first : same + last], same + start, same + stop


def _lines(statements: list[Statement]) -> tuple[tuple[int, int], ...]:
    return tuple((statement.first, statement.last) for statement in statements)


@lru_cache(maxsize=32)
def by_function(source: bytes, file: str) -> dict[str, list[Statement]]:
    """Return the statements of each function, and those at ``TOP_LEVEL``."""
    found: dict[str, list[Statement]] = {TOP_LEVEL: []}
    for name, statement, node in _outline(source, file):
        found.setdefault(name, []).extend(_flattened(node, "") if name else [statement])
    return found


@lru_cache(maxsize=8)
def _outline(source: bytes, file: str) -> list[tuple[str, Statement, ast.AST]]:
    """Return what runs on import, in order. A definition has its function's name, and all else ``TOP_LEVEL``."""

    def visit(scope: ast.AST, prefix: str, position: str) -> Iterator[tuple[str, Statement, ast.AST]]:
        for block in BLOCKS:
            place = f"{prefix}{position}{block}."
            for node in getattr(scope, block, ()):
                if isinstance(node, Function):
                    yield prefix + node.name, Statement(node.lineno, node.lineno, place + node.name), node
                elif not is_docstring(node):
                    yield TOP_LEVEL, _header(node, place), node
                    inner = f"{prefix}{node.name}." if isinstance(node, ast.ClassDef) else prefix
                    yield from visit(node, inner, f"{position}{block}.")

    return list(visit(ast.parse(source, file), "", ""))


def _flattened(node: ast.AST, position: str, keyword: str = "") -> Iterator[Statement]:
    """Yield a statement and those inside it. Each knows its ``position``, so a move to another block is a change.

    All branches of an ``if`` have one position, so that an inserted ``elif`` does not move the later ones.
    """
    if is_docstring(node):
        return
    yield _header(node, position + keyword)
    for block in BLOCKS:
        match node, block:
            case ast.If(orelse=[ast.If() as branch]), "orelse":
                yield from _flattened(branch, position, "el")
            case _:
                for inner in getattr(node, block, ()):
                    yield from _flattened(inner, f"{position}{block}.")


def is_docstring(node: ast.AST) -> bool:
    return isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)


def without_blocks(node: ast.AST) -> ast.AST:
    """Return the header of a compound statement, or a simple statement as it is."""
    bare = copy(node)
    for block in BLOCKS:
        if hasattr(bare, block):
            setattr(bare, block, [])
    return bare


def _header(node: ast.AST, position: str) -> Statement:
    bare = without_blocks(node)
    located = [part for part in ast.walk(bare) if hasattr(part, "lineno")]
    first = getattr(node, "lineno", None) or min(getattr(part, "lineno", 0) for part in located)
    is_compound = any(getattr(node, block, None) for block in BLOCKS)
    ends = [getattr(part, "end_lineno", first) for part in located if part is not bare or not is_compound]
    return Statement(first, max(ends, default=first), position + ast.dump(bare))
