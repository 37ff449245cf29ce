"""SQLite in WAL mode, as an embedded library. Every commit is synced."""

import sqlite3
from pathlib import Path

from splitbrain.adapters import Embedded, SqlClient


class Client(SqlClient, Embedded):
    def connect(self, directory: Path) -> sqlite3.Connection:
        db = sqlite3.connect(directory / "data.db")
        db.execute("PRAGMA journal_mode = WAL")
        db.execute("PRAGMA synchronous = FULL")
        return db
