"""Derives the *mutants* of a Python file: each is the file with one small mistake in a function."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from copy import copy
from importlib.util import decode_source
from io import BytesIO
from pathlib import Path
from tokenize import detect_encoding
from typing import Literal, NamedTuple

from harness.gating.versions.conditions import conditions, in_order, parts, quoted
from harness.gating.versions.edits import Function
from harness.sim.triggers import Trigger, When, span_of

Kind = Literal["condition", "wait", "bound", "statement", "boundary", "negation"]
SHIFTED: dict[type[ast.cmpop], ast.cmpop] = {
    ast.Lt: ast.LtE(),
    ast.LtE: ast.Lt(),
    ast.Gt: ast.GtE(),
    ast.GtE: ast.Gt(),
}
WAITS = {"Send": (2, "after"), "Reply": (3, "after"), "Persist": (2, "sync")}
"""effect -> the position and name of the argument that makes it wait for the disk"""


class Mutant(NamedTuple):
    """The code at the ``trigger`` is ``original``, and the mutant has ``replacement`` there."""

    trigger: Trigger
    function: str
    kind: Kind
    original: str
    replacement: str
    description: str

    @property
    def line(self) -> int:
        return self.trigger.span[0]

    def source(self) -> bytes:
        """Return the mutated file."""
        content = Path(self.trigger.file).read_bytes()
        lines = decode_source(content).encode().splitlines(keepends=True)  # columns count bytes of UTF-8
        first, start, last, end = self.trigger.span
        text = self.replacement if self.kind == "statement" else f"({self.replacement})"
        lines[first - 1 : last] = [lines[first - 1][:start], text.encode(), lines[last - 1][end:]]
        return (
            b"".join(lines).decode().encode(detect_encoding(BytesIO(content).readline)[0], "backslashreplace")
        )


class _Mistake(NamedTuple):
    node: ast.expr | ast.stmt
    when: When
    kind: Kind
    replacement: str
    description: str


def mutants_of(file: Path) -> list[Mutant]:
    """Return the mutants of a file, in the order of their lines."""
    found = [
        Mutant(
            Trigger(str(file), span_of(node), when), name, kind, ast.unparse(node), replacement, description
        )
        for name, function in functions(ast.parse(file.read_bytes()))
        for node, when, kind, replacement, description in _mistakes(function)
    ]
    return sorted(dict.fromkeys(found), key=lambda mutant: mutant.line)


def functions(scope: ast.AST, prefix: str = "") -> Iterator[tuple[str, Function]]:
    """Yield the outermost functions with their qualified names."""
    for node in ast.iter_child_nodes(scope):
        if isinstance(node, Function):
            yield prefix + node.name, node
        else:
            yield from functions(node, f"{prefix}{node.name}." if isinstance(node, ast.ClassDef) else prefix)


def _mistakes(function: Function) -> Iterator[_Mistake]:
    nodes = [node for statement in function.body for node in in_order(statement)]
    covered: set[ast.AST] = set()
    assigned = {node.arg for node in ast.walk(function.args) if isinstance(node, ast.arg)}
    for node in nodes:
        for condition in conditions(node, function):
            if condition not in covered and not isinstance(condition, ast.Constant):
                covered.update(parts(condition))
                yield from _of_condition(condition, is_loop=isinstance(node, ast.While))
        yield from _of_boundary(node)
        if isinstance(node, ast.Call):
            yield from _of_call(node)
        elif isinstance(node, ast.stmt) and _can_be_dropped(node, function, assigned):
            yield _Mistake(node, "executed", "statement", "pass", f"drop {quoted(node)}")
        elif isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
            assigned.add(node.id)


def _of_condition(condition: ast.expr, *, is_loop: bool) -> Iterator[_Mistake]:
    constants = [False] if is_loop else [True, False]
    if isinstance(condition, ast.BoolOp):  # its operands stand for the other constant
        constants = [one for one in constants if one == isinstance(condition.op, ast.Or)]
    yield from (_fixed(condition, value=value) for value in constants)
    for part in parts(condition):
        if isinstance(part, ast.BoolOp):
            yield from (_fixed(operand, value=isinstance(part.op, ast.And)) for operand in part.values)
    negated = f"not ({ast.unparse(condition)})"
    yield _Mistake(condition, "evaluated", "negation", negated, f"negate {quoted(condition)}")


def _fixed(condition: ast.expr, *, value: bool) -> _Mistake:
    """Give a condition a constant value. It is still evaluated, because it may assign or consume something."""
    replacement = f"({ast.unparse(condition)}) {'or' if value else 'and'} {value}"
    description = f"make {quoted(condition)} always {str(value).lower()}"
    return _Mistake(condition, "false" if value else "true", "condition", replacement, description)


def _of_boundary(node: ast.AST) -> Iterator[_Mistake]:
    match node:
        case ast.Compare(ops=operators):
            for index, operator in enumerate(operators):
                if type(operator) in SHIFTED:
                    shifted = copy(node)
                    shifted.ops = [*operators[:index], SHIFTED[type(operator)], *operators[index + 1 :]]
                    yield _replaced(node, shifted, "boundary", "evaluated" if operators[1:] else "equal")
        case ast.BinOp(left=left, op=ast.Add() | ast.Sub(), right=ast.Constant(value=1)):
            yield _replaced(node, left, "boundary")


def _replaced(node: ast.expr, other: ast.expr, kind: Kind, when: When = "evaluated") -> _Mistake:
    return _Mistake(node, when, kind, ast.unparse(other), f"replace {quoted(node)} by {quoted(other)}")


def _of_call(call: ast.Call) -> Iterator[_Mistake]:
    if any(isinstance(argument, ast.Starred) for argument in call.args):
        return
    if getattr(call.func, "id", "") in ("min", "max") and call.args[1:]:
        yield from (_replaced(call, argument, "bound") for argument in call.args)
    name = getattr(call.func, "id", "") or getattr(call.func, "attr", "")
    if name not in WAITS:
        return
    position, keyword = WAITS[name]
    named = (one.value for one in call.keywords if one.arg == keyword)
    given = call.args[position] if call.args[position:] else next(named, None)
    description = f"do not wait for the disk in {quoted(call)}"
    if given is None and keyword == "sync":
        unsynced = ast.Call(
            call.func, call.args, [*call.keywords, ast.keyword(keyword, ast.Constant(value=False))]
        )
        yield _Mistake(call, "evaluated", "wait", ast.unparse(unsynced), description)
    elif given is not None and (not isinstance(given, ast.Constant) or given.value):
        yield _Mistake(given, "true", "wait", "False" if keyword == "sync" else "None", description)


def _can_be_dropped(statement: ast.stmt, function: Function, assigned: set[str]) -> bool:
    """Return whether to drop a statement. Without a name's first assignment, any run would crash at once."""
    match statement:
        case ast.Assign(targets=targets):
            names = (one for target in targets for one in ast.walk(target) if isinstance(one, ast.Name))
            stored = {name.id for name in names if isinstance(name.ctx, ast.Store)}
            return function.name != "__init__" and stored <= assigned
        case ast.Expr(value=value):
            return not isinstance(value, ast.Constant)
        case ast.Return(value=None) | ast.AugAssign() | ast.Delete() | ast.Break() | ast.Continue():
            return True
    return False
