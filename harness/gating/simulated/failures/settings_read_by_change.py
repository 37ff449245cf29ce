"""Finds the settings that a change reads, so that the hunt can vary them more often."""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from harness.gating.versions.edits import Edit


def read_settings(changed: Sequence[Edit], settings: Iterable[str]) -> tuple[str, ...]:
    """Return the ``settings`` that are named in the changed statements, or in the conditions around them.

    Names are compared without leading underscores, so that a copy such as ``self._batch_max`` counts.
    """
    names: set[str] = set()
    for file in {edit.file for edit in changed if edit.statements}:
        spans = [span for edit in changed if edit.file == file for span in edit.statements]
        lines = {line for first, last in spans for line in range(first, last + 1)}
        tree = ast.parse(Path(file).read_bytes(), file)
        names.update(_name(node).lstrip("_") for node in _deciding(tree, lines))
    return tuple(name for name in settings if name in names)


def _deciding(tree: ast.AST, lines: set[int]) -> Iterator[ast.AST]:
    """Yield the expressions on these lines, and those of the enclosing conditions."""
    for node in ast.walk(tree):
        if isinstance(node, ast.expr) and node.lineno in lines:
            yield node
        elif isinstance(node, ast.If | ast.While | ast.Match) and any(
            node.lineno <= line <= (node.end_lineno or 0) for line in lines
        ):
            yield from ast.walk(node.subject if isinstance(node, ast.Match) else node.test)


def _name(node: ast.AST) -> str:
    match node:
        case ast.Attribute(attr=name) | ast.Name(id=name) | ast.Subscript(slice=ast.Constant(str(name))):
            return name
    return ""
