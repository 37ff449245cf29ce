"""Safe access to files in the store: paths cannot escape it, on Linux not even through symlink races."""

from __future__ import annotations

import os
import stat
import zipfile
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO, Protocol

from harness.storage.gate_origin import GATES
from harness.storage.store import CAMPAIGN_FILE, RUN_FILE
from splitbrain_io.platforms import is_linux
from splitbrain_io.stored_files import STAMP

BLOCK = 1 << 18
FLAGS = os.O_RDONLY | getattr(os, "O_NOFOLLOW", 0) | getattr(os, "O_NONBLOCK", 0)
PAGE = "report.html"


class Sink(Protocol):
    """A writable byte stream for a zip archive."""

    def write(self, data: bytes, /) -> int: ...
    def flush(self) -> None: ...
    def close(self) -> None: ...


def inside(root: Path, name: str) -> Path | None:
    """Resolve ``name`` relative to the store ``root``. Return None if it does not exist or lies outside the store."""
    try:
        path = (root / name.lstrip("/")).resolve(strict=True)
    except OSError, ValueError, RuntimeError:
        # missing file, NUL byte in the name, or symlink loop
        return None
    return path if path.is_relative_to(root.resolve()) else None


def opened(root: Path, path: Path) -> BinaryIO | None:
    """Open ``path`` for reading if it resolves to a regular file under ``root``; otherwise return None."""
    try:
        file = os.fdopen(os.open(path, FLAGS), "rb")
    except OSError:
        return None
    # Check the path of the open descriptor, since a symlink may have changed after the name was resolved.
    real = Path(f"/proc/self/fd/{file.fileno()}").readlink() if is_linux() else path.resolve()
    if stat.S_ISREG(os.fstat(file.fileno()).st_mode) and real.is_relative_to(root.resolve()):
        return file
    file.close()
    return None


def is_ours(root: Path, folder: Path) -> bool:
    """Return whether ``folder`` is the directory of a run, a campaign or a gate, created by the harness.

    Folders that the system under test or its clients can write to are untrusted and never qualify.
    """
    parts = folder.relative_to(root.resolve()).parts
    if _is_gate(parts):
        return True
    if not any((folder / name).is_file() for name in (RUN_FILE, CAMPAIGN_FILE)):
        return False
    return {"nodes", "histories"}.isdisjoint(parts[2:])


def _is_gate(parts: tuple[str, ...]) -> bool:
    """A gate is known by its place, ``gate/BASE/TIME``, because a node could write any file that it has."""
    return parts[:1] == (GATES,) and [bool(STAMP.fullmatch(part)) for part in parts[1:]] == [False, True]


def archive(root: Path, folder: Path, sink: Sink) -> None:
    """Write a folder as a zip to ``sink``, file by file. Links, pipes and the like are left out."""
    with zipfile.ZipFile(sink, "w", zipfile.ZIP_DEFLATED, compresslevel=1, strict_timestamps=False) as out:
        for path in _files(folder):
            file = opened(root, path)
            if file is None:
                continue
            name = os.fsencode(Path(folder.name, path.relative_to(folder))).decode("utf-8", "replace")
            with file:
                info = zipfile.ZipInfo.from_file(path, name, strict_timestamps=False)
                info.compress_type = zipfile.ZIP_DEFLATED
                with out.open(info, "w") as packed:
                    # A run in progress may still append to the file, so copy only up to its initial size.
                    left = info.file_size
                    while left and (block := file.read(min(BLOCK, left))):
                        packed.write(block)
                        left -= len(block)


def _files(folder: Path) -> Iterator[Path]:
    for place, folders, names in os.walk(folder):
        folders.sort()
        yield from (Path(place, name) for name in sorted(names))
