"""Opens the store that a user has named."""

from __future__ import annotations

from pathlib import Path

from harness.errors import UsageError
from harness.storage import logs, node_data
from harness.storage.store import Store


def open_store(path: Path) -> Store:
    """Return the store in ``path``. Raises UsageError if it cannot be one, or if a size limit is invalid."""
    if path.exists() and not path.is_dir():
        raise UsageError(f"--store: {path} is a file; expected a directory")
    node_data.limit_bytes()  # a wrong value is reported before anything runs
    logs.limit_bytes()
    return Store(path)
