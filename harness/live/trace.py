"""Reads the traces of live nodes: follows them while they grow, and merges them when the run has ended."""

from __future__ import annotations

import heapq
import os
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from nodes.description import LED, Roles


class Line(msgspec.Struct, gc=False):
    """An event as a node writes it. ``time`` is CLOCK_MONOTONIC of its machine."""

    time: int
    kind: str
    data: dict[str, Any]


_decode = msgspec.json.Decoder(Line).decode


class Event(NamedTuple):
    """An event of a merged trace. Events sort by time, then by node, then by the node's own order."""

    time: int
    node: str
    incarnation: int
    number: int
    kind: str
    data: dict[str, Any]


class Tail:
    """A reader that follows one growing file of trace lines."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._fd = -1
        self._partial = b""

    def read(self) -> list[Line]:
        """Return the lines that were appended since the last call."""
        if self._fd < 0:
            try:
                self._fd = os.open(self._path, os.O_RDONLY)
            except FileNotFoundError:
                return []
        data = os.read(self._fd, 1 << 20)
        if not data:
            return []
        *lines, self._partial = (self._partial + data).split(b"\n")
        return [_decode(line) for line in lines]

    def close(self) -> None:
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1


class Follower:
    """A reader that tails every node's trace file, passes events to ``hear``, and tracks the current leader."""

    def __init__(self, hear: Callable[[str, Line], None], roles: Roles = LED) -> None:
        self._hear = hear
        self._roles = roles
        self._tails: dict[str, Tail] = {}
        self._leading: dict[str, int] = {}
        self._states: dict[str, dict[str, dict[str, Any]]] = {}
        """node -> kind -> the data of the latest such event of its present process"""
        self.panicked: dict[str, str] = {}
        """node -> ``cause``, if its latest process wrote a ``panic`` event itself"""
        self._members: dict[str, dict[str, Any]] = {}
        """node -> the data of its latest ``members`` event"""

    def started(self, node: str, path: Path) -> None:
        """Begin tailing the trace file of a newly started node process."""
        self.ended(node)
        self.panicked.pop(node, None)
        self._tails[node] = Tail(path)
        self._states[node] = {}

    def ended(self, node: str) -> None:
        """Read the rest of a dead node's trace, and stop considering it leader."""
        tail = self._tails.pop(node, None)
        if tail is not None:
            self._read(node, tail)
            tail.close()
        self._leading.pop(node, None)

    def poll(self) -> None:
        for node, tail in self._tails.items():
            self._read(node, tail)

    def leader(self) -> str | None:
        """Return the node that became leader last and has neither stepped down nor died."""
        self.poll()
        return max(self._leading, key=self._leading.__getitem__, default=None)

    def is_settled(self, nodes: Sequence[str]) -> bool:
        """Return whether the nodes are ready and, if they have roles, all know theirs and exactly one leads."""
        self.poll()
        states = [self._states.get(node, {}) for node in nodes]
        if not all(state.get("ready", {}).get("ready", True) for state in states):
            return False
        roles = [state.get("role", {}).get("role", "unknown") for state in states]
        if all("role" not in state for state in states):
            return True
        return "unknown" not in roles and sum(node in self._leading for node in nodes) == 1

    def voters(self, node: str) -> tuple[str, ...]:
        """Return the voters as a node last reported them."""
        self.poll()
        return tuple(self._members.get(node, {}).get("voters") or ())

    def close(self) -> None:
        for node in list(self._tails):
            self.ended(node)

    def _read(self, node: str, tail: Tail) -> None:
        for line in tail.read():
            self._states[node][line.kind] = line.data
            if line.kind == "role":
                self._leading.pop(node, None)
                if self._roles.leads(line.data):
                    self._leading[node] = line.time
            elif line.kind == "members":
                self._members[node] = line.data
            elif line.kind == "panic":
                self.panicked[node] = line.data.get("cause", "")
            self._hear(node, line)


def merged(folders: dict[str, Path], world: list[Event], origin_ns: int) -> Iterator[tuple[int, Event]]:
    """Yield every event of the run in order, numbered from 0, with its time in ns since the start of the run.

    ``folders`` maps each node to the folder with its trace files. ``world`` holds the harness's own events.

    Files are streamed, so memory use is constant. A final line truncated by a kill is skipped. Events that precede
    the start of the run get time 0.
    """
    sources = [_node_events(node, folder) for node, folder in folders.items()]
    events = heapq.merge(sorted(world, key=_sort_key), *sources, key=_sort_key)
    for index, event in enumerate(events):
        yield index, event._replace(time=max(0, event.time - origin_ns))


def _sort_key(event: Event) -> tuple[int, str, int, int]:
    return event[:4]


def _node_events(node: str, folder: Path) -> Iterator[Event]:
    """Yield one node's events in order, from the trace files of its successive processes."""
    files = {int(path.stem.partition("-")[2]): path for path in folder.glob("trace-*.jsonl")}
    for incarnation in sorted(files):
        with files[incarnation].open("rb") as lines:
            for number, text in enumerate(lines):
                if not text.endswith(b"\n"):
                    break
                line = _decode(text)
                if line.kind == "started":
                    line.data["incarnation"] = incarnation
                yield Event(line.time, node, incarnation, number, line.kind, line.data)
