"""One Chroma server, which promises that a write is in its write-ahead log before it is acknowledged.

Its dependency onnxruntime has no build for Python 3.15, so install it with an older one:

    python3.11 -m venv /tmp/chroma && /tmp/chroma/bin/pip install chromadb
    export PATH="$PATH:/tmp/chroma/bin"

Each value is stored as an embedding, so reads use the vector index. docs/bugs-found.md has the findings.
"""

from typing import Any

from splitbrain.adapters import HttpClient

port = 8000
programs = ["chroma"]
requests = {"read", "write", "add"}
settings = {
    "sync_threshold": "writes between two saves of the vector index (default 20; Chroma's own is 1000)"
}
__splitbrain__ = {"workloads": ["register", "g-set"]}
COLLECTIONS = "/api/v2/tenants/default_tenant/databases/default_database/collections"


def command(place: Any) -> list[str]:
    options = [f"--path={place.folder}", f"--host={place.address}", f"--port={port}"]
    return ["env", "ANONYMIZED_TELEMETRY=False", "chroma", "run", *options]


def setup(members: dict[str, tuple[str, int]], config: dict[str, Any]) -> None:
    index = {"hnsw": {"sync_threshold": config.get("sync_threshold", 20)}}
    for member in members.values():
        HttpClient(*member).post(COLLECTIONS, {"name": "data", "get_or_create": True, "configuration": index})


class Client(HttpClient):
    def open(self, host: str, port: int) -> None:
        super().open(host, port)
        self.path = f"{COLLECTIONS}/{self.request('GET', f'{COLLECTIONS}/data').value()['id']}"

    def values(self, **selection: Any) -> list[int]:
        found = self.post(f"{self.path}/get", {"include": ["embeddings"], **selection})
        return [int(embedding[0]) for embedding in found["embeddings"]]

    def store(self, name: int, value: int) -> None:
        self.post(f"{self.path}/upsert", {"ids": [str(name)], "embeddings": [[value, 1]]})

    def invoke(self, op: dict[str, Any]) -> Any:
        match op:
            case {"type": "read", "key": key}:
                return next(iter(self.values(ids=[str(key)])), None)
            case {"type": "read"}:
                return self.values()
            case {"type": "add", "element": element}:
                self.store(element, element)
            case {"type": "write", "key": key, "value": value}:
                self.store(key, value)
        return True
