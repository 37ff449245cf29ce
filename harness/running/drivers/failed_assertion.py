"""Explains an AssertionError from a user's function: its message, its source and the values in it.

Python does not keep the operands of a failed ``assert``. They are evaluated again in the failed frame, but only if
they apply known, harmless functions to plain data.
"""

from __future__ import annotations

import ast
import linecache
import re
import reprlib
import sysconfig
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from traceback import walk_tb
from types import FrameType
from typing import Any

from checkers.runs.assertions import Failure
from harness.errors import one_line
from harness.running.drivers.stack import Call
from harness.running.drivers.violation import Violation

LIBRARIES = tuple({sysconfig.get_path(name) for name in ("stdlib", "purelib", "platlib")})
PLAIN = (int, float, str, bytes, list, tuple, set, frozenset, dict, range, type(None), Call)
FUNCTIONS = (abs, all, any, float, int, len, list, max, min, round, set, sorted, str, sum, tuple)
METHODS = frozenset({"count", "get", "keys", "values", "items", "split", "strip", "startswith", "endswith"})
VALUES_MAX, VALUE_CHARS = 6, 100
TEXT_MAX = 1000
"""the most characters of a message, a result or an error in the history"""

_brief = reprlib.Repr()
_brief.maxstring = _brief.maxother = VALUE_CHARS


def failure_of(error: BaseException) -> Failure | None:
    """Describe a failed assertion. Return None for another error, or for an ``assert`` inside a library."""
    if not (isinstance(error, AssertionError) or type(error).__name__ == "Failed"):  # as from ``pytest.fail``
        return None
    frames = list(walk_tb(error.__traceback__))[1:]
    own = [place for place in frames if not place[0].f_code.co_filename.startswith(LIBRARIES)]
    if own and own[-1] != frames[-1] and isinstance(_statement(*frames[-1]), ast.Assert):
        return None
    # pytest appends its own explanation to the message.
    message = recordable_text(re.split(r"(?m)^assert ", str(error))[0].strip())
    failure = Failure(message, is_final=isinstance(error, Violation))
    if not frames:
        return failure
    frame, line = (own or frames)[-1]
    failure.where = f"{Path(frame.f_code.co_filename).name}:{line}"
    statement, scope = _statement(frame, line), {**frame.f_globals, **frame.f_locals}
    if isinstance(statement, ast.Assert):
        failure.source = f"assert {ast.unparse(statement.test)}"
        failure.values = dict(list(dict(_values(statement.test, scope)).items())[:VALUES_MAX])
    elif statement is not None:
        failure.source = ast.unparse(statement)
    calls = {name: value for name, value in frame.f_locals.items() if isinstance(value, Call)}
    named = {node.id for node in ast.walk(statement or ast.Pass()) if isinstance(node, ast.Name)}
    failure.ops = sorted({calls[name].index for name in named & calls.keys() or _looped(frame, line, calls)})
    return failure


def recordable_text(text: str) -> str:
    """Return one line of limited length, which can be encoded."""
    return one_line(text)[:TEXT_MAX].encode(errors="backslashreplace").decode()


def _enclosing(frame: FrameType, line: int) -> list[ast.stmt]:
    """Return the statements that include a line, outermost first; none if the source is not available."""
    try:
        tree = ast.parse("".join(linecache.getlines(frame.f_code.co_filename)))
    except SyntaxError, ValueError:
        return []
    statements = (node for node in ast.walk(tree) if isinstance(node, ast.stmt))
    return [node for node in statements if node.lineno <= line <= (node.end_lineno or 0)]


def _statement(frame: FrameType, line: int) -> ast.stmt | None:
    return next(reversed(_enclosing(frame, line)), None)


def _looped(frame: FrameType, line: int, calls: Mapping[str, Call]) -> set[str]:
    """Return the names in ``calls`` that are variables of loops around the line."""
    loops = [loop.target for loop in _enclosing(frame, line) if isinstance(loop, ast.For)]
    return {node.id for loop in loops for node in ast.walk(loop) if isinstance(node, ast.Name)} & calls.keys()


def _values(test: ast.expr, scope: dict[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the text and the value of each operand of a comparison, and then of each variable."""
    nodes = list(ast.walk(test))
    operands = [
        one for node in nodes if isinstance(node, ast.Compare) for one in (node.left, *node.comparators)
    ]
    owners = [node.value for node in nodes if isinstance(node, ast.Attribute)]
    variables = [node for node in nodes if isinstance(node, ast.Attribute | ast.Name) and node not in owners]
    for node in (*operands, *variables):
        is_variable = all(isinstance(part, ast.Name | ast.Attribute | ast.Load) for part in ast.walk(node))
        if is_variable or _is_harmless(node, scope):
            with suppress(Exception):
                value = eval(text := ast.unparse(node), scope)  # noqa: S307  a part of the user's own assertion
                if not callable(value) and (shown := recordable_text(_brief.repr(value))) != text:
                    yield text, shown if len(shown) <= VALUE_CHARS else f"{shown[:VALUE_CHARS]}..."


def _is_harmless(expression: ast.expr, scope: Mapping[str, Any]) -> bool:
    """Return whether evaluating the expression again changes nothing and gives the same value."""
    for node in ast.walk(expression):
        if isinstance(node, ast.Name):
            value = scope.get(node.id, next((f for f in FUNCTIONS if f.__name__ == node.id), Ellipsis))
            if not (isinstance(value, PLAIN) or any(value is function for function in FUNCTIONS)):
                return False
        elif isinstance(node, ast.NamedExpr) or (
            isinstance(node, ast.Call)
            and not (isinstance(node.func, ast.Name) or getattr(node.func, "attr", "") in METHODS)
        ):
            return False
    return True
