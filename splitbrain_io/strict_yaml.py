"""The YAML loader for all user-written files: it rejects duplicate keys, and limits what aliases expand to."""

from __future__ import annotations

import json
import re
from collections.abc import Hashable
from contextlib import suppress
from typing import Any, TypeVar

import msgspec
import yaml

T = TypeVar("T")

ALIASED_MAX = 100_000
"""The number of values that aliases may add to a document. A few nested aliases can stand for billions."""

ODD_LINES_MAX = 20
"""how many lines with a no-break space are examined"""

MERGE = "tag:yaml.org,2002:merge"

_SPACES = "\u00a0\u2007\u202f\u3000"
_ODD_SPACE = re.compile(
    rf"^[ \t-]*[{_SPACES}]|^[ -]*[\w.-]+[{_SPACES}]*:[{_SPACES}]|^[ -]*[\w.-]+[{_SPACES}]+:"
)
"""a space from a web page or word processor, where YAML needs a plain one: as indentation, or beside a key's colon"""
_NUMBER = re.compile(r"[+-]?\d{1,30}(?P<fraction>(\.\d+)?([eE][+-]?\d{1,2})?)")
_NUMBER_EXPECTED = re.compile(r"Expected `[^`]*\b(?:int|float)\b[^`]*`, got `str`(?: - at `\$(?P<path>.*)`)?")
_STEP = re.compile(r"\.([^.\[]+)|\[(\d+)\]|\[\.\.\.\]")


class StrictLoader(getattr(yaml, "CSafeLoader", yaml.SafeLoader)):  # type: ignore[misc]
    """A YAML loader that refuses a key given twice, instead of silently losing the first value."""

    def construct_document(self, node: yaml.Node) -> Any:
        _check_aliases(node)
        return super().construct_document(node)


def load(text: str | bytes) -> Any:
    """Parse YAML or JSON. Raises yaml.YAMLError, which names a tab or a no-break space if that is the cause."""
    with suppress(
        ValueError, msgspec.DecodeError
    ):  # YAML 1.1 misreads JSON's exponents, surrogate pairs and tabs
        json.loads(text, object_pairs_hook=_unique)
        return msgspec.json.decode(text)
    lines = (text if isinstance(text, str) else text.decode("utf-8", "replace")).split("\n")
    odd = [number for number, line in enumerate(lines) if not line.isascii() and _ODD_SPACE.match(line)]
    try:
        # YAML takes a no-break space for a letter, so the document may parse, with other keys than its author sees.
        for number in odd[:ODD_LINES_MAX]:
            if not _is_in_text(text, number):
                raise _error(number, "found a non-breaking space; expected a plain space")
        return yaml.load(text, StrictLoader)  # noqa: S506 (a SafeLoader's subclass)
    except (yaml.scanner.ScannerError, yaml.parser.ParserError) as e:
        for mark in filter(None, (e.problem_mark, e.context_mark)):
            line = lines[mark.line] if mark.line < len(lines) else ""
            if re.match(r"[ -]*\t", line) or line[mark.column : mark.column + 1] == "\t":
                raise _error(mark.line, "found a tab; expected spaces") from e
        raise


def _unique(pairs: list[tuple[str, Any]]) -> None:
    if len(dict(pairs)) < len(pairs):
        raise ValueError("the YAML loader reports a key that is given twice, with its line")


def convert(data: Any, kind: type[T]) -> T:
    """Convert loaded data to ``kind``, accepting quoted numbers as numbers. Raises msgspec.ValidationError."""
    while True:
        try:
            return msgspec.convert(data, kind)
        except msgspec.ValidationError as e:
            wrong = _NUMBER_EXPECTED.fullmatch(str(e))
            unquoted = data if wrong is None else _unquoted(data, _STEP.findall(wrong["path"] or ""))
            if unquoted is data:
                raise
            data = unquoted


def _unquoted(data: Any, path: list[tuple[str, str]]) -> Any:
    """Return a copy of ``data`` with a number for the text at ``path``, or ``data`` itself if that is no number.

    A step of the path is (key, "") or ("", position). msgspec does not name the keys of a dict: ("", "") is any key.
    """
    if not path:
        number = _NUMBER.fullmatch(data.strip()) if isinstance(data, str) else None
        return data if number is None else float(data) if number["fraction"] else int(data)
    (key, position), *rest = path
    if position and isinstance(data, list | tuple):
        at = int(position)
        item = _unquoted(data[at], rest)
        return data if item is data[at] else [*data[:at], item, *data[at + 1 :]]
    for name in data if isinstance(data, dict) else ():
        if key in ("", name) and (item := _unquoted(data[name], rest)) is not data[name]:
            return {**data, name: item}
    return data


def _is_in_text(text: str | bytes, line: int) -> bool:
    """Return whether a line continues a quoted or block scalar, in which any character is allowed."""
    try:
        return any(
            isinstance(token, yaml.ScalarToken)
            and not token.plain
            and token.start_mark is not None
            and token.end_mark is not None
            and (token.start_mark.line, 0) < (line, 0) < (token.end_mark.line, token.end_mark.column)
            for token in yaml.scan(text, StrictLoader)
        )
    except yaml.YAMLError:
        return False


def _error(line: int, problem: str) -> yaml.MarkedYAMLError:
    return yaml.MarkedYAMLError(problem=problem, problem_mark=yaml.Mark("", 0, line, 0, None, 0))


def _check_aliases(root: yaml.Node) -> None:
    """Raise yaml.YAMLError if aliases add more than ``ALIASED_MAX`` values. It takes time linear in the text."""
    sizes: dict[yaml.Node, int] = {}
    added = 0

    def size(node: yaml.Node) -> int:
        nonlocal added
        if node in sizes:
            added += sizes[node]
            if added > ALIASED_MAX:
                raise _error(node.start_mark.line, f"aliases expand to more than {ALIASED_MAX:,} values")
            return sizes[node]
        sizes[node] = 1
        if isinstance(node, yaml.MappingNode):
            sizes[node] += sum(size(key) + size(value) for key, value in node.value)
        elif isinstance(node, yaml.SequenceNode):
            sizes[node] += sum(map(size, node.value))
        return sizes[node]

    size(root)


def _mapping(loader: Any, node: yaml.MappingNode) -> dict[Any, Any]:
    """Build a mapping. Merged entries (``<<: *anchor``) come first, and the mapping's own keys override them."""
    given: set[Any] = set()
    for key_node, _ in node.value:
        if key_node.tag == MERGE:
            continue
        key = loader.construct_object(key_node, deep=True)
        if not isinstance(key, Hashable):
            raise yaml.constructor.ConstructorError(None, None, "a key must be a string", key_node.start_mark)
        if key in given:
            raise yaml.constructor.ConstructorError(
                None, None, f"the key {key!r} is given twice", key_node.start_mark
            )
        given.add(key)
    loader.flatten_mapping(node)
    return {
        loader.construct_object(k, deep=True): loader.construct_object(v, deep=True) for k, v in node.value
    }


def _integer(loader: Any, node: yaml.ScalarNode) -> int:
    """Build an integer. Leading zeros are padding, as in YAML 1.2; YAML 1.1 takes them for octal."""
    digits = loader.construct_scalar(node).replace("_", "")
    return int(digits if digits.lstrip("+-").isdecimal() else loader.construct_yaml_int(node))


StrictLoader.add_constructor("tag:yaml.org,2002:int", _integer)
StrictLoader.add_constructor("tag:yaml.org,2002:map", _mapping)
