"""Registers and a set in Consul's key-value store."""

from base64 import b64decode
from typing import Any

from splitbrain.adapters import HttpClient, Place, RefusedError, write_config

port = 8500
programs = ["consul"]
settings = {"consistent": "true: reads use the mode `consistent`; false (default): Consul's default mode"}
__splitbrain__ = {"workloads": ["register", "g-set"]}


def command(place: Place) -> list[str]:
    config = {
        "server": True,
        "node_name": place.name,
        "data_dir": place.folder / "data",
        "bind_addr": place.address,
        "client_addr": place.address,
        "bootstrap_expect": len(place.addresses),
        "retry_join": list(place.addresses.values()),
        "retry_interval": "1s",
        "performance": {"raft_multiplier": 1},
        "ports": {"dns": -1},
        "disable_host_node_id": True,
        "disable_update_check": True,
    }
    return ["consul", "agent", f"-config-file={write_config(place, 'consul.json', config)}"]


def ready(host: str, port: int) -> bool:
    return bool(HttpClient(host, port).get("/v1/status/leader"))


def leads(host: str, port: int) -> bool:
    return bool(HttpClient(host, port).get("/v1/agent/self")["Stats"]["consul"]["leader"] == "true")


class Client(HttpClient):
    config: dict[str, Any]

    def invoke(self, op: dict[str, Any]) -> Any:
        match op:
            case {"type": "add", "element": element}:
                return self.put(f"/v1/kv/set/{element}", b"")
            case {"type": "write", "key": key, "value": value}:
                return self.put(f"/v1/kv/register/{key}", value)
            case {"type": "cas", "key": key, "from": old, "to": new}:
                value, index = self.register(key, consistent="")  # the default mode may be stale
                if value == old and not self.put(f"/v1/kv/register/{key}", new, params={"cas": index}):
                    raise RefusedError(30, "the key has changed since it was read")
                return value == old
            case {"type": "read", "key": key}:
                return self.register(key)[0]
        return [int(name.removeprefix("set/")) for name in self.read("set/", keys="")]

    def register(self, key: int, **parameters: str) -> tuple[int | None, int]:
        """Return a register's value and the index of its last change."""
        for entry in self.read(f"register/{key}", **parameters):
            return int(b64decode(entry["Value"])), entry["ModifyIndex"]
        return None, 0

    def read(self, path: str, **parameters: str) -> list[Any]:
        if self.config.get("consistent"):
            parameters["consistent"] = ""
        return self.get(f"/v1/kv/{path}", params=parameters) or []
