"""Lists a directory that a running node may change meanwhile."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path


def paths_below(directory: Path) -> Iterator[Path]:
    """Yield all paths below ``directory``, without following links. A path may be gone when it is yielded.

    Unlike ``Path.rglob``, this skips a subdirectory that is renamed or removed before it is entered.
    """
    for parent, directories, files in os.walk(directory):
        for name in (*directories, *files):
            yield Path(parent, name)
