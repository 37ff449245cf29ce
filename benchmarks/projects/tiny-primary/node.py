"""A set with a fixed primary. Its arguments are ``DIRECTORY ADDRESS PRIMARY``.

The primary acknowledges an element once it is on its own disk. Replicas fetch the elements, and serve only reads.
"""

import sys
import time
from pathlib import Path

from journal import Journal
from network import Message, Network, Reply

FETCH_S = 0.05
ELEMENTS_MAX = 150


class Node:
    """The primary or a replica. A replica's ``elements`` are a prefix of the primary's."""

    def __init__(self, directory: Path, address: str, primary: str) -> None:
        self.primary = primary
        self.is_primary = address == primary
        self.journal = Journal(directory)
        self.elements: list[int] = self.journal.recovered
        self.network = Network(address, self._on_request, self._on_message)

    def run(self) -> None:
        """Serve until the process is killed."""
        while True:
            if not self.is_primary:
                self._fetch()
            until = time.monotonic() + FETCH_S
            while time.monotonic() < until:
                self.network.poll(until - time.monotonic())

    def _add(self, elements: list[int]) -> None:
        self.journal.append(elements)
        self.elements += elements

    def _on_request(self, request: Message, reply: Reply) -> None:
        if request["type"] == "status":
            reply({"leads": self.is_primary})
        elif request["type"] == "read":
            reply({"value": self.elements})
        elif self.is_primary:
            self._add([request["element"]])
            reply({})
        else:
            reply({"error": "not the primary"})

    def _fetch(self) -> None:
        self.network.send(self.primary, {"position": len(self.elements)})

    def _on_message(self, peer: str, message: Message) -> None:
        position = message["position"]
        if self.is_primary:
            elements = self.elements[position : position + ELEMENTS_MAX]
            self.network.send(peer, {"position": position, "elements": elements})
        elif missing := message["elements"][len(self.elements) - position :]:
            self._add(missing)
            if len(message["elements"]) == ELEMENTS_MAX:
                self._fetch()


if __name__ == "__main__":
    directory, address, primary = sys.argv[1:]
    Node(Path(directory), address, primary).run()
