"""The client file of program.py."""

import json
import socket
import sys
from contextlib import closing
from pathlib import Path

HERE = Path(__file__).parent
port = 9000
files = {f"/witness/{name}": HERE / name for name in ("program.py", "start.sh")}
programs = [sys.executable]
settings = {"start": "`direct`, or a case of start.sh", "elsewhere": "a directory that is not the node's"}
__splitbrain__ = {
    "workloads": ["echo"],
    "recovery_s": 0.2,
    "maintenance": {"compact": lambda client: client.invoke({"type": "compact"})},
}


def command(place):
    directory = Path("/witness") if place.contained else Path(place.old_version or HERE)
    if place.config["start"] == "direct":
        return ["python3", "-S", directory / "program.py"]
    return ["sh", directory / "start.sh", place.config["start"], place.config["elsewhere"]]


class Client:
    def open(self, host, port):
        self.lines = socket.create_connection((host, port), timeout=1).makefile("rw")

    def invoke(self, op):
        print(json.dumps(op), file=self.lines, flush=True)
        return json.loads(self.lines.readline())

    def close(self):
        self.lines.close()


def clock(host, port):
    client = Client()
    client.open(host, port)
    with closing(client):
        return client.invoke({"type": "clock"})["now"]
