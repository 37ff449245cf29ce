"""Finds the conditions in the syntax of a function."""

from __future__ import annotations

import ast
from collections.abc import Iterator

from harness.gating.versions.edits import Function

QUOTE_MAX = 80


def quoted(code: str | ast.AST) -> str:
    text = code if isinstance(code, str) else ast.unparse(code)
    return f"`{text}`" if len(text) <= QUOTE_MAX else f"`{text[: QUOTE_MAX - 3]}...`"


def in_order(node: ast.AST) -> Iterator[ast.AST]:
    """Yield nodes in the order of the source, except those that only check or describe, and patterns."""
    if not isinstance(node, ast.Assert | ast.Raise | ast.JoinedStr | ast.pattern):
        yield node
        for child in ast.iter_child_nodes(node):
            yield from in_order(child)


def conditions(node: ast.AST, function: Function) -> list[ast.expr]:
    match node:
        case ast.If(test=test) | ast.IfExp(test=test) | ast.While(test=test):
            return [test]
        case ast.match_case(guard=ast.expr() as guard):
            return [guard]
        case ast.comprehension(ifs=tests):
            return tests
        case ast.Return(value=ast.expr() as value) if getattr(function.returns, "id", "") == "bool":
            return [value]
    return [node] if isinstance(node, ast.expr) and _is_boolean(node) else []


def _is_boolean(node: ast.expr) -> bool:
    """Return whether an expression is evidently a condition, unlike ``given or default``."""
    match node:
        case ast.BoolOp(op=operator, values=values):
            return isinstance(operator, ast.And) or any(map(_is_boolean, values))
        case ast.Compare() | ast.UnaryOp(op=ast.Not()) | ast.Call(func=ast.Name(id="all" | "any")):
            return True
    return False


def parts(condition: ast.expr) -> Iterator[ast.expr]:
    """Yield a condition, and those that it combines with ``and``, ``or`` and ``not``."""
    yield condition
    match condition:
        case ast.BoolOp(values=values):
            yield from (part for value in values for part in parts(value))
        case ast.UnaryOp(op=ast.Not(), operand=operand):
            yield from parts(operand)


def simple_conditions(node: ast.AST, function: Function) -> list[ast.expr]:
    """Return the operands of a node's conditions that can vary. In ``given or default``, that is ``given``."""
    found = conditions(node, function)
    if not found and isinstance(node, ast.BoolOp):
        found = node.values[:-1]
    return [part for condition in found for part in parts(condition) if _is_simple(part)]


def _is_simple(part: ast.expr) -> bool:
    is_negation = isinstance(part, ast.UnaryOp) and isinstance(part.op, ast.Not)
    return not (is_negation or isinstance(part, ast.BoolOp | ast.Constant))
