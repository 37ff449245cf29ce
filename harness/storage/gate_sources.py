"""``sources.json`` of a gate: what another machine needs to make the two versions again.

It has the change as files, because CI tests a merge commit that no clone has.
"""

from __future__ import annotations

import hashlib
import json
from pathlib import Path
from typing import Annotated, Literal

import msgspec

from harness.errors import UsageError, one_line
from harness.storage.store import write_atomic

SOURCES_FILE = "sources.json"


class File(msgspec.Struct, omit_defaults=True):
    """A file, or a link whose ``content`` is its target."""

    content: bytes
    kind: Literal["file", "program", "link"]
    blob: str = ""
    """If ``content`` has placeholders for secrets, this is git's id of the original."""


class Recipe(msgspec.Struct, kw_only=True):
    """How the gate has made the build in ``directory``."""

    name: str
    directory: str
    image: str
    command: str | None
    is_base: bool
    lent: dict[str, str]
    """name -> path, for the files that it has in addition to those of its version"""
    newer: list[str]
    imports: list[str] = []


class Sources(msgspec.Struct, kw_only=True):
    """Paths are those of the gate's machine, and names are relative to the repository."""

    format: Literal[1, 2] = 1
    """Format 2 is that of an artifact in which files or commands have placeholders for secrets."""
    gate: str
    root: str
    inside: str
    """the name of the directory in which the gate was started"""
    base: Annotated[str, msgspec.Meta(pattern="^[0-9a-f]{40,64}$")]
    base_directory: str
    changed: dict[str, File]
    deleted: list[str]
    untracked: list[str]
    """Their content is left out, because it may be credentials. In CI, files with uncommitted edits count too."""
    imports: list[str]
    builds: list[Recipe]


def blob_id(content: bytes, commit: str) -> str:
    """Return the id that git gives a file's content, in the repository of ``commit``."""
    algorithm = "sha1" if len(commit) == 40 else "sha256"
    return hashlib.new(algorithm, b"blob %d\0%b" % (len(content), content)).hexdigest()


def write_sources(gate: Path, sources: Sources) -> None:
    write_atomic(gate / SOURCES_FILE, json.dumps(msgspec.to_builtins(sources)))  # names need not be UTF-8


def read_sources(gate: Path) -> Sources:
    """Raises UsageError."""
    path = gate / SOURCES_FILE
    try:
        return msgspec.convert(json.loads(path.read_bytes()), Sources)
    except (OSError, ValueError, msgspec.ValidationError) as e:
        raise UsageError(one_line(f"{path}: expected the versions of a gate, in format 1 or 2: {e}")) from e
