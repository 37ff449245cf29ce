"""Records roughly which values chosen expressions take, so that a hunt can tell a new case from those it has seen.

That a statement ran says little. A defect shows when a term is older, a queue has two entries or a batch is large.
probes.py installs the code that this module rewrites.
"""

from __future__ import annotations

import ast
from collections import deque
from collections.abc import Sequence
from typing import Any, NamedTuple

from harness.sim.triggers import Span, span_of

NAME = "__splitbrain_profile__"
"""the global under which rewritten code finds its ``Profile``"""
SIZED = (list, tuple, dict, frozendict, set, frozenset, deque)
SHORT_TEXT = 256
"""Names, keys and digests are shorter, and their lengths mean nothing."""


class Site(NamedTuple):
    """An expression in a changed statement, or in one that has to do with it."""

    file: str
    span: Span
    is_changed: bool


class Case(NamedTuple):
    """A class of values at a site. For a comparison of numbers, it is their difference, from -2 to 2."""

    site: int
    value: int
    is_changed: bool


recent: set[Case] = set()
"""the cases that this process has met since it cleared this set"""


def class_of(value: object) -> int:
    """Return -1 for None, 0 for what is false or empty, and else a number that grows with the logarithm of a size."""
    if isinstance(value, int | float):
        return int(value != 0)
    if isinstance(value, SIZED):
        return _magnitude(len(value))
    if isinstance(value, str | bytes):
        return bool(value) + _magnitude(len(value) // SHORT_TEXT)
    return -1 if value is None else 1


def _magnitude(size: int) -> int:
    return size if size < 2 else 1 + size.bit_length() // 2


class Profile:
    """The sites of one process."""

    def __init__(self, sites: Sequence[Site]) -> None:
        self.sites = sites
        self._lefts: dict[int, Any] = {}
        self._differences: dict[int, int] = {}
        self._cases: list[dict[int, Case]] = [{} for _ in sites]

    def value(self, number: int, value: Any) -> Any:
        """Take note of an expression's value, and return it."""
        found = self._differences.pop(number, None)
        if found is None:
            found = class_of(value)
        cases = self._cases[number]
        if found not in cases:
            cases[found] = Case(number, found, self.sites[number].is_changed)
        recent.add(cases[found])
        return value

    def left(self, number: int, value: Any) -> Any:
        """Take note of the left side of a comparison, and return it."""
        self._lefts[number] = value
        return value

    def right(self, number: int, value: Any) -> Any:
        """Take note of its right side, and return that."""
        left = self._lefts.pop(number, None)
        if type(left) is int and type(value) is int:
            self._differences[number] = max(-2, min(2, left - value))
        return value

    def rewrite(self, path: str, tree: ast.Module) -> None:
        """Add calls of this object to the syntax of a file."""
        if numbers := {site.span: number for number, site in enumerate(self.sites) if site.file == path}:
            ast.fix_missing_locations(_Rewriter(numbers).visit(tree))


class _Rewriter(ast.NodeTransformer):
    def __init__(self, numbers: dict[Span, int]) -> None:
        self._numbers = numbers

    def visit(self, node: ast.AST) -> Any:
        if isinstance(node, ast.JoinedStr):  # its parts have no spans of their own
            return node
        self.generic_visit(node)
        if not isinstance(node, ast.expr) or span_of(node) not in self._numbers:
            return node
        number = self._numbers[span_of(node)]
        if isinstance(node, ast.Compare) and len(node.ops) == 1:
            node.left = _call("left", number, node.left)
            node.comparators = [_call("right", number, node.comparators[0])]
        return _call("value", number, node)


def _call(method: str, number: int, value: ast.expr) -> ast.expr:
    """Wrap an expression. The call gets an empty span, so that no trigger mistakes it for the expression."""
    function = ast.Attribute(ast.Name(NAME, ast.Load()), method, ast.Load())
    line = value.lineno
    arguments = [ast.Constant(number), value]
    return ast.Call(function, arguments, [], lineno=line, end_lineno=line, col_offset=0, end_col_offset=0)
