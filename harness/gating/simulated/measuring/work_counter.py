"""Counts the work of a protocol's functions, by giving them code that reports to a meter for a while.

A tracer would count lines, but would not see that one of them sorts or encodes a whole log.
"""

from __future__ import annotations

import ast
import sysconfig
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from copy import copy
from functools import cache, lru_cache
from pathlib import Path
from types import CodeType, FunctionType, ModuleType
from typing import Any, NamedTuple

from harness.gating.simulated.measuring.memory import attributes, elements
from harness.gating.simulated.measuring.work_prices import NAME, WorkMeter
from harness.planning.reach import imported
from harness.planning.version_loader import PROTOCOL_PACKAGES
from harness.planning.versions import is_installed
from splitbrain_loader.names import PACKAGES, ROOT

_NEED_THEIR_CALLER = frozenset({"super", "locals", "vars", "globals", "dir", "eval", "exec"})
_FREE = frozenset({"len", "isinstance", "type", "range"})
_COMPARISONS = {ast.Eq: "eq", ast.NotEq: "ne", ast.LtE: "le", ast.GtE: "ge"}


class MeteredLine(NamedTuple):
    file: str
    function: str
    number: int


Work = dict[MeteredLine, float]


class WorkCounter:
    """Counts in the protocol's functions that ``roots`` can reach."""

    def __init__(self, roots: Iterable[object]) -> None:
        self._codes: dict[FunctionType, CodeType] = {}
        self._meters: dict[WorkMeter, str] = {}
        self._files: dict[str, _Rewritten] = {}
        for function in _functions(roots):
            code, file = function.__code__, function.__code__.co_filename
            if file not in self._files:
                self._files[file] = _rewritten(Path(file).read_bytes())
            metered = self._files[file].codes.get((code.co_qualname, code.co_firstlineno))
            if metered is not None and metered.co_freevars == code.co_freevars:
                self._codes[function] = _in_file(metered, file)
                self._meters[function.__globals__.setdefault(NAME, WorkMeter())] = file

    @contextmanager
    def counting(self) -> Iterator[Work]:
        """Yield a dictionary that has the work of the block once that has ended."""
        work: Work = {}
        originals = {function: function.__code__ for function in self._codes}
        for meter in self._meters:
            meter.lines.clear()
        try:
            for function, code in self._codes.items():
                function.__code__ = code
            yield work
        finally:
            for function, code in originals.items():
                function.__code__ = code
        for meter, file in self._meters.items():
            for number, units in meter.lines.items():
                line = MeteredLine(file, self._files[file].functions.get(number, ""), number)
                work[line] = work.get(line, 0.0) + units


@cache
def _is_protocol(file: str) -> bool:
    """Return whether a file can belong to a protocol, rather than to the harness or a library."""
    path = Path(file).resolve()
    if path.suffix != ".py" or not path.is_file():
        return False
    if package := next((name for name in PACKAGES if path.is_relative_to(ROOT / name)), None):
        return package in PROTOCOL_PACKAGES
    return not (is_installed(path) or path.is_relative_to(Path(sysconfig.get_path("stdlib")).resolve()))


def _functions(roots: Iterable[object]) -> Iterator[FunctionType]:
    """Yield the protocol's functions that can be reached through data, classes and global variables."""
    seen: set[int] = set()

    def variables(namespace: dict[str, Any]) -> list[object]:
        if id(namespace) in seen:
            return []
        seen.add(id(namespace))
        return [imported(value) for name, value in list(namespace.items()) if not name.startswith("__")]

    pending = list(roots)
    for value in pending:  # grows while it is read
        if id(value) in seen:
            continue
        seen.add(id(value))
        if isinstance(value, ModuleType):
            pending += variables(vars(value)) if _is_protocol(vars(value).get("__file__") or "") else ()
        elif isinstance(value, type):
            pending += [*value.__bases__, *vars(value).values()]
        else:
            pending += [type(value), *elements(value), *attributes(value).values()]
        if isinstance(value, FunctionType) and _is_protocol(value.__code__.co_filename):
            pending += variables(value.__globals__)
            yield value


class _Rewritten(NamedTuple):
    codes: dict[tuple[str, int], CodeType]
    """a function's name and first line -> its metered code"""
    functions: dict[int, str]
    """line -> the outermost function around it"""


