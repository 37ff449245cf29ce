"""Splitbrain's client file for a set in one Redis server, which syncs each write before it responds."""

import socket
from typing import Any

port = 6379
__splitbrain__ = {"workloads": ["g-set"], "nodes": 1, "maintenance": ["rewrite", "save"]}


def command(place: Any) -> list[str]:
    """Return the command that starts the server from the repository's root."""
    network = ["--bind", place.address, "--protected-mode", "no"]
    storage = ["--dir", str(place.folder), "--appendonly", "yes", "--appendfsync", "always", "--save", ""]
    return ["src/redis-server", *network, *storage]


class Client:
    """A connection that carries inline commands."""

    def open(self, host: str, port: int) -> None:
        """Connect to the server."""
        with socket.create_connection((host, port), timeout=3) as connection:
            self.stream = connection.makefile("rw", newline="")  # The stream keeps the socket open.

    def send(self, line: str) -> str:
        """Send a command, and return the first line of the reply without its type."""
        print(line, file=self.stream, flush=True)
        return self.receive()

    def receive(self) -> str:
        """Return a line without its type. Raise OSError if it is an error, or the server has hung up."""
        line = self.stream.readline()
        if line.startswith("-") or not line.endswith("\r\n"):
            raise OSError(line.strip() or "the server has hung up")
        return line.strip().lstrip("+:*$")

    def invoke(self, op: dict[str, Any]) -> list[int] | bool:
        """Read the set, or add an element."""
        if op["type"] == "read":
            lines = [self.receive() for _ in range(2 * int(self.send("SMEMBERS set")))]
            return list(map(int, lines[1::2]))  # each element follows its length
        self.send(f"SADD set {op['element']}")
        return True

    def rewrite(self) -> None:
        """Begin to rewrite the append-only file."""
        self.send("BGREWRITEAOF")

    def save(self) -> None:
        """Begin to write a snapshot."""
        self.send("BGSAVE")

    def close(self) -> None:
        """Hang up."""
        self.stream.close()
