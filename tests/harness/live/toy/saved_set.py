"""A client file with its own storage: a set that replaces its file for each element."""

import os
from threading import Lock

from splitbrain.adapters import Embedded

__splitbrain__ = {"workloads": ["g-set"]}
LOCK = Lock()


class Client(Embedded):
    def open(self, directory):
        self.path = directory / "set"

    def invoke(self, op):
        with LOCK:
            elements = self.path.read_text().split() if self.path.exists() else []
            if op["type"] == "read":
                return list(map(int, elements))
            return self.save([*elements, op["element"]])

    def save(self, elements):
        with self.path.with_name("set.new").open("w") as file:
            print(*elements, file=file, flush=True)
            os.fsync(file.fileno())
        self.path.with_name("set.new").rename(self.path)
        directory = os.open(self.path.parent, os.O_RDONLY)
        os.fsync(directory)  # after the rename
        os.close(directory)

    def close(self):
        pass