@lru_cache(maxsize=256)
def _rewritten(source: bytes) -> _Rewritten:
    """Compile a file with calls of its meter. Most files are the same in both versions, and are compiled once."""
    codes = [compile(_Metering().visit(ast.parse(source)), "", "exec", dont_inherit=True)]
    functions: dict[int, str] = {}
    for code in codes:  # grows while it is read
        codes += [constant for constant in code.co_consts if isinstance(constant, CodeType)]
        functions |= {line: code.co_qualname.partition(".<")[0] for _, _, line in code.co_lines() if line}
    keys = [(code.co_qualname, code.co_firstlineno) for code in codes]
    uses = Counter(keys)  # two lambdas on one line cannot be told apart
    return _Rewritten({key: code for key, code in zip(keys, codes, strict=True) if uses[key] == 1}, functions)


def _in_file(code: CodeType, file: str) -> CodeType:
    constants = (_in_file(one, file) if isinstance(one, CodeType) else one for one in code.co_consts)
    return code.replace(co_filename=file, co_consts=tuple(constants))


def _meter(method: str, at: ast.expr | ast.stmt, *args: ast.expr) -> ast.expr:
    """Return a call of a method of the meter, for the line of ``at``."""
    place: dict[str, Any] = {
        "lineno": at.lineno,
        "col_offset": 0,
        "end_lineno": at.lineno,
        "end_col_offset": 0,
    }
    function = ast.Attribute(ast.Name(NAME, ast.Load(), **place), method, ast.Load(), **place)
    return ast.Call(function, [ast.Constant(at.lineno, **place), *args], [], **place)


def _statement(call: ast.expr) -> ast.stmt:
    return ast.copy_location(ast.Expr(call), call)


def _copied(value: ast.expr) -> ast.expr:
    return _meter("copied", value, value)


class _Metering(ast.NodeTransformer):
    """Adds the calls of the meter. Operands are still evaluated once, and in the same order."""

    def visit(self, node: ast.AST) -> Any:
        match node:
            case ast.Name() | ast.Constant() | ast.arguments() | ast.pattern():
                return node
            case ast.ImportFrom() | ast.Expr(value=ast.Constant()):  # nothing may precede some of these
                return node
        self.generic_visit(node)
        match node:
            case ast.stmt():
                return [_statement(_meter("step", node)), *_metered_statement(node)]
            case ast.expr():
                return _metered_expression(node)
            case ast.comprehension():
                node.ifs.insert(0, _meter("step", node.iter))
        return node


def _metered_statement(node: ast.stmt) -> list[ast.stmt]:
    if not isinstance(node, ast.AugAssign):
        return [node]
    node.value = _copied(node.value)
    if any(isinstance(part, ast.Call) for part in ast.walk(node.target)):
        return [node]  # the target cannot safely be read again
    result = copy(node.target)
    result.ctx = ast.Load()
    return [node, _statement(_meter("extended", node, result))]


def _metered_expression(node: ast.expr) -> ast.expr:
    match node:
        case ast.Call(func=function) if getattr(function, "id", "") not in _NEED_THEIR_CALLER | _FREE:
            node.func = _meter("callee", node, function)
        case ast.BinOp(
            op=ast.Sub()
        ):  # a difference of sets reads all of the first, however small the result is
            node.left = _copied(node.left)
        case ast.BinOp() | ast.JoinedStr() | ast.Subscript(slice=ast.Slice(), ctx=ast.Load()):
            return _copied(node)
        case ast.Starred(ctx=ast.Load()):
            node.value = _copied(node.value)
        case ast.DictComp(value=None):
            node.key = _copied(node.key)
        case ast.Dict(keys=keys, values=values):
            node.values = [value if key else _copied(value) for key, value in zip(keys, values, strict=True)]
        case ast.Compare(ops=[ast.In() | ast.NotIn() as test], comparators=[right]):
            found = _meter("contains", node, node.left, right)
            return (
                found if isinstance(test, ast.In) else ast.copy_location(ast.UnaryOp(ast.Not(), found), node)
            )
        case ast.Compare(ops=[comparison], comparators=[right]) if type(comparison) in _COMPARISONS:
            name = ast.copy_location(ast.Constant(_COMPARISONS[type(comparison)]), node)
            return _meter("compare", node, name, node.left, right)
    return node
