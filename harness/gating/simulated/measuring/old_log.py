"""Loads another version's write-ahead log, which the versions in a simulation otherwise share."""

from __future__ import annotations

import builtins
from functools import cache
from pathlib import Path
from types import ModuleType
from typing import Any, cast

from harness.planning import versions
from harness.planning.spec import RunSpec
from nodes.wal import Wal

LOG = "nodes.wal"
FILES = {"nodes.wal_files": "nodes/wal_files.py", LOG: "nodes/wal.py"}
"""each module comes after those that it imports"""


def log_of(spec: RunSpec) -> type[Wal]:
    """Return the log of the run's version. Only in Splitbrain's repository does a version have its own."""
    if spec.version is None:
        return Wal
    return _log_in(versions.tree_of(versions.root_of(versions.source_of(spec)), spec.version))


@cache
def _log_in(tree: Path) -> type[Wal]:
    if not all((tree / file).is_file() for file in FILES.values()):
        return Wal
    loaded: dict[str, ModuleType] = {}

    def import_own(name: str, *args: Any) -> ModuleType:
        return loaded.get(name) or builtins.__import__(name, *args)

    for name, file in FILES.items():
        module = loaded[name] = ModuleType(name)
        vars(module)["__builtins__"] = {**vars(builtins), "__import__": import_own}
        exec(compile((tree / file).read_bytes(), tree / file, "exec", dont_inherit=True), vars(module))  # noqa: S102
    return cast("type[Wal]", loaded[LOG].Wal)
