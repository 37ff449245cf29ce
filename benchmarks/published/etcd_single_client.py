"""A single etcd server, through its JSON gateway."""

from base64 import b64decode, b64encode
from typing import Any

from etcd_server import command, port, programs, ready  # noqa: F401  Splitbrain reads them

from splitbrain.adapters import HttpClient

__splitbrain__ = {"workloads": ["register", "g-set"]}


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
