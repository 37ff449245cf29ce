"""Parses well-formed arguments of ``splitbrain check`` without typer, which starts slower than most checks run."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any, get_args, get_type_hints

from harness.checking.request import Request

_TYPES = {name: (*get_args(hint), hint)[0] for name, hint in get_type_hints(Request).items()}
FIELDS = {f"--{name.replace('_', '-')}": name for name in _TYPES if name not in ("history", "form")}
FIELDS |= {"--format": "form", "--checker": "workload", "-v": "verbose"}
"""flag -> its field of ``Request``"""


def parse(arguments: Sequence[str]) -> Request | None:
    """Return the request, or None if typer must print the help or report a mistake."""
    fields: dict[str, Any] = {}
    words = iter(arguments)
    for word in words:
        flag, equals, value = word.partition("=")
        name = FIELDS.get(flag)
        if name is None and "history" not in fields and (word == "-" or not word.startswith("-")):
            fields["history"] = Path(word)
        elif name is None or (_TYPES[name] is bool and equals):
            return None
        elif _TYPES[name] is bool:
            fields[name] = True
        else:
            try:
                text = value if equals else next(words)
                is_repeatable = _TYPES[name] == list[str]
                fields[name] = [*fields.get(name, ()), text] if is_repeatable else _TYPES[name](text)
            except StopIteration, ValueError:
                return None
    return Request(**fields) if "history" in fields and all(map(str.isprintable, arguments)) else None
