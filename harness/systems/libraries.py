"""Names the libraries that an embedded client file tests, with their versions."""

from __future__ import annotations

import sys
from functools import cache
from importlib.metadata import packages_distributions, version
from pathlib import Path

from splitbrain_loader import instructions
from splitbrain_loader.names import PACKAGES


@cache
def libraries_of(file: Path) -> list[str]:
    """Return the installed distributions that a loaded file imports, such as ``lmdb 1.4.1``, or else its SQLite."""
    imported = {one.argval.partition(".")[0] for one in instructions(file) if one.opname == "IMPORT_NAME"}
    third_party = imported - {*sys.stdlib_module_names, *PACKAGES, "splitbrain"}
    installed = packages_distributions() if third_party else {}
    found = sorted({f"{one} {version(one)}" for name in third_party for one in installed.get(name, ())})
    if not found and "sqlite3" in imported and "sqlite3" in sys.modules:
        return [f"SQLite {sys.modules['sqlite3'].sqlite_version}"]
    return found
