"""A client that records its own history of reads and writes (docs/extending.md).

Copy it beside the client.py of `splitbrain init --example`.
"""

import itertools
import json
import runpy
import threading
from pathlib import Path

service = runpy.run_path(str(Path(__file__).with_name("client.py")))
port, command, requests = service["port"], service["command"], {"read", "write"}
__splitbrain__ = service["__splitbrain__"]
turn, numbers = threading.Lock(), itertools.count()


class Client(service["Client"]):
    def open(self, host, port):
        super().open(host, port)
        self.number = next(numbers)  # a process has one request in flight at a time

    def invoke(self, op):
        self.note("invoke", op, op.get("value"))
        try:
            answer = super().invoke(op)
        except Exception:
            self.note("info", op, None)  # unknown outcome; this client is not reused
            raise
        self.note("fail" if answer is False else "ok", op, answer if op["type"] == "read" else op["value"])
        return answer

    def note(self, kind, op, value):
        line = {"process": self.number, "type": kind, "f": op["type"], "key": op["key"], "value": value}
        with turn, (self.histories / "diary.jsonl").open("a") as diary:
            print(json.dumps(line), file=diary)
