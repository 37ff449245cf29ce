"""A set in one Redis server. An add counts once `WAITAOF` has confirmed that it is on disk."""

from typing import Any

import redis

from splitbrain import Promises
from splitbrain.adapters import Place

port = 6379
programs = ["redis-server"]
__splitbrain__ = {
    "workloads": ["g-set"],
    "unknown_errors": (redis.RedisError,),
    "promises": Promises(unacknowledged_converge=False),  # other clients see a write before it is on disk
}


def command(place: Place) -> list[str]:
    network = ["--bind", place.address, "--protected-mode", "no"]
    return ["redis-server", *network, "--dir", str(place.folder), "--appendonly", "yes", "--save", ""]


class Client:
    def open(self, host: str, port: int) -> None:
        self.db = redis.Redis(host, port, retry=None, single_connection_client=True, socket_timeout=None)

    def invoke(self, op: dict[str, Any]) -> Any:
        if op["type"] == "read":
            return [int(element) for element in self.db.smembers("set")]
        self.db.sadd("set", op["element"])
        synced, _ = self.db.waitaof(1, 0, 0)
        if not synced:
            raise TimeoutError("the write is not on disk yet")
        return True

    def close(self) -> None:
        self.db.close()
