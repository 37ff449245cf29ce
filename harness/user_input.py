"""Parses user-written files into typed values, reporting problems as one line: file, key path, expected value.

Validation errors from msgspec are rephrased for users, and an unknown key gets a "did you mean" suggestion.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from typing import Any

import msgspec

from harness.errors import UsageError, nearest, one_line

# type names in msgspec's error messages -> the wording shown to users
WORDS = {
    "`str` matching regex '^[1-9][0-9]*n?$'": "a number of clients, or 2n for two per node",
    "`str` matching regex '^[A-Za-z0-9][A-Za-z0-9._-]{0,79}$'": (
        "a name of up to 80 ASCII letters, digits, '.', '-' and '_' that begins with a letter or a digit"
    ),
    "`object | null`": "a mapping",
    "`array | null`": "a list",
    "`object`": "a mapping",
    "`array`": "a list",
    "`str`": "a string",
    "`int`": "an integer",
    "`float`": "a number",
    "`bool`": "true or false",
    "`null`": "nothing",
    "`int | str`": "an integer or a string",
    "`str | null`": "a string",
    "`float | null`": "a number",
    "`object | array | null`": "a mapping or a list",
    "`int | object | array`": "a count, a mapping or a list",
    "`int | object | array | null`": "a count, a mapping or a list",
    "`float | object`": "a number or a mapping",
}

_AT = re.compile(r"^(?P<what>.*?)(?: - at (?P<at>.*))?$", re.DOTALL)
_UNKNOWN = re.compile(r"Object contains unknown field `(?P<field>.*)`", re.DOTALL)
_MISSING = re.compile(r"Object missing required field `(?P<field>.*)`", re.DOTALL)
_ENUM = re.compile(r"Invalid enum value (?P<value>.*)", re.DOTALL)


def decode[T](data: Any, kind: type[T], source: str, fields: Callable[[str], Iterable[str]]) -> T:
    """Convert ``data`` to the type ``kind``. Raises UsageError as ``source: key path: what was expected``.

    ``fields(path)`` returns the valid keys or values at a key path such as ``gate`` or ``runs[0].seeds``; they
    are used for suggestions. A number may be in quotes.
    """
    try:
        return msgspec.convert(data, kind, strict=False)
    except msgspec.ValidationError as e:
        raise UsageError(one_line(f"{source}: {in_words(str(e), fields)}")) from e
    except RecursionError as e:
        raise UsageError(f"{source}: nested too deeply, or contains a circular reference") from e
    except (ValueError, TypeError, OverflowError) as e:
        raise UsageError(one_line(f"{source}: {e}")) from e


def in_words(message: str, fields: Callable[[str], Iterable[str]]) -> str:
    """Rephrase a msgspec validation error as ``key path: problem``."""
    match = _AT.match(message)
    assert match is not None
    what, at = match["what"], match["at"] or ""
    key_of = at.startswith("`key` in ")
    place = at.removeprefix("`key` in ").strip("`").removeprefix("$").removeprefix(".")
    prefix = f"{place}: " if place else ""
    if key_of:
        return f"{prefix}a key is not a string (quote it)"
    if unknown := _UNKNOWN.fullmatch(what):
        return f"{prefix}unknown key {unknown['field']!r}{nearest(unknown['field'], fields(place))}"
    if missing := _MISSING.fullmatch(what):
        return f"{prefix}{missing['field']} is missing"
    if enum := _ENUM.fullmatch(what):
        value = enum["value"].strip("'")
        return f"{prefix}unknown value {value!r}{nearest(value, fields(place))}"
    if re.fullmatch(r"Expected `[^`]*\bstr\b[^`]*`, got `bool`", what):
        what += "; put words such as yes, no, on and off in quotes"
    for word, plain in WORDS.items():
        what = what.replace(word, plain)
    return prefix + what[:1].lower() + what[1:]
