"""A single etcd server, through its JSON gateway."""

from base64 import b64decode, b64encode
from typing import Any

from splitbrain.adapters import HttpClient

port = 2379
programs = ["etcd"]
__splitbrain__ = {"workloads": ["register", "g-set"]}


def command(place: Any) -> list[str]:
    clients, peers = f"http://{place.address}:{port}", f"http://{place.address}:2380"
    return [
        "etcd",
        f"--name={place.name}",
        f"--data-dir={place.folder}/etcd",
        f"--listen-client-urls={clients}",
        f"--advertise-client-urls={clients}",
        f"--listen-peer-urls={peers}",
        f"--initial-advertise-peer-urls={peers}",
        f"--initial-cluster={place.name}={peers}",
    ]


def ready(host: str, port: int) -> bool:
    return bool(HttpClient(host, port).get("/health")["health"] == "true")


def encode(value: object) -> str:
    return b64encode(str(value).encode()).decode()


class Client(HttpClient):
    def values(self, **keys: str) -> list[int]:
        return [int(b64decode(pair["value"])) for pair in self.post("/v3/kv/range", keys).get("kvs", [])]

    def invoke(self, op: dict[str, Any]) -> Any:
        match op:
            case {"type": "add", "element": element}:
                self.post("/v3/kv/put", {"key": encode(f"set/{element}"), "value": encode(element)})
            case {"type": "write", "key": key, "value": value}:
                self.post("/v3/kv/put", {"key": encode(key), "value": encode(value)})
            case {"type": "cas", "key": key, "from": old, "to": new}:
                compare = {"key": encode(key), "target": "VALUE", "result": "EQUAL", "value": encode(old)}
                put = {"requestPut": {"key": encode(key), "value": encode(new)}}
                return self.post("/v3/kv/txn", {"compare": [compare], "success": [put]}).get(
                    "succeeded", False
                )
            case {"type": "read", "key": key}:
                return next(iter(self.values(key=encode(key))), None)
            case {"type": "read"}:
                return self.values(key=encode("set/"), range_end=encode("set0"))
        return None
