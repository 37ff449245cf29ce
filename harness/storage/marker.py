"""Tells a store from a directory of the user's: by its marker, or else by having only what Splitbrain writes."""

from __future__ import annotations

import re
from contextlib import suppress
from pathlib import Path

from splitbrain_io.placeholders import is_placeholder
from splitbrain_io.stored_files import MARKER, STAMP

IGNORE_FILE, IGNORE_ALL = ".gitignore", b"*\n"
OWN_FILES = re.compile(
    r"crash-\d{8}T\d{6}Z-\d+\.txt|node-data\.(json|tar)|advised-[\w-]+\.yaml|trend\.jsonl"
    r"|\.latest\.\d+|\..+\.\d+\.tmp|\.git(ignore|keep)|\.DS_Store"
)
"""the files that earlier releases wrote outside runs, and those that an empty directory may have"""
LATEST_TARGET = re.compile(rf"([^/]+/)?{STAMP.pattern}")
OWN_DIRECTORIES = {"known": ("*/*/known.json", "*/tried-*/*.json"), "clusters": ("*/nodes",)}
"""name -> what shows that such a directory is ours"""
PAGES = ("index.html", "hunts.html", "tests.html")
"""The store in an artifact has all of these pages."""
DEPTH = 3
"""A gate's directory is the deepest: ``gate/BASE/STAMP``."""


def marked_root(path: Path) -> Path | None:
    """Return the outermost store that ``path`` is, or is in."""
    resolved = path.resolve()
    places = (*reversed(resolved.parents), resolved)
    return next((place for place in places if (place / MARKER).is_file()), None)


def foreign_entry(root: Path) -> Path | None:
    """Return something in a directory which shows that it is no store; None if it is one, or may become one.

    Stores of earlier releases have no marker, nor do CI's artifacts and caches. Raises OSError.
    """
    if marked_root(root) is not None or _was_created_by_release(root):
        return None
    if all((root / page).is_file() for page in PAGES):
        return None
    foreign = _first_foreign(root, DEPTH)
    return None if (root / MARKER).is_file() else foreign  # another command may have marked it meanwhile


def is_own_link(path: Path) -> bool:
    """Return whether this is a link to a run or, where links are not allowed, a file that names one."""
    with suppress(OSError, ValueError):
        if path.is_symlink():
            return bool(LATEST_TARGET.fullmatch(path.readlink().as_posix()))
        if path.is_file():
            with path.open(encoding="utf-8") as file:
                return bool(LATEST_TARGET.fullmatch(file.read(1000)))
    return False


def _was_created_by_release(root: Path) -> bool:
    """Return whether an earlier release has created the directory. Whatever else it has was then put into a store."""
    ignore = root / IGNORE_FILE
    if not ignore.is_file() or ignore.read_bytes() != IGNORE_ALL:
        return False
    return any(STAMP.fullmatch(path.name) for pattern in ("*/*", "gate/*/*") for path in root.glob(pattern))


def _first_foreign(directory: Path, depth: int) -> Path | None:
    return next((entry for entry in sorted(directory.iterdir()) if not _is_own(entry, depth)), None)


def _is_own(path: Path, depth: int) -> bool:
    if path.is_symlink() or not path.is_dir():
        return bool(OWN_FILES.fullmatch(path.name)) or is_own_link(path) or is_placeholder(path)
    if STAMP.fullmatch(path.name) or path.name == "lost+found":  # a store may be a file system of its own
        return True
    if any(any(path.glob(pattern)) for pattern in OWN_DIRECTORIES.get(path.name, ())):
        return True
    if depth == DEPTH and any(STAMP.fullmatch(entry.name) for entry in path.iterdir()):
        return True
    return depth > 1 and _first_foreign(path, depth - 1) is None
