"""Records the crashes of the nodes' threads and child processes, as ``inner_crash`` events of the trace.

The logs are read while they grow, and only here. So a verdict never depends on what is later kept of them.
"""

from __future__ import annotations

import asyncio
import time
from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from checkers.runs.crashes import INNER_CRASH
from harness.live.members.crash_reports import REPORT_BYTES, CrashReport, crash_reports
from harness.live.members.crash_stacks import own_stack
from harness.live.members.runner import Runner
from harness.live.node_logs import note_size
from harness.live.processes import child_polling
from harness.live.processes.child_crashes import ChildCrashes
from harness.planning.spec import SECOND
from harness.storage.logs import LOG_FILE
from harness.storage.redaction import Redactor

GAP_S = 0.25
"""The logs are read at most this often. A line waits for the second reading, by which its report is complete."""
CHUNK_BYTES = 1 << 20
LINE_MAX = 400
"""An event quotes this many characters."""

Note = Callable[[str, str, dict[str, Any], int], None]
"""``(node, kind, data, monotonic time)``: adds an event to the trace"""


class _Log:
    """The part of a node's log that has been read."""

    def __init__(self, runner: Runner) -> None:
        self.runner = runner
        self.read = 0
        self._last_size = 0

    def reports(self, *, is_complete: bool) -> Iterator[tuple[int, CrashReport]]:
        """Yield the new reports with their offsets. Unless the log ``is_complete``, its latest lines wait."""
        if self.runner.writes_log:
            note_size(self.runner.folder, self.runner.log_sizes)
        with suppress(OSError), (self.runner.folder / LOG_FILE).open("rb") as file:
            size = file.seek(0, 2)
            if size < self.read:  # the node has emptied it
                self.read = self._last_size = 0
            limit = size if is_complete else self._last_size
            self._last_size = size
            while (length := min(CHUNK_BYTES, limit - self.read)) > 0:
                file.seek(self.read)
                text = file.read(length + REPORT_BYTES)
                stop = text.rfind(b"\n", 0, length) + 1
                if not stop and not (is_complete or length == CHUNK_BYTES):
                    break  # the line has not ended yet
                stop = stop or length
                yield from ((self.read + at, one) for at, one in crash_reports(text, stop))
                self.read += stop

    def time_of(self, offset: int) -> int:
        sizes = self.runner.log_sizes
        sample = bisect_right(sizes, offset, key=lambda pair: pair[1])
        return sizes[sample][0] if sample < len(sizes) else time.monotonic_ns()


def _children_of(runner: Runner) -> list[int]:
    return [pid for pid in runner.local_pids() if pid != runner.first_pid]


class InnerCrashes:
    """Watches the nodes of these ``runners`` from ``open`` to ``close``. ``keep`` gets the place of each report."""

    def __init__(
        self, runners: Sequence[Runner], note: Note, keep: Callable[[str, int], None] = lambda *_: None
    ) -> None:
        self._logs = {runner.name: _Log(runner) for runner in runners}
        self._note = note
        self._keep = keep
        self._children = ChildCrashes()
        self._polling: child_polling.ChildPolling | None = None
        self._noted: set[tuple[str, int, str, bool]] = set()

    def open(self) -> None:
        if self._logs and not self._children.open() and child_polling.is_supported():
            local = (log.runner for log in self._logs.values() if log.runner.writes_log)
            self._polling = child_polling.ChildPolling(
                {one.name: partial(_children_of, one) for one in local}
            )

    def started(self, runner: Runner) -> None:
        self._noted = {likeness for likeness in self._noted if likeness[0] != runner.name}
        if runner.first_pid is not None:
            self._children.watch(runner.name, runner.first_pid)

    def read_logs(self) -> None:
        for node in self._logs:
            self.read_log(node, is_complete=False)

    def read_log(self, node: str, *, is_complete: bool = True) -> None:
        log = self._logs.get(node)
        for offset, report in () if log is None else log.reports(is_complete=is_complete):
            self._record(node, offset, report)

    def scanned(self, node: str) -> int | None:
        """Return how many bytes of a node's log have been read; None if it is not watched."""
        return self._logs[node].read if node in self._logs else None

    async def close(self) -> None:
        """Record what has happened so far. What the nodes do while the run is being torn down does not count."""
        for crash in (self._polling or self._children).close():
            self._note(crash.node, INNER_CRASH, {"signal": crash.signal}, crash.time_ns)
        await asyncio.gather(*(log.runner.copy_log() for log in self._logs.values()))
        for node in self._logs:
            self.read_log(node)
        self._logs.clear()
        self._polling = None

    def _record(self, node: str, offset: int, report: CrashReport) -> None:
        """Of a flood of like reports, one for each second is recorded."""
        time_ns = self._logs[node].time_of(offset)
        likeness = (node, time_ns // SECOND, report.signal, report.exits)
        if likeness in self._noted:
            return
        self._noted.add(likeness)
        self._keep(node, offset)
        redactor = Redactor([self._logs[node].runner.folder.parents[1]], public=self._logs)
        line = redactor.text(report.line.decode(errors="replace").strip())[:LINE_MAX]
        known = {
            "line": line,
            "signal": report.signal,
            "exits": report.exits,
            "stack": own_stack(report.text),
        }
        self._note(node, INNER_CRASH, {name: value for name, value in known.items() if value}, time_ns)
