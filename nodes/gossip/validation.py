"""Checks on input, so that a node logs and forwards only what every node can encode and read back."""

from __future__ import annotations

import re
from typing import Any

from nodes.kv import INTEGERS

SURROGATE = re.compile("[\ud800-\udfff]")


def unstorable(value: object, nested_max: int) -> str | None:
    """Return why ``value`` is not JSON that the log can hold, or None. ``value`` itself is the first level."""
    level: list[Any] = [value]
    for _ in range(nested_max):
        inner: list[Any] = []
        for item in level:
            if isinstance(item, str):
                if not item.isascii() and SURROGATE.search(item):
                    return "a string is not valid Unicode"
            elif isinstance(item, int):
                if not INTEGERS.start <= item < INTEGERS.stop:
                    return "an integer does not fit in 64 bits"
            elif isinstance(item, list | tuple):
                inner += item
            elif isinstance(item, dict) and all(type(name) is str for name in item):
                inner += (*item, *item.values())
            elif not isinstance(item, float | None):
                return f"not JSON: a {type(item).__name__}"
        if not inner:
            return None
        level = inner
    return f"nested more than {nested_max} deep"
