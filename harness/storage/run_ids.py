"""Short ids for stored runs and campaigns, such as ``7f3a09c``.

An id is a hash of the directory's path inside its store. It is stored nowhere, so the runs of earlier releases have
one too, and it stays the same when the store is moved or downloaded from CI.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from pathlib import Path
lazy from hashlib import sha256

ID = re.compile("[0-9a-f]{4,7}")
"""an id, or enough of its start"""
_LENGTH = 7
_STAMP = re.compile(r"\d{8}T\d{6}Z-\d+(\.\d+)?")
"""the name that the store gives to a new directory"""


def store_of(directory: Path) -> Path | None:
    """Return the store that has created ``directory`` or one above it; None if it was copied out of its store."""
    resolved = directory.resolve()
    for path in (*reversed(resolved.parents), resolved):
        if _STAMP.fullmatch(path.name):
            return path.parent.parent
    return None


def run_id(directory: Path) -> str | None:
    """Return the id of a run or a campaign, or None if it is in no store."""
    store = store_of(directory)
    if store is None:
        return None
    return id_in_store(directory.resolve().relative_to(store).as_posix())


def id_in_store(inside: str) -> str:
    """Return the id of the run or campaign that has this path in its store."""
    return sha256(os.fsencode(inside)).hexdigest()[:_LENGTH]


def with_id(root: Path, start: str, markers: set[str]) -> Iterator[Path]:
    """Yield the directories under ``root`` that have one of the files ``markers``, and an id with this ``start``."""
    for name, children, files in os.walk(root):
        if markers.isdisjoint(files):
            continue
        if "nodes" in children:  # a real cluster's data can be large
            children.remove("nodes")
        if (run_id(Path(name)) or "").startswith(start):
            yield Path(name)
