"""Compares two versions of a function by executing them on symbols, once for each outcome of their conditions.

They have the same logic if each path has the same effects in the same order, and the same result. This is no proof:
it assumes that values are totally ordered, and that reading one raises nothing. So it decides only about warnings.
"""

from __future__ import annotations

import ast
from collections.abc import Container, Mapping, Sequence
from dataclasses import dataclass, field

from harness.gating.edits import Function, is_docstring
from harness.planning.renames import bound_in, name_of, walk

PATHS_MAX = 600
TRUE, FALSE, NONE = "True", "False", "None"
COMPARISONS: dict[type[ast.cmpop], tuple[str, bool, bool]] = {
    ast.Lt: ("<", False, False),
    ast.Gt: ("<", True, False),
    ast.GtE: ("<", False, True),
    ast.LtE: ("<", True, True),
    ast.Eq: ("==", False, False),
    ast.NotEq: ("==", False, True),
    ast.Is: ("is", False, False),
    ast.IsNot: ("is", False, True),
    ast.In: ("in", False, False),
    ast.NotIn: ("in", False, True),
}
"""operator -> its basic form, whether that swaps the sides, and whether it negates the result"""
Comprehension = ast.ListComp | ast.SetComp | ast.DictComp | ast.GeneratorExp
Exit = tuple[str, str]
"""how a block ends early, and with which value"""


@dataclass(frozen=True)
class Surroundings:
    """What the names in one version of a function mean."""

    helpers: Mapping[str, Function]
    constants: Mapping[str, ast.expr]
    """those that the other version lacks, which are expanded like the ``helpers``"""
    defined: Container[str]
    """the global names"""
    commands: Container[str]
    """the functions and methods that may have an effect"""
    fixed: Container[str]
    """the attributes that never get another value"""


@dataclass
class _Path:
    """What the executions of both versions share. A condition is true unless ``outcomes`` says otherwise."""

    unchanged: set[ast.AST]
    outcomes: dict[str, bool] = field(default_factory=dict)
    symbols: dict[tuple[object, ...], str] = field(default_factory=dict)

    def advance(self) -> bool:
        """Become the next path, if there is one."""
        while self.outcomes:
            condition, outcome = self.outcomes.popitem()
            if outcome:
                self.outcomes[condition] = False
                return True
        return False


class _UnsupportedError(Exception):
    """The code has a form that cannot be compared."""


def has_same_logic(old: Function, before: Surroundings, new: Function, after: Surroundings) -> bool:
    """Return whether two functions do the same; False if that cannot be told."""
    path = _Path(_unchanged(old, new))
    try:
        for _ in range(PATHS_MAX):
            if _Execution(path, before).of(old) != _Execution(path, after).of(new):
                return False
            if not path.advance():
                return True
    except (_UnsupportedError, RecursionError):
        pass
    return False


def _unchanged(old: Function, new: Function) -> set[ast.AST]:
    """Return the blocks with which both versions begin and end. Their paths need not be told apart."""
    found: set[ast.AST] = set()
    was, now = ([one for one in version.body if not is_docstring(one)] for version in (old, new))
    for step in (1, -1):
        for a, b in zip(was[::step], now[::step], strict=False):
            if ast.dump(a) != ast.dump(b):
                break
            if hasattr(a, "body"):
                found |= {a, b}
    return found


