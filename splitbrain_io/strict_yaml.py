"""The YAML loader for all user-written files: it rejects duplicate keys, and limits what aliases expand to."""

from __future__ import annotations

import json
import re
from collections.abc import Hashable
from contextlib import suppress
from typing import Any

import msgspec
import yaml

ALIASED_MAX = 100_000
"""The number of values that aliases may add to a document. A few nested aliases can stand for billions."""
VALUES_MAX = 2_000_000
"""The number of keys and values in a document. Each takes about 400 bytes while it is parsed."""

MERGE = "tag:yaml.org,2002:merge"


class StrictLoader(getattr(yaml, "CSafeLoader", yaml.SafeLoader)):  # type: ignore[misc]
    """A YAML loader that refuses a key given twice, instead of silently losing the first value."""

    def __init__(self, text: str | bytes) -> None:
        super().__init__(text)
        self._values = 0

    def descend_resolver(self, parent: yaml.Node | None, _index: Any) -> None:
        """Count a value. PyYAML calls this before each one, for path resolvers, of which there are none."""
        self._values += 1
        if parent is not None and self._values > VALUES_MAX:
            raise _error(parent.start_mark.line, f"the file has more than {VALUES_MAX:,} keys and values")

    def construct_document(self, node: yaml.Node) -> Any:
        _check_aliases(node)
        return super().construct_document(node)


def load(text: str | bytes) -> Any:
    """Parse YAML or JSON. Raises yaml.YAMLError."""
    with suppress(
        ValueError, msgspec.DecodeError
    ):  # YAML 1.1 misreads JSON's exponents, surrogate pairs and tabs
        json.loads(text, object_pairs_hook=_unique)
        return msgspec.json.decode(text)
    return yaml.load(text, StrictLoader)  # noqa: S506 (a SafeLoader's subclass)


def _unique(pairs: list[tuple[str, Any]]) -> None:
    if len(dict(pairs)) < len(pairs):
        raise ValueError("the YAML loader reports a key that is given twice, with its line")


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


StrictLoader.add_implicit_resolver("tag:yaml.org,2002:int", re.compile(r"0\d+$"), ["0"])  # such as 0900
StrictLoader.add_constructor("tag:yaml.org,2002:int", _integer)
StrictLoader.add_constructor("tag:yaml.org,2002:map", _mapping)
