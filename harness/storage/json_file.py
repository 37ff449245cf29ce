"""Reads the stored JSON files that a command can do without."""

from pathlib import Path

import msgspec


def read_json[T](path: Path, kind: type[T]) -> T | None:
    """Decode a JSON file as ``kind``; None if it is missing, damaged or of another format."""
    try:
        return msgspec.json.decode(path.read_bytes(), type=kind)
    except OSError, ValueError, RecursionError, msgspec.MsgspecError:
        return None
