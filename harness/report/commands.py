"""The commands that pages offer. They name a run by its id, which works only as long as the run is in its store.

In a copy of the page, such as a downloaded artifact, commands.js therefore puts the run's new path in its place.
"""

from __future__ import annotations

import os
from hashlib import sha256
from pathlib import Path
from urllib.parse import quote

import msgspec

from harness.storage.run_ids import store_of
from harness.storage.store import run_argument

DIGITS = 12


class Command(msgspec.Struct, frozen=True):
    """A shell command. If it is about a run, ``argument`` is the part of its ``text`` that names the run."""

    label: str
    text: str
    argument: str = ""
    directory: str = ""
    """the URL of the run's directory, relative to the page"""


def run_command(label: str, verb: str, run: Path, pages: Path, options: str = "") -> Command:
    """Return a command such as ``splitbrain replay 7f3a09c``, for a page in the directory ``pages``."""
    argument = run_argument(run)
    directory = quote(os.fsencode(os.path.relpath(run, pages)))
    return Command(label, f"splitbrain {verb} {argument} {options}".rstrip(), argument, directory)


def origin(pages: Path) -> str:
    """Return a checksum by which a page in this directory can tell that it has left its store. It reveals no path."""
    return sha256(os.fsencode(store_of(pages) or pages.resolve())).hexdigest()[:DIGITS]
