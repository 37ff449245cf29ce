"""The client file of server.py."""

import json
import socket
import sys
from pathlib import Path

from splitbrain import Membership

SERVER = Path(__file__).with_name("server.py")
port = 9000
files = {"/server.py": SERVER}
programs = [sys.executable]
__splitbrain__ = {
    "workloads": ["echo"],
    "membership": Membership(replace="", joins=True),
    "recovery_s": 1,
    "maintenance": {"ask": lambda client: client.invoke({"type": "clock"})},
}


def command(place):
    if place.contained:
        return ["python3", "/server.py", "0.0.0.0"]
    return [sys.executable, "-S", SERVER, place.address]


class Client:
    def open(self, host, port):
        self.lines = socket.create_connection((host, port), timeout=2).makefile("rw")

    def invoke(self, op):
        if op["type"] == "add_member":
            op["address"] = self.addresses[op["member"]]
        print(json.dumps(op), file=self.lines, flush=True)
        return json.loads(self.lines.readline())

    def close(self):
        self.lines.close()


def clock(host, port):
    client = Client()
    client.open(host, port)
    try:
        return client.invoke({"type": "clock"})["now"]
    finally:
        client.close()
