"""Escapes control characters in console output, so that a history or a tested system cannot drive the terminal."""

from __future__ import annotations

import re

_CONTROLS = re.compile(
    "[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069\ud800-\udfff\ufffe\uffff]|#(?=#\\[)"
)
"""control characters except tab and line feed, characters that reorder text, those that XML forbids, and the start of
``##[``, which GitHub's runner takes for a command anywhere in a line"""


def printable(text: str) -> str:
    r"""Return ``text`` with control characters written as in JSON, ``\u001b``. JSON text keeps its meaning."""
    return _CONTROLS.sub(lambda found: f"\\u{ord(found[0]):04x}", text)
