"""Makes the changed statements of Python nodes announce themselves in the node's log, once in each process.

The marks are written into a copy of the source, without moving a line. So they need nothing of the interpreter, work
in containers, and survive SIGKILL. A failure is repeated on the unmarked version.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from msgspec.structs import replace

from harness.gating import unexecuted_statements
from harness.gating.versions.edits import TOP_LEVEL, Edit
from harness.sim.probes import Statement
from harness.storage.logs import LOG_FILE, REACHED

ANNOUNCEMENT = re.compile(rf"{REACHED}(\d+)".encode())
SEEN = '__import__("sys").__dict__'


class Marks:
    """``sources`` has the marked content of each file. ``edits`` lack the statements that cannot have a mark."""

    def __init__(self, edits: Sequence[Edit] = ()) -> None:
        self.sources: dict[str, bytes] = {}
        self._statements: list[Statement] = []
        wanted = set(unexecuted_statements.statements(edits))
        for file in sorted({file for file, _ in wanted}):
            with suppress(SyntaxError, ValueError):  # columns do not count the bytes of every encoding
                self._mark(file, {line for name, line in wanted if name == file})
        self.edits = [edit if edit.function == TOP_LEVEL else self._measured(edit) for edit in edits]

    def _measured(self, edit: Edit) -> Edit:
        spans = (span for span in edit.statements if (edit.file, span[0]) in self._statements)
        return replace(edit, changed=tuple(spans), gaps=())

    def _mark(self, file: str, wanted: set[int]) -> None:
        source = Path(file).read_bytes()
        nodes: dict[int, ast.stmt | ast.expr] = {}
        for node in ast.walk(ast.parse(source.decode("utf-8-sig"))):
            is_wanted = isinstance(node, ast.stmt | ast.ExceptHandler) and node.lineno in wanted
            if is_wanted and (first := _first_executed(node)):
                nodes.setdefault(node.lineno, first)  # type: ignore[attr-defined]
        numbered = enumerate(nodes.values(), len(self._statements))
        insertions = [one for number, node in numbered for one in _insertions(node, number)]
        lines = source.splitlines(keepends=True)
        for line, column, text in sorted(insertions, reverse=True):
            lines[line - 1] = lines[line - 1][:column] + text.encode() + lines[line - 1][column:]
        ast.parse(marked := b"".join(lines))
        self.sources[file] = marked
        self._statements += [(file, line) for line in nodes]

    def executed(self, directory: Path) -> set[Statement]:
        """Return the statements that the nodes of the runs below a directory have announced."""
        numbers: set[int] = set()
        for log in directory.rglob(LOG_FILE) if self._statements else ():
            with suppress(OSError), log.open("rb") as lines:
                numbers.update(int(found[1]) for found in map(ANNOUNCEMENT.search, lines) if found)
        return {statement for number, statement in enumerate(self._statements) if number in numbers}


def _first_executed(node: ast.AST) -> ast.stmt | ast.expr | None:
    """Return the simple statement or the expression with which a statement begins; None for a definition."""
    match node:
        case ast.If(test=first) | ast.While(test=first) | ast.Match(subject=first):
            return first
        case ast.For(iter=first) | ast.AsyncFor(iter=first):
            return first
        case ast.With(items=items) | ast.AsyncWith(items=items):
            return items[0].context_expr
        case ast.Try(body=body) | ast.TryStar(body=body) | ast.ExceptHandler(body=body):
            return _first_executed(body[0])
    return node if isinstance(node, ast.stmt) and not hasattr(node, "body") else None


def _insertions(node: ast.stmt | ast.expr, number: int) -> Iterator[tuple[int, int, str]]:
    """Yield the line, column and text of what marks a node. The mark is an expression that is always true."""
    key = f'"_splitbrain_{number}"'
    write = rf'__import__("os").write(2, b"{REACHED}%d\n" % {number})'  # a traceback's copy announces nothing
    mark = f"({key} in {SEEN} or {SEEN}.setdefault({key}, {write}))"
    if isinstance(node, ast.stmt):
        yield node.lineno, node.col_offset, f"{mark}; "
    else:
        yield node.lineno, node.col_offset, f"({mark} and ("
        yield node.end_lineno or node.lineno, node.end_col_offset or 0, "))"
