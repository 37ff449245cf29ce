"""A client of tests/docs/desk.py, for four workloads."""

import json
import socket
import sys
from pathlib import Path

port = 9000
requests = {"enqueue", "dequeue", "acquire", "release", "use", "campaign", "resign", "lead", "grant", "renew"}
settings = {"flaw": "how it breaks its promise"}


def command(place):
    return [
        sys.executable,
        Path(__file__).with_name("desk.py"),
        place.address,
        place.config.get("flaw", "none"),
    ]


class Client:
    def open(self, host, port):
        self.lines = socket.create_connection((host, port), timeout=5).makefile("rw")

    def invoke(self, op):
        print(json.dumps(op), file=self.lines, flush=True)
        return json.loads(self.lines.readline())  # ValueError if the server hung up: the outcome is unknown

    def close(self):
        self.lines.close()
