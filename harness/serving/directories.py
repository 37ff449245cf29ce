"""Lists the files of a directory in the store, for ``splitbrain serve``."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from urllib.parse import quote


def files_in(path: Path) -> Sequence[tuple[str, str, str]]:
    """Return (link, name, size) for each directory entry, subdirectories first, skipping symbolic links."""
    rows = []
    with os.scandir(path) as entries:
        # A run in progress may delete a file while the folder is being listed.
        for entry in sorted(entries, key=lambda one: (not one.is_dir(follow_symlinks=False), one.name)):
            text = readable(entry.name)
            if entry.is_dir(follow_symlinks=False):
                rows.append((f"{quoted(entry.name)}/", f"{text}/", ""))
            elif entry.is_file(follow_symlinks=False):
                with suppress(FileNotFoundError):
                    rows.append((f"./{quoted(entry.name)}", text, f"{entry.stat().st_size:,}"))
    return rows


def quoted(name: str) -> str:
    return quote(os.fsencode(name))


def readable(name: str) -> str:
    return os.fsencode(name).decode("utf-8", "replace")
