"""SQLite in WAL mode with memory-mapped reads, in the version that the package `apsw` contains."""

from pathlib import Path
from typing import Any

from splitbrain.adapters import Embedded, SqlClient


class Client(SqlClient, Embedded):
    def connect(self, directory: Path) -> Any:
        import apsw

        db = apsw.Connection(str(directory / "data.db"))
        db.pragma("journal_mode", "wal")
        db.pragma("synchronous", "full")
        db.pragma("mmap_size", 1 << 28)
        return db
