"""A register in one Redis server, through redis-py. It uses nothing that release 0.5.0 lacks."""

from typing import Any

import redis

port = 6379
programs = ["redis-server"]
CAS = (
    "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('set', KEYS[1], ARGV[2]) return 1 end return 0"
)


def command(place: Any) -> list[str]:
    return [
        "redis-server",
        "--bind",
        place.address,
        "--protected-mode",
        "no",
        "--save",
        "",
        "--dir",
        place.folder,
    ]


class Client:
    def open(self, host: str, port: int) -> None:
        self.db = redis.Redis(host, port, retry=None)

    def invoke(self, op: dict[str, Any]) -> Any:
        if op["type"] == "read":
            value = self.db.get(op["key"])
            return None if value is None else int(value)
        if op["type"] == "write":
            return self.db.set(op["key"], op["value"])
        return self.db.eval(CAS, 1, op["key"], op["from"], op["to"]) == 1

    def close(self) -> None:
        self.db.close()
