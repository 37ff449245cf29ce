"""Splitbrain's client file for the set in node.py."""

import json
import socket
import sys
from contextlib import closing
from typing import Any

from splitbrain import Group, Promises
from splitbrain.adapters import RefusedError

port = 9000
__splitbrain__ = {
    "workloads": ["g-set"],
    "groups": [Group("primary"), Group("replica", 2, may_fail=2)],
    "promises": Promises(skip_faults=["clock"]),  # The nodes never read the wall clock.
}


def command(place: Any) -> list[str]:
    """Return the command that starts a node from the repository's root."""
    return [sys.executable, "-S", "node.py", str(place.folder), place.address, place.addresses["primary"]]


class Client:
    """A connection that carries one JSON object per line."""

    def open(self, host: str, port: int) -> None:
        """Connect to a node."""
        with socket.create_connection((host, port), timeout=3) as connection:
            self.stream = connection.makefile("rw")  # The stream keeps the socket open.

    def invoke(self, op: dict[str, Any]) -> dict[str, Any]:
        """Send a request and return the reply. Raise ValueError if the node hangs up."""
        print(json.dumps(op), file=self.stream, flush=True)
        reply = json.loads(self.stream.readline())
        if "error" in reply:
            raise RefusedError(11, reply["error"])
        return reply

    def close(self) -> None:
        """Hang up."""
        self.stream.close()


def leads(host: str, port: int) -> bool:
    """Return whether the node accepts writes."""
    client = Client()
    client.open(host, port)
    with closing(client):
        return client.invoke({"type": "status"})["leads"]
