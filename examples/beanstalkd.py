"""One beanstalkd that syncs its write-ahead log before each answer (`-f0`). docs/bugs-found.md has the findings.

Install `beanstalkd` on the PATH. Each element of the set is a job that waits in a tube of its own. Other jobs come
and go, and the log files are small, so that a short run compacts the log many times.
"""

import socket
import threading
from typing import Any

port = 11300
programs = ["beanstalkd"]
settings = {"flags": "further arguments of beanstalkd, such as -F, which turns syncs off"}
__splitbrain__ = {"workloads": ["g-set"]}

PADDING = "x" * 8000
# A tube also exists while a client uses it, so a read must not overlap an add.
ONE_AT_A_TIME = threading.Lock()


def command(place: Any) -> list[str]:
    flags = place.config.get("flags", "").split()
    return ["beanstalkd", "-l", place.address, "-b", str(place.folder), "-f0", "-s16384", "-z8192", *flags]


class Client:
    def open(self, host: str, port: int) -> None:
        self.lines = socket.create_connection((host, port), timeout=5).makefile("rwb")

    def ask(self, request: str, expected: str) -> str:
        """Send a request, and return the last word of the answer."""
        self.lines.write(f"{request}\r\n".encode())
        self.lines.flush()
        answer = self.lines.readline().decode()
        if not answer.startswith(expected):
            raise OSError(f"unexpected answer {answer!r}")
        return answer.split()[-1]

    def put(self, tube: str, body: str) -> str:
        self.ask(f"use {tube}", "USING")
        return self.ask(f"put 0 0 10 {len(body)}\r\n{body}", "INSERTED")

    def invoke(self, op: dict[str, Any]) -> Any:
        with ONE_AT_A_TIME:
            if op["type"] == "add":
                self.put(str(op["element"]), "x")
                self.ask(f"delete {self.put('default', PADDING)}", "DELETED")
                return True
            size = int(self.ask("list-tubes", "OK")) + 2
            if len(tubes := self.lines.read(size)) < size:
                raise EOFError
            return [int(name) for name in tubes.split() if name.isdigit()]

    def close(self) -> None:
        self.lines.close()
