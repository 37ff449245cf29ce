"""Recognizes the files that Splitbrain has written into a store, which may also be a directory of the user's code."""

from __future__ import annotations

import os
import re
from contextlib import suppress
from pathlib import Path

STAMP = re.compile(r"\d{8}T\d{6}Z-\d+(\.\d+)?")
"""the name of a run's, a campaign's or a gate's directory"""
RECORDS = ("run.yaml", "campaign.json", "change.txt")
"""such a directory has one of these"""
CRASH_FILE = re.compile(rf"crash-{STAMP.pattern}\.txt")


def is_stored(file: Path) -> bool:
    """Return whether a file belongs to a run, a campaign, a gate or a known failure, or is a store's index."""
    if file.name == "latest" and _names_a_run(file):
        return True
    if file.name == "node-data.json" and any(map(_is_record, file.parent.glob("*/*/"))):
        return True
    return bool(CRASH_FILE.fullmatch(file.name)) or any(map(_is_record, file.parents))


def _is_record(directory: Path) -> bool:
    if STAMP.fullmatch(directory.name):
        return any(os.path.lexists(directory / name) for name in RECORDS)
    return directory.parent.parent.name == "known" and os.path.lexists(directory / "known.json")


def _names_a_run(link: Path) -> bool:
    with suppress(OSError, ValueError):
        target = link.readlink() if link.is_symlink() else Path(link.read_text("utf-8"))
        return bool(STAMP.fullmatch(target.name))
    return False
