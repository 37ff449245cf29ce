"""The file-based queue of persist-queue, which saves its position after every `put` and `get`."""

from functools import cache
from pathlib import Path
from pickle import UnpicklingError
from threading import Lock
from typing import Any

from splitbrain.adapters import Embedded

__splitbrain__ = {"workloads": ["queue"], "unknown_errors": (UnpicklingError,)}

OPENING = Lock()


@cache
def shared_queue(directory: Path) -> Any:
    """Return the queue that all threads share. Its temporary files must be on the same file system."""
    from persistqueue import Queue

    return Queue(str(directory), tempdir=str(directory), autosave=True)


class Client(Embedded):
    def open(self, directory: Path) -> None:
        with OPENING:
            self.queue = shared_queue(directory)

    def invoke(self, op: dict[str, Any]) -> Any:
        from persistqueue import Empty

        if op["type"] == "enqueue":
            self.queue.put(op["value"])
            return None
        try:
            return self.queue.get_nowait()
        except Empty:
            return None

    def close(self) -> None:
        """Leave the queue open for the other threads."""
