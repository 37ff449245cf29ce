"""Parses the cells of a CSV file, one by one or a column at once."""

from __future__ import annotations

import ast
import re
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

import msgspec

from checkers.formats._errors import ambiguous
from checkers.formats._fields import NotAnOpError

_integers = msgspec.json.Decoder(list[int | None])
_INTEGER = re.compile(r"-?(0|[1-9]\d{0,3999})")
_FLOAT = re.compile(r"-?\d+\.\d+([eE][+-]?\d+)?")
_SCIENTIFIC = re.compile(r"(-?\d)(?:[.,](\d+))?E\+(\d{1,3})")
"""A number in a spreadsheet's scientific notation. It is rejected if digits are missing, as in ``1.2E+18``."""
_WHOLE = re.compile(r"(-?\d+)\.0+")
"""An integer with a decimal point. pandas writes integers this way in a column that has empty cells."""
_GROUPED = re.compile(r"-?[1-9]\d{0,2}(\.\d{3})+")
"""numbers such as ``1.000``; rejected, because this can mean a thousand or one"""
_LOCAL = re.compile(
    r"-?([0-9]+,[0-9]+|[1-9][0-9]{0,2}([,.\xa0\u202f][0-9]{3})+([.,][0-9]+)?|[\uff10-\uff19]+)"
)
"""A number as a locale shows it, such as ``1,200`` or ``2,5``. As text it would differ from that number in a list."""
_VALUES = ("value", "output", "expected", "argument")
_VERBATIM = {
    **dict.fromkeys(("key", "key-part", "id"), re.compile(r"-?\d+\.(?!0$)\d+|0\d+\.0")),
    **dict.fromkeys(("time", "call"), re.compile(rf"{_GROUPED.pattern}|\d\.\d{{1,14}}e\+\d\d")),
    "return": _GROUPED,
}
"""role -> the numbers that stay text, because their spelling matters: ``1.1`` and ``1.10`` are two keys, and the
digits of a time tell whether it was rounded"""
_WORDS: dict[str, Any] = {"nil": None, "null": None, "none": None, "true": True, "false": False}


def column_values(cells: Sequence[str], role: str | None) -> list[Any]:
    """Return the ``cell_value`` of each cell. Raises NotAnOpError."""
    text = ",".join([cell or "null" for cell in cells] if "" in cells else cells)
    with suppress(msgspec.DecodeError):
        numbers = _integers.decode(f"[{text}]")
        if len(numbers) == len(cells):  # else a cell has a comma
            return numbers
    values = {cell: cell_value(cell, role) for cell in set(cells)}
    return [*map(values.__getitem__, cells)]


def cell_value(cell: str, role: str | None = None) -> Any:
    """Parse a CSV cell. Raises NotAnOpError for a number that a spreadsheet has rounded or formatted ambiguously."""
    text = cell.strip()
    if _INTEGER.fullmatch(text):
        return int(text)
    if text[:1].isalpha():
        return _WORDS.get(text.lower(), text)
    if role in _VERBATIM and _VERBATIM[role].fullmatch(text):
        return text
    if text[:1] in ("[", "{", "("):
        return _structure(text.replace("\xa0", " "))
    if not text:
        return None
    if number := _SCIENTIFIC.fullmatch(text):
        digits, exponent = number[2] or "", int(number[3])
        if len(digits) < exponent:
            raise NotAnOpError(
                f"{text}: a spreadsheet has rounded this number; export it with all of its digits"
            )
        text = f"{number[1]}{digits[:exponent]}.{digits[exponent:]}0"
    elif _GROUPED.fullmatch(text):
        raise NotAnOpError(ambiguous(text))
    if whole := _WHOLE.fullmatch(text):
        return int(whole[1])
    if _FLOAT.fullmatch(text):
        return float(text)
    if role in _VALUES and _LOCAL.fullmatch(text):
        raise NotAnOpError(f"{text} is ambiguous; write a number as 1200 or 2.5, and a list as [1, 2]")
    return text


def _structure(text: str) -> Any:
    """Parse a list or map written in JSON or Python, and return any other text unchanged."""
    try:
        return msgspec.json.decode(text)
    except msgspec.DecodeError, RecursionError:
        pass
    try:  # Python's csv module writes the repr of a list
        return msgspec.json.decode(msgspec.json.encode(ast.literal_eval(text)))
    except ValueError, TypeError, SyntaxError, RecursionError, MemoryError:
        return text
