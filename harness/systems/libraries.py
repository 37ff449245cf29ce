"""Names the libraries that an embedded client file tests, with their versions."""

from __future__ import annotations

import json
import sys
from collections.abc import Mapping
from functools import cache
from importlib import import_module
from importlib.metadata import packages_distributions, version
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from harness.systems import other_python
from splitbrain_loader import instructions, load
from splitbrain_loader.names import PACKAGES


def libraries_of(file: Path, config: Mapping[str, Any] | None = None) -> list[str]:
    """Return the distributions that a file imports, such as ``lmdb 1.4.1``, or else its SQLite.

    They are those of the Python on which a node with this ``config`` runs.
    """
    python = other_python.named_in(config, load(str(file)).settings.get("settings", {})) if config else None
    return _installed_for(python, file) if python else installed(file)


@cache
def _installed_for(python: str, file: Path) -> list[str]:
    program = [
        other_python.PRELUDE,
        "import json, pathlib",
        f"from {__name__} import installed",
        f"print(json.dumps(installed(pathlib.Path({str(file)!r}))))",
    ]
    *_, answer = other_python.output_of(python, "\n".join(program))
    return list(json.loads(answer))


@cache
def installed(file: Path) -> list[str]:
    """Return the libraries of a file in the present Python."""
    imported = {one.argval.partition(".")[0] for one in instructions(file) if one.opname == "IMPORT_NAME"}
    third_party = imported - {*sys.stdlib_module_names, *PACKAGES, "splitbrain"}
    providers = packages_distributions() if third_party else {}
    found = sorted({f"{one} {version(one)}" for name in third_party for one in providers.get(name, ())})
    if not found and "sqlite3" in imported and find_spec("_sqlite3"):
        return [f"SQLite {import_module('sqlite3').sqlite_version}"]
    return found
