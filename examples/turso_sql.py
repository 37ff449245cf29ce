"""Turso, an embedded SQL database: `pip install pyturso` beside Splitbrain. docs/bugs-found.md has the findings."""

from pathlib import Path
from typing import Any

from splitbrain.adapters import Embedded, SqlClient

settings = {"mode": "the journal mode: wal (default) or mvcc"}


class Client(SqlClient, Embedded):
    config: dict[str, str]

    def connect(self, directory: Path) -> Any:
        import turso  # noqa: PLC0415  so that the node can run on another Python

        db = turso.connect(str(directory / "data.db"), isolation_level=None)
        db.execute(f"PRAGMA journal_mode = {self.config.get('mode', 'wal')}").fetchall()
        db.execute("PRAGMA synchronous = FULL").fetchall()
        return db
