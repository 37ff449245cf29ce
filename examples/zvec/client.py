"""zvec, an embedded vector database. docs/bugs-found.md has the findings.

Version 0.8.0 has no build for Python 3.15, so the node runs on an older one, and only the node imports it:

    python3.11 -m venv /tmp/zvec && /tmp/zvec/bin/pip install zvec==0.8.0 msgspec
    splitbrain hunt --system examples/zvec/client.py --option 'config={python: /tmp/zvec/bin/python}'
"""

import threading
from pathlib import Path
from typing import Any

from splitbrain.adapters import Embedded, UnknownError

ELEMENTS_MAX = 100_000
LOCK = threading.Lock()
"""This keeps clients from reading a write before it has been flushed."""


def open_collection(directory: Path) -> Any:
    import zvec  # noqa: PLC0415

    path = directory / "data"
    if path.exists():
        return zvec.open(str(path))
    value = zvec.FieldSchema("value", zvec.DataType.INT64)
    vector = zvec.VectorSchema("vector", zvec.DataType.VECTOR_FP32, 2)
    return zvec.create_and_open(str(path), zvec.CollectionSchema(name="data", fields=value, vectors=vector))


requests = {"read", "add"}
settings = {"flush": "whether each write is flushed before it is acknowledged (default true)"}
__splitbrain__ = {
    "workloads": ["g-set"],
    "open_once": open_collection,
    "maintenance": ["optimize"],
    "unknown_errors": (RuntimeError,),
}


class Client(Embedded):
    config: dict[str, Any]

    def open(self, collection: Any) -> None:
        self.collection = collection

    def optimize(self) -> None:
        self.collection.optimize()

    def add(self, element: int) -> None:
        import zvec  # noqa: PLC0415

        document = zvec.Doc(id=str(element), fields={"value": element}, vectors={"vector": [element, 1.0]})
        status = self.collection.upsert(document)
        if not status.ok():
            raise UnknownError(str(status))
        if self.config.get("flush", True):
            self.collection.flush()

    def invoke(self, op: dict[str, Any]) -> Any:
        with LOCK:
            if op["type"] == "add":
                self.add(op["element"])
                return True
            documents = self.collection.query(filter="value >= 0", topk=ELEMENTS_MAX)
            return [document.fields["value"] for document in documents]

    def close(self) -> None:
        """Leave the collection open, because all clients share it."""
