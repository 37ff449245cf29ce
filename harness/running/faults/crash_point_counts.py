"""Counts the crashes at each crash point. Runs share the counts through a file to which they append lines."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import msgspec

from harness.storage.store import slug

POINTS_MAX = 10_000
"""Further points are ignored. Only a program whose file names or log lines contain random words has so many."""
HELD = "hold"
"""``how`` for a turn of holds, after which nothing crashed"""
HEARD = "heard"
"""``how`` for a point that a sweep of holds has seen"""
HOLDS_ONLY = ("lock ", "unlock ", "map ", "unmap ")
"""No node is crashed at the points whose names begin like this."""

Point = tuple[str, str]
"""the role of a node, and the name of the point"""


def tally_file(campaign: Path, system: str) -> Path:
    """Return the file in a campaign's folder that its runs of a system share."""
    return campaign / f"points-{slug(Path(system).name)}.jsonl"


class TallyLine(msgspec.Struct, frozen=True, omit_defaults=True):
    """A line of the file: a point was seen or, if ``how`` is a kind of crash, a node was crashed there."""

    role: str
    point: str
    how: str = ""
    hold_ms: int = 0
    workload: str = ""
    is_earlier: bool = False
    """An earlier hunt has made this try, which only makes the point less urgent."""


class PointTally:
    """The points that this run has seen and tried, and those of the runs that share the file at ``path``.

    ``crashes`` counts only the runs of ``workload``, because another workload may be blind to what a crash did.
    """

    def __init__(self, path: Path | None = None, workload: str = "") -> None:
        self._workload = workload
        self._path = path
        self._offset = 0
        self.seen: set[Point] = set()
        self.tried: set[Point] = set()
        self._heard: set[str] = set()
        """the names of the points that sweeps of holds have seen"""
        self.total = 0
        """the number of crashes"""
        self.lines: dict[TallyLine, None] = {}
        """the different lines, without those of earlier hunts"""
        self._crashes: Counter[tuple[Point, str, int | None]] = Counter()

    def crashes(self, point: Point, how: str, hold_ms: int | None = None) -> int:
        """Return how often nodes were crashed in this way at a point: after the given hold, or after any."""
        return self._crashes[point, how, hold_ms]

    def see(self, point: Point) -> bool:
        """Note a point, and return whether it had been seen before."""
        is_known = point in self.seen
        if not is_known and len(self.seen) < POINTS_MAX:
            self.add_all([TallyLine(*point)])
        return is_known

    def hear(self, point: Point) -> None:
        """Note a point that a sweep of holds has seen."""
        if point[1] not in self._heard and len(self._heard) < POINTS_MAX:
            self.add_all([TallyLine(*point, HEARD)])

    def seen_count(self) -> int:
        """Count the crash points. One that only sweeps of holds have seen counts once, as those know no roles."""
        only_heard = self._heard - {name for _, name in self.seen}
        return len(self.seen) + sum(not name.startswith(HOLDS_ONLY) for name in only_heard)

    def count(self, point: Point, how: str, hold_ms: int) -> None:
        self.add_all([TallyLine(*point, how, hold_ms, self._workload)])

    def refresh(self) -> None:
        """Read what runs have added to the file."""
        if self._path is None:
            return
        with suppress(OSError), self._path.open("rb") as file:
            file.seek(self._offset)
            *lines, _unfinished = file.read().split(b"\n")
            for line in lines:
                self._offset += len(line) + 1
                with suppress(msgspec.MsgspecError):
                    self._apply(msgspec.json.decode(line, type=TallyLine))

    def add_all(self, lines: Sequence[TallyLine]) -> None:
        if self._path is not None and lines:
            with suppress(OSError):  # on another machine the folder does not exist, and the run counts alone
                with self._path.open("ab", buffering=0) as file:
                    file.write(b"".join(msgspec.json.encode(line) + b"\n" for line in lines))
                self.refresh()
                return
        for line in lines:
            self._apply(line)

    def _apply(self, line: TallyLine) -> None:
        point = line.role, line.point
        if line.how and line.workload == self._workload:
            self._crashes.update([(point, line.how, line.hold_ms), (point, line.how, None)])
        if line.is_earlier:
            return
        self.lines[line] = None
        if line.how in (HELD, HEARD):
            self._heard.add(line.point)
        else:
            self.seen.add(point)
        if line.how not in ("", HELD, HEARD):
            self.tried.add(point)
            self.total += 1