class _Execution:
    """One version on one path. A value is a constant's text, or a symbol for the way in which it was computed."""

    def __init__(self, path: _Path, names: Surroundings) -> None:
        self._path, self._names = path, names
        self._variables: dict[str, str] = {}
        self._effects: list[str] = []
        self._depth = 0
        """of comprehensions"""
        self._is_in_helper = False

    def of(self, function: Function) -> list[str]:
        """Return a function's signature, effects and result."""
        self._effect(type(function), self._part(function.args), self._part(function.decorator_list))
        self._variables = {one.arg: one.arg for one in walk([function.args]) if isinstance(one, ast.arg)}
        self._effect(self._result(function))
        return self._effects

    def _symbol(self, *parts: object) -> str:
        return self._path.symbols.setdefault(parts, f"#{len(self._path.symbols)}")

    def _read(self, *parts: object) -> str:
        """Return a value that any effect may change."""
        return self._symbol(len(self._effects), *parts)

    def _effect(self, *parts: object) -> str:
        self._effects.append(self._read(*parts))
        return self._effects[-1]

    def _holds(self, value: str) -> bool:
        if value in (TRUE, FALSE, NONE):
            return value == TRUE
        return self._path.outcomes.setdefault(self._read(value), True)

    def _result(self, function: Function) -> str:
        _, value = self._block(function.body) or ("Return", NONE)
        return str(self._holds(value)) if getattr(function.returns, "id", "") == "bool" else value

    def _block(self, statements: Sequence[ast.stmt]) -> Exit | None:
        return next(filter(None, map(self._statement, statements)), None)

    def _statement(self, node: ast.stmt) -> Exit | None:
        match node:
            case _ if node in self._path.unchanged:
                self._opaque(node)
            case ast.If():
                return self._block(node.body if self._holds(self._value(node.test)) else node.orelse)
            case ast.For(orelse=[]) | ast.While(orelse=[]):
                return self._loop(node)
            case ast.Match():
                return self._match(node)
            case ast.Return():
                return "Return", self._value(node.value or ast.Constant(None))
            case ast.Break() | ast.Continue():
                return type(node).__name__, NONE
            case _:
                self._simple(node)
        return None

    def _simple(self, node: ast.stmt) -> None:
        match node:
            case ast.Pass() | ast.Expr(value=ast.Constant()):
                pass
            case ast.Expr(value=ast.Call() as call):
                self._call(call, is_command=True)
            case ast.Expr(value=ast.YieldFrom(value=ast.Call() as call)) if _yields(self._helper(call)):
                self._expanded(call)
            case ast.Assign(targets=[target], value=given) | ast.AnnAssign(target, _, ast.expr() as given):
                value = self._value(given)
                while not name_of(given) and value.startswith("#") and value in self._variables.values():
                    value = self._symbol("another", value)  # two empty lists are not the same list
                self._assign(target, value)
            case ast.AugAssign(op=ast.Add() | ast.Sub(), value=ast.Constant(value=int())):
                # A number is not changed in place.
                number = ast.parse(ast.unparse(node.target), mode="eval").body
                self._simple(ast.Assign([node.target], ast.BinOp(number, node.op, node.value)))
            case ast.AugAssign():
                self._assign(node.target, self._effect(*self._parts(node)))
            case ast.Expr() | ast.Delete() | ast.Assert() | ast.Raise():
                self._effect(*self._parts(node))
            case _:
                self._opaque(node)

    def _opaque(self, node: ast.stmt) -> None:
        """Take a statement as one effect, which is given by its syntax and its variables."""
        nodes = list(walk([node]))
        if self._is_in_helper and any(isinstance(one, ast.Return) for one in nodes):
            raise _UnsupportedError
        variables = [one for one in nodes if isinstance(one, ast.Name)]
        effect = self._effect(ast.dump(node), *map(self._value, variables))
        self._variables |= {name: self._symbol(effect, name) for name in sorted(bound_in(variables))}

    def _assign(self, target: ast.expr, value: str) -> None:
        match target:
            case ast.Name():
                self._variables[target.id] = value
            case ast.Tuple(elts=targets):
                for position, one in enumerate(targets):
                    self._assign(one, self._symbol(value, position, len(targets)))
            case _:
                self._effect(*self._parts(target), value)

    def _loop(self, node: ast.For | ast.While) -> Exit | None:
        """Execute any one turn. The variables that pass from turn to turn have unknown values."""
        items = self._value(node.iter) if isinstance(node, ast.For) else ""
        assigned = bound_in(one for one in walk([node]) if isinstance(one, ast.Name))
        carried = [name for name in self._variables if name in assigned]
        loop = self._effect("loop", items, *map(self._variables.get, carried))
        unknown = {name: self._symbol(loop, position) for position, name in enumerate(carried)}
        self._variables |= unknown
        if isinstance(node, ast.For):
            self._assign(node.target, loop)
        if self._holds(self._symbol("turn", loop) if isinstance(node, ast.For) else self._value(node.test)):
            kind, value = self._block(node.body) or ("Continue", NONE)
            if kind == "Return":
                return kind, value
            self._effect(kind, *map(self._variables.get, carried))
        return None

    def _match(self, node: ast.Match) -> Exit | None:
        subject = self._value(node.subject)
        for case in node.cases:
            matched = self._read(subject, self._part(case.pattern))
            if self._holds(matched):
                self._variables |= {
                    name: self._symbol(matched, name) for name in sorted(bound_in([case.pattern]))
                }
                if case.guard is None or self._holds(self._value(case.guard)):
                    return self._block(case.body)
        return None

    def _value(self, node: ast.expr) -> str:
        match node:
            case ast.Constant():
                return repr(node.value)
            case ast.Name(id=name):
                return self._variables.get(name) or self._global(name)
            case ast.Call():
                return self._call(node, is_command=name_of(node.func) in self._names.commands)
            case ast.NamedExpr():
                self._assign(node.target, value := self._value(node.value))
                return value
            case ast.Yield() | ast.YieldFrom() | ast.Await():
                return self._effect(*self._parts(node))
        return self._decided(node) or self._computed(node)

    def _global(self, name: str) -> str:
        if name in self._names.constants and name in self._names.defined:
            return self._value(self._names.constants[name])
        return self._symbol("global", name, name in self._names.defined)

    def _decided(self, node: ast.expr) -> str:
        """Return the value that a condition or a choice has on this path; "" for any other expression."""
        match node:
            case ast.IfExp():
                return self._value(node.body if self._holds(self._value(node.test)) else node.orelse)
            case ast.UnaryOp(op=ast.Not()):
                return str(not self._holds(self._value(node.operand)))
            case ast.BoolOp(values=[*first, last]):
                ends = (
                    one for one in map(self._value, first) if self._holds(one) == isinstance(node.op, ast.Or)
                )
                return next(ends, "") or self._value(last)
            case ast.Compare():
                sides = [self._value(side) for side in (node.left, *node.comparators)]
                return str(all(map(self._compare, node.ops, sides, sides[1:])))
        return ""

    def _compare(self, operator: ast.cmpop, left: str, right: str) -> bool:
        form, is_swapped, is_negated = COMPARISONS[type(operator)]
        if is_swapped or (form == "==" and left > right):
            left, right = right, left
        return self._holds(self._symbol(form, left, right)) != is_negated

    def _computed(self, node: ast.expr) -> str:
        if isinstance(node, Comprehension):
            outer, depth = dict(self._variables), self._depth
            value = self._read(type(node), *self._one_element(node))
            self._variables, self._depth = outer, depth
            return value
        if isinstance(node, ast.Attribute) and "property" in _decorators(self._names.helpers.get(node.attr)):
            return self._expanded(ast.Call(node, [], []))
        is_fixed = isinstance(node, ast.Tuple) or name_of(node) in self._names.fixed
        return (self._symbol if is_fixed else self._read)(*self._parts(node))

    def _one_element(self, node: Comprehension) -> list[str]:
        """Return the sources of a comprehension, and its element unless a condition leaves that out."""
        sources = []
        for loop in node.generators:
            sources.append(self._value(loop.iter))
            self._depth += 1
            self._assign(loop.target, self._symbol("element", sources[-1], self._depth))
            if not all(self._holds(self._value(test)) for test in loop.ifs):
                return sources
        return [
            *sources,
            *map(self._value, (node.key, node.value) if isinstance(node, ast.DictComp) else [node.elt]),
        ]

    def _parts(self, node: ast.AST) -> tuple[object, ...]:
        parts = (part for name, part in ast.iter_fields(node) if name != "annotation")
        return type(node), *map(self._part, parts)

    def _part(self, part: object) -> object:
        if isinstance(part, ast.expr):
            return self._value(part)
        if isinstance(part, list):
            return tuple(map(self._part, part))
        return self._parts(part) if isinstance(part, ast.AST) else part

    def _helper(self, call: ast.Call) -> Function | None:
        is_undefined = isinstance(call.func, ast.Name) and call.func.id not in self._names.defined
        helper = self._names.helpers.get(name_of(call.func))
        return None if is_undefined or "property" in _decorators(helper) else helper

    def _call(self, call: ast.Call, *, is_command: bool) -> str:
        if (helper := self._helper(call)) and not _yields(helper):
            return self._expanded(call)
        return (self._effect if is_command else self._read)(*self._parts(call))

    def _expanded(self, call: ast.Call) -> str:
        """Execute a helper in place of its call."""
        helper = self._names.helpers[name_of(call.func)]
        variables = {name: self._value(given) for name, given in _arguments(call, helper).items()}
        outer = self._variables, self._is_in_helper
        self._variables, self._is_in_helper = variables, True
        _, result = self._block(helper.body) or ("Return", NONE)
        self._variables, self._is_in_helper = outer
        return result


