"""The client file for ledger_server.py, whose deep bug needs a crash point, and its shallow one maintenance."""

import json
import socket
import sys

import splitbrain

port = 9000
__splitbrain__ = {
    "nodes": 1,
    "workloads": ["g-set"],
    "maintenance": ["verify", "count"],
    "promises": splitbrain.Promises(skip_faults=["disk"]),
}


def command(place):
    return [sys.executable, "-S", "ledger_server.py", place.address]


class Client:
    def open(self, host, port):
        self.lines = socket.create_connection((host, port), timeout=5).makefile("rw")

    def send(self, word, argument=None):
        print(json.dumps([word, argument]), file=self.lines, flush=True)
        return json.loads(self.lines.readline())

    def invoke(self, op):
        return self.send(op["type"], op.get("element"))

    def verify(self):
        self.send("verify")

    def count(self):
        self.send("count")

    def close(self):
        self.lines.close()
