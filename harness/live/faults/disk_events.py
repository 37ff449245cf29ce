"""Tells the harness when a node's disk has rejected a write or renamed a file, so that a fault can follow at once.

The FUSE server appends the events to a file in the node's directory, as lines of a trace. Only triggers see them.
"""

from __future__ import annotations

import math
import time
from collections import defaultdict
from collections.abc import Callable, Mapping
from pathlib import Path

import msgspec

from harness.live.trace import Line, Tail
from nemeses.fault import DISK_EVENT

FILE = "disk-events.jsonl"
GAP_NS = 50_000_000
"""the shortest time between two equal events of a node"""


class DiskEventWriter:
    """The FUSE server's end. ``folder`` is the node's directory."""

    def __init__(self, folder: Path) -> None:
        self._path = folder / FILE
        self._written_ns: defaultdict[str, float] = defaultdict(lambda: -math.inf)

    def write(self, data: dict[str, str]) -> None:
        now_ns = time.monotonic_ns()
        if now_ns - self._written_ns[data["event"]] < GAP_NS:
            return
        self._written_ns[data["event"]] = now_ns
        with self._path.open("ab") as file:
            file.write(msgspec.json.encode(Line(now_ns, DISK_EVENT, data)) + b"\n")


class DiskEventReader:
    """The harness's end. It calls ``hear`` with each new event of the nodes whose directories are ``folders``."""

    def __init__(self, folders: Mapping[str, Path], hear: Callable[[str, Line], None]) -> None:
        self._tails = {node: Tail(folder / FILE) for node, folder in folders.items()}
        self._hear = hear

    def poll(self) -> None:
        for node, tail in self._tails.items():
            for line in tail.read():
                self._hear(node, line)

    def close(self) -> None:
        for tail in self._tails.values():
            tail.close()
