"""Bounds each node's log. It keeps its beginning, its end, and the lines around faults and crashes.

A node writes to its log directly, and readers remember offsets in it. So during the run the other parts become holes,
which take no space. When the nodes have ended, each hole is replaced by a line that says how much is missing.
"""

from __future__ import annotations

import ctypes
import re
import time
from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from typing import BinaryIO

from harness.live.members.runner import Runner
from harness.live.node_logs import Sizes, note_size
from harness.storage.logs import CHUNK, LINE_BYTES, LOG_FILE, OMITTED, REACHED, limit_bytes
from splitbrain_io.platforms import is_linux

BEGINNING, END, MOMENTS = 1 / 8, 1 / 4, 1 / 2
"""the shares of the limit. All faults and crashes divide the last one equally"""
STEP = 1 / 16
"""A log is trimmed whenever it has grown by this share of the limit."""
GAP_MIN = 4096
"""A shorter part is not worth removing."""
GAP_S = 0.25
PUNCH_HOLE = 0x03
"""``FALLOC_FL_KEEP_SIZE | FALLOC_FL_PUNCH_HOLE``"""
_REACHED = re.compile(re.escape(REACHED.encode()) + rb"\d+\n")


class LogLimit:
    """Applies the limit to the logs of these ``runners``. The constructor raises UsageError."""

    def __init__(self, runners: Sequence[Runner]) -> None:
        self._moments: list[int] = []
        self._logs = {runner.name: _Log(runner, limit_bytes(), self._moments) for runner in runners}

    def keep_present(self) -> None:
        """Keep what all nodes log around this moment."""
        for log in self._logs.values():
            if log.runner.writes_log:
                note_size(log.runner.folder, log.runner.log_sizes)
        self._moments.append(time.monotonic_ns())

    def keep_offset(self, node: str, offset: int) -> None:
        self._logs[node].offsets.append(offset)

    def trim(self, scanned: Callable[[str], int | None]) -> None:
        """Free the space of what is not kept. ``scanned`` tells how far a log has been searched for crashes."""
        for node, log in self._logs.items() if is_linux() else ():
            with suppress(OSError):
                log.trim(scanned(node))

    def finish(self) -> None:
        """Cut the logs, and adapt the runners' ``log_sizes``. The nodes must have ended."""
        for log in self._logs.values():
            with suppress(OSError):  # the node has no log
                log.finish()


class _Log:
    def __init__(self, runner: Runner, limit: int, moments: Sequence[int]) -> None:
        self.runner = runner
        self.offsets: list[int] = []
        """where it reports crashes"""
        self._path = runner.folder / LOG_FILE
        self._limit = limit
        self._moments = moments
        self._gaps: list[range] = []
        """the parts that have been given up, in order"""
        self._reached: dict[bytes, None] = {}
        """the lines in the gaps from which a gate learns what code ran"""
        self._trimmed = 0

    def trim(self, scanned: int | None) -> None:
        size = self._size()
        known = size if scanned is None else min(size, scanned)
        if known > self._limit and known - self._trimmed >= STEP * self._limit:
            with self._path.open("r+b") as file:
                for gap in self._give_up(file, known):
                    _punch_hole(file, gap)

    def finish(self) -> None:
        if (size := self._size()) <= self._limit:
            return
        with self._path.open("r+b") as file:
            self._give_up(file, size)
            text = bytearray()
            places: list[tuple[range, int]] = []
            """each part that is kept, and its new offset"""
            for part in _others(self._gaps, range(size)):
                file.seek(part.start)
                start, lines = _whole_lines(file.read(len(part)), part, size)
                if places:
                    text += b"" if text.endswith(b"\n") else b"\n"
                    text += OMITTED % (start - places[-1][0].stop) + b"".join(self._reached)
                    self._reached.clear()
                places.append((range(start, start + len(lines)), len(text)))
                text += lines
            file.seek(0)
            file.write(text)
            file.truncate()
        self.runner.log_sizes[:] = _moved(self.runner.log_sizes, places)

    def _size(self) -> int:
        size = self._path.stat().st_size
        if size < self._trimmed:  # the node has emptied it
            self._gaps, self.offsets, self._trimmed = [], [], 0
        return size

    def _give_up(self, file: BinaryIO, size: int) -> list[range]:
        """Add to the gaps what is no longer kept of the first ``size`` bytes, and return those that grew."""
        sizes = self.runner.log_sizes
        samples = (bisect_right(sizes, moment, key=lambda pair: pair[0]) for moment in self._moments)
        offsets = {*self.offsets, *(sizes[sample - 1][1] for sample in samples if sample)}
        reach = int(min(END, MOMENTS / (2 * len(offsets) or 1)) * self._limit)
        kept = [
            range(int(BEGINNING * self._limit)),
            range(size - int(END * self._limit), size),
            *(range(offset - reach, offset + reach) for offset in offsets),
        ]
        unwanted = (gap for gap in _others(kept, range(size)) if len(gap) >= GAP_MIN)
        new = [part for gap in unwanted for part in _others(self._gaps, gap)]
        for part in new:
            self._reached |= dict.fromkeys(_reached_in(file, part))
        before = set(self._gaps)
        self._gaps = list(_others(_others([*self._gaps, *new], range(size)), range(size)))
        self._trimmed = size
        return [gap for gap in self._gaps if gap not in before]


def _others(parts: Iterable[range], whole: range) -> Iterator[range]:
    """Yield, in order, the parts of ``whole`` that none of these covers."""
    start = whole.start
    for part in sorted(parts, key=lambda part: part.start):
        if other := range(start, min(part.start, whole.stop)):
            yield other
        start = max(start, part.stop)
    if rest := range(start, whole.stop):
        yield rest


def _reached_in(file: BinaryIO, part: range) -> Iterator[bytes]:
    """Yield the lines for a gate that lie in a part, or across one of its ends."""
    for start in range(part.start, part.stop, CHUNK):
        file.seek(max(0, start - LINE_BYTES))
        yield from _REACHED.findall(file.read(min(CHUNK, part.stop - start) + 2 * LINE_BYTES))


def _punch_hole(file: BinaryIO, gap: range) -> None:
    """Free a part of a file. If its file system cannot, the space is freed when the run ends."""
    ctypes.CDLL(None).fallocate(
        file.fileno(), PUNCH_HOLE, ctypes.c_int64(gap.start), ctypes.c_int64(len(gap))
    )


def _whole_lines(text: bytes, part: range, size: int) -> tuple[int, bytes]:
    """Remove the broken lines at the ends of a part, unless nothing would remain. Return the new offset too."""
    first = text.find(b"\n", 0, -1) + 1 if part.start else 0
    last = text.rfind(b"\n", first) + 1 if part.stop < size else 0
    return part.start + first, text[first : last or None]


def _moved(sizes: Sizes, places: Sequence[tuple[range, int]]) -> Sizes:
    """Translate the sizes that a log had reached into sizes of the cut log."""
    moved: Sizes = []
    for time_ns, size in sizes:
        part, offset = places[bisect_right(places, size, key=lambda place: place[0].start) - 1]
        reached = offset + min(size - part.start, len(part))
        if not moved or reached > moved[-1][1]:
            moved.append((time_ns, reached))
    return moved
