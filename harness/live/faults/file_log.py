"""Writes a node's ``file-operations.jsonl`` (harness/storage/README.md), for the option ``trace_writes``.

It runs inside intercept.py, and so imports nothing of the harness.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterator, Sequence

FILE = "file-operations.jsonl"
FORMAT = 1
START, SYNC_ALL = "start", "sync-all"
"""the verbs of the lines that are no crash points"""
LINES_MAX = 200_000
"""for each start of a node"""

Line = dict[str, object]


class FileLog:
    """Appends the operations on the directory ``data`` to the file beside it."""

    def __init__(self, data: str) -> None:
        self._data = os.path.realpath(data)
        path = os.path.join(os.path.dirname(self._data), FILE)
        self._fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
        self._lines = 0
        self._add({"verb": START, "format": FORMAT})

    def note(self, thread: int, verb: str, paths: Sequence[str], *, is_durable: bool = False) -> None:
        """Add a call that is about to be made. ``is_durable``: it syncs what it writes, as with O_DSYNC."""
        for line in self._lines_of(verb, paths):
            self._add({**line, "thread": thread})
            if is_durable:
                self._add({**line, "verb": "sync", "thread": thread})

    def note_sync_of_all(self) -> None:
        self._add({"verb": SYNC_ALL})

    def _lines_of(self, verb: str, paths: Sequence[str]) -> Iterator[Line]:
        """Yield nothing for a call that is outside the directory, or will change nothing."""
        if not all((path + "/").startswith(self._data + "/") for path in paths):
            return
        if os.path.lexists(paths[0]) == (verb == "create"):
            return
        names = (os.path.relpath(path, self._data) for path in paths)
        line: Line = {"verb": verb, **dict(zip(("path", "new_path"), names, strict=False))}
        yield {**line, "is_directory": True} if os.path.isdir(paths[0]) else line

    def _add(self, line: Line) -> None:
        self._lines += 1
        if self._lines <= LINES_MAX:
            os.write(self._fd, json.dumps(line).encode() + b"\n")
