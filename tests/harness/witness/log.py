"""Reads the witnesses' logs of a run. All times are in seconds on the clock of the run's history."""

from __future__ import annotations

import json
from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

from checkers.history import Op
from harness.storage.logs import LOG_FILE

SECOND = 1e9
Event = dict[str, Any]


class Period(NamedTuple):
    begin: float
    end: float

    @property
    def length(self) -> float:
        return self.end - self.begin

    def overlaps(self, other: Period) -> bool:
        return self.begin < other.end and other.begin < self.end

    def touches(self, other: Period) -> bool:
        return self.begin <= other.end and other.begin <= self.end

    def __str__(self) -> str:
        return f"{self.begin:.2f}-{self.end:.2f} s"


class Restart(NamedTuple):
    """``down`` lasts from the last event of one process to the start of the next."""

    down: Period
    lost: set[str]
    """the kinds of completed write, ``synced`` or ``unsynced``, of which the new process missed one"""
    changed_version: bool


class Log:
    """One node's events, from all its processes."""

    def __init__(self, events: list[Event]) -> None:
        self.events = sorted(events, key=lambda event: event["time"])
        self._times = [event["time"] for event in self.events]
        ticks = [event for event in self.events if event["event"] == "tick"]
        self.sent = {tick["token"]: tick["time"] for tick in ticks}
        self._epoch = median(tick["wall"] / SECOND - tick["time"] for tick in ticks[:5])
        self.restarts = list(self._restarts())

    def during(self, period: Period, kind: str = "") -> list[Event]:
        events = self.events[bisect_right(self._times, period.begin) : bisect_left(self._times, period.end)]
        return [event for event in events if kind in ("", event["event"])]

    def clock_error(self, tick: Event) -> float:
        """Return how far the wall clock was ahead at a tick."""
        return tick["wall"] / SECOND - tick["time"] - self._epoch

    def _restarts(self) -> Iterator[Restart]:
        written: dict[int, str] = {}
        version, last = None, 0.0
        for event in self.events:
            if event["event"] == "write" and event["result"] in ("synced", "unsynced"):
                written[event["token"]] = event["result"]
            elif event["event"] == "start":
                lost = {written.pop(token) for token in written.keys() - set(event["found"])}
                if version is not None:
                    yield Restart(Period(last, event["time"]), lost, version != event["version"])
                version = event["version"]
            last = event["time"]


def of_protocol(folder: Path, nodes: Sequence[str]) -> dict[str, Log]:
    events: dict[str, list[Event]] = {node: [] for node in nodes}
    for line in map(json.loads, (folder / "trace.jsonl").read_text().splitlines()):
        if line["kind"] == "witness":
            events[line["node"]].append({**line["data"], "time": line["time"] / SECOND})
    return {node: Log(events[node]) for node in nodes}


def of_program(folder: Path, nodes: Sequence[str], history: Sequence[Op]) -> dict[str, Log]:
    """The programs share this machine's monotonic clock. Their fastest request shows when the history began."""
    events = {node: _printed(folder / "nodes" / node / LOG_FILE) for node in nodes}
    invoked = {op.value: op.time for op in history if op.type == "invoke"}
    requests = [e for node in nodes for e in events[node] if e.get("echo") in invoked]
    origin = min(request["time"] - invoked[request["echo"]] for request in requests)
    return {node: Log([{**e, "time": (e["time"] - origin) / SECOND} for e in events[node]]) for node in nodes}


def _printed(path: Path) -> list[Event]:
    lines = path.read_text().splitlines()
    return [json.loads(line.removeprefix("witness ")) for line in lines if line.startswith("witness {")]