def _decorators(function: Function | None) -> set[str]:
    return set(map(name_of, function.decorator_list if function else ()))


def _yields(function: Function | None) -> bool:
    return function is not None and any(
        isinstance(one, ast.Yield | ast.YieldFrom) for one in walk([function])
    )


def _arguments(call: ast.Call, helper: Function) -> dict[str, ast.expr]:
    """Return the expression for each of a helper's parameters."""
    takes = helper.args
    positional, named = (
        [one.arg for one in some] for some in (takes.posonlyargs + takes.args, takes.kwonlyargs)
    )
    given = list(call.args)
    if isinstance(call.func, ast.Attribute) and positional[:1] == ["self"]:
        given.insert(0, call.func.value)
    defaults = [
        *zip(positional[::-1], takes.defaults[::-1], strict=False),
        *zip(named, takes.kw_defaults, strict=True),
    ]
    found: dict[str, ast.expr] = {name: value for name, value in defaults if isinstance(value, ast.Constant)}
    found |= dict(zip(positional, given, strict=False)) | {one.arg or "": one.value for one in call.keywords}
    is_decorated = _decorators(helper) - {"staticmethod", "property"}
    if is_decorated or len(given) > len(positional) or found.keys() != {*positional, *named}:
        raise _UnsupportedError
    return found
