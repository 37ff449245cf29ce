"""Writes the reference of ``splitbrain.System`` from the docstrings of its fields: ``system_reference.py FILE``."""

import ast
import inspect
import sys
from itertools import pairwise
from pathlib import Path

from nodes.description import Claims, System

HEAD = """# Reference: `System`

A `System` describes [your protocol](your-protocol.md) to Splitbrain. If a description begins with parameters, the
field is a function. `config` is a `dict` of the run's node settings, without the defaults of your config class, and
`n` is the number of nodes. `make reference` generates this page from [the source](../nodes/description.py), which
has the types and the default functions.

| Field | Default | Meaning |
|---|---|---|
"""

IN_WORDS = {
    "LED": "`Roles()`",
    "minority": "a minority",
    "nobody": "0",
    "one": "1",
    "no_tuning": "none",
    "no_settings": "none",
    "whole": "none",
    "msgspec.field(default_factory=lambda: GAUGES)": "`commit_index`, `apply_index`",
    "lambda _: True": "true",
    "lambda _: False": "false",
    "lambda n, _: n - 3": "n - 3",
    "frozenset()": "none",
}
"""the defaults whose source would tell a reader nothing"""


def _default(value: ast.expr) -> str:
    source = ast.unparse(value)
    return IN_WORDS.get(source, f"`{source}`")


def page() -> str:
    classes = ast.parse(inspect.getsource(System) + inspect.getsource(Claims)).body
    body = [statement for one in classes if isinstance(one, ast.ClassDef) for statement in one.body]
    rows = []
    for statements in pairwise(body):
        match statements:
            case ast.AnnAssign(ast.Name(name), value=value), ast.Expr(ast.Constant(str(doc))):
                default = "required" if value is None else _default(value)
                meaning = " ".join(doc.split()).replace("``", "`").replace("|", "\\|")
                rows.append(f"| `{name}` | {default} | {meaning} |\n")
    return HEAD + "".join(rows)


if __name__ == "__main__":
    Path(sys.argv[1]).write_text(page(), encoding="utf-8")
