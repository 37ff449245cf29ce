"""Parses the arguments of ``splitbrain check`` quickly."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from harness.checking.request import Request

SWITCHES = {"--json": "json", "--verbose": "verbose", "-v": "verbose", "--assumptions": "assumptions"}
VALUED: dict[str, tuple[str, Callable[[str], Any]]] = {
    "--model": ("model", str),
    "--workload": ("workload", str),
    "--checker": ("workload", str),
    "--format": ("form", str),
    "--engine": ("engine", str),
    "--option": ("option", str),
    "--trace": ("trace", Path),
    "--report": ("report", Path),
    "--store": ("store", Path),
    "--budget-s": ("budget_s", float),
    "--budget-mb": ("budget_mb", float),
}
"""flag -> its field of ``Request``, and its type"""


def parse(arguments: Sequence[str]) -> Request | None:
    """Parse well-formed arguments without typer, which takes longer to start than a typical check takes to run.

    Returns None for all others, including ``--help``; typer then parses them and reports any mistake.
    """
    fields: dict[str, Any] = {}
    words = iter(arguments)
    for word in words:
        flag, equals, value = word.partition("=")
        if word in SWITCHES:
            fields[SWITCHES[word]] = True
        elif flag in VALUED:
            name, kind = VALUED[flag]
            try:
                given = kind(value if equals else next(words))
            except StopIteration, ValueError:
                return None
            fields[name] = [*fields.get(name, ()), given] if name == "option" else given
        elif "history" in fields or (word.startswith("-") and word != "-"):
            return None
        else:
            fields["history"] = Path(word)
    return Request(**fields) if "history" in fields and all(map(str.isprintable, arguments)) else None
