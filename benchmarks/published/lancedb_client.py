"""LanceDB on a local disk, with strongly consistent reads. Each register is a row, and a write is an upsert."""

from datetime import timedelta
from pathlib import Path
from threading import Lock
from typing import Any

from splitbrain.adapters import Embedded

__splitbrain__ = {"workloads": ["register"], "unknown_errors": (RuntimeError,), "maintenance": ["optimize"]}

CREATING = Lock()


class Client(Embedded):
    def open(self, directory: Path) -> None:
        import lancedb
        import pyarrow as pa

        schema = pa.schema({"id": pa.int64(), "content": pa.int64()})
        db = lancedb.connect(directory, read_consistency_interval=timedelta(0))
        with CREATING:
            db.create_table("registers", schema=schema, exist_ok=True)
        self.table = db.open_table("registers")

    def invoke(self, op: dict[str, Any]) -> Any:
        match op:
            case {"type": "write", "key": key, "value": value}:
                upsert = self.table.merge_insert("id").when_matched_update_all().when_not_matched_insert_all()
                upsert.execute([{"id": key, "content": value}])
            case {"type": "cas", "key": key, "from": old, "to": new}:
                result = self.table.update(where=f"id = {key} AND content = {old}", values={"content": new})
                return result.rows_updated > 0
            case {"type": "read", "key": key}:
                rows = self.table.search().where(f"id = {key}").limit(1).to_list()
                return rows[0]["content"] if rows else None
        return None

    def optimize(self) -> None:
        self.table.optimize()

    def close(self) -> None:
        """A table needs no closing."""
