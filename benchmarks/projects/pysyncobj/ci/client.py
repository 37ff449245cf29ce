"""Splitbrain's client file for the key-value node in ci/node.py."""

import json
import socket
import sys
from contextlib import closing
from typing import Any

from splitbrain import Promises
from splitbrain.adapters import RefusedError

port = 9000
__splitbrain__ = {
    "may_fail": lambda nodes: (nodes - 1) // 2,
    "recovery_s": 1,
    "promises": Promises(skip_faults=["power-loss"]),  # PySyncObj never syncs its files.
}


def command(place: Any) -> list[str]:
    """Return the command that starts a node from the repository's root."""
    return [sys.executable, "-m", "ci.node", str(place.folder), place.address, *place.addresses.values()]


class Client:
    """A connection that carries one JSON object per line."""

    def open(self, host: str, port: int) -> None:
        """Connect to a node."""
        with socket.create_connection((host, port), timeout=3) as connection:
            self.stream = connection.makefile("rw")  # The stream keeps the socket open.

    def exchange(self, request: dict[str, Any]) -> dict[str, Any]:
        """Send a request and return the reply. Raise ValueError if the node hangs up."""
        print(json.dumps(request), file=self.stream, flush=True)
        return json.loads(self.stream.readline())

    def invoke(self, op: dict[str, Any]) -> dict[str, Any] | bool:
        """Run an operation. Return False if a comparison failed, and raise OSError if the outcome is unknown."""
        reply = self.exchange(op)
        if reply["outcome"] == "unknown":
            raise OSError(reply["error"])
        if reply["outcome"] == "rejected":
            raise RefusedError(11, reply["error"])  # It had no effect, and another node may serve it.
        if reply["outcome"] != "ok":
            return False
        return {"value": reply.get("value")} if op["type"] == "read" else True

    def close(self) -> None:
        """Hang up."""
        self.stream.close()


def _status(host: str, port: int) -> dict[str, Any]:
    """Ask a node for its status on a new connection."""
    client = Client()
    client.open(host, port)
    with closing(client):
        return client.exchange({"type": "status"})


def leads(host: str, port: int) -> bool:
    """Return whether the node considers itself the leader."""
    return _status(host, port)["leads"]


def ready(host: str, port: int) -> bool:
    """Return whether the node knows a leader."""
    return _status(host, port)["knows_leader"]
