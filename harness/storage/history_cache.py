"""``history.npz``, a fast columnar cache of ``history.jsonl``, used only while that file's size and CRC-32 match."""

from __future__ import annotations

import zlib
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from checkers.columns import History

HISTORY = "history.jsonl"
CACHE = "history.npz"
PIECE_BYTES = 1 << 20


def origin_of(path: Path) -> dict[str, Any]:
    """Return the fingerprint (size and CRC-32) of a history file. Raises OSError."""
    size = crc = 0
    with path.open("rb") as file:
        while piece := file.read(PIECE_BYTES):
            size += len(piece)
            crc = zlib.crc32(piece, crc)
    return {"file": HISTORY, "bytes": size, "crc32": crc}


def write_cache(folder: Path) -> None:
    """Write ``history.npz`` from the ``history.jsonl`` in ``folder``. Raises MalformedHistoryError or OSError."""
    from checkers import npz  # noqa: PLC0415 (not every command needs arrays)
    from checkers.formats import jsonl  # noqa: PLC0415

    history = jsonl.read(folder / HISTORY)
    scratch = folder / f".{CACHE}.tmp"
    npz.save(history, scratch, origin_of(folder / HISTORY))
    scratch.replace(folder / CACHE)


def read_run(folder: Path) -> History:
    """Load ``history.npz`` if up to date, else ``history.jsonl``. Raises MalformedHistoryError and OSError."""
    from checkers import npz  # noqa: PLC0415
    from checkers.formats import jsonl  # noqa: PLC0415
    from checkers.history import MalformedHistoryError  # noqa: PLC0415

    lines, cache = folder / HISTORY, folder / CACHE
    if cache.is_file() and lines.is_file():
        try:
            if npz.load_origin(cache) == origin_of(lines):
                return npz.load(cache)
        except MalformedHistoryError:
            pass  # corrupt cache: fall back to the JSONL file
    return jsonl.read(lines)


TWIN, write_twin = CACHE, write_cache  # released names
