"""Estimates the time that a campaign still needs, from the pace of its finished runs."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterable

import msgspec

from harness.executing.entries.journal_entry import Entry
from harness.executing.planned_run import Planned

SHOWN_FROM_S = 10


def left_text(seconds: float) -> str:
    """Format a remaining time, as in ``3 min left``."""
    if seconds < 90:
        return f"{max(0, math.ceil(seconds))} s left"
    hours, minutes = divmod(round(seconds / 60), 60)
    return f"{hours} h {minutes} min left" if hours else f"{minutes} min left"


class _Pace(msgspec.Struct):
    """The planned seconds of runs that are waiting and done, and the real seconds that the latter took."""

    is_simulated: bool
    usual_s: float
    """the planned seconds of the first run"""
    waiting_s: float = 0.0
    done_s: float = 0.0
    spent_s: float = 0.0


class TimeLeft:
    """Each system has its own pace in each environment. An expected failure is assumed to need one seed."""

    def __init__(self, planned: Iterable[Planned] = (), clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._last = clock()
        self._paces: dict[tuple[str, str], _Pace] = {}
        self._waiting: dict[int, tuple[_Pace, float]] = {}
        cells: set[int] = set()
        for run in planned:
            if run.expect == "valid" or run.cell not in cells:
                spec = run.spec
                length_s = spec.time_limit + spec.quiet
                pace = self._paces.setdefault((spec.system, spec.env), _Pace(spec.simulated, length_s))
                pace.waiting_s += length_s
                self._waiting[run.number] = pace, length_s
            cells.add(run.cell)

    def skip(self, entry: Entry) -> None:
        """Leave out a run that finished before the campaign was resumed."""
        if entry.number in self._waiting:
            pace, length_s = self._waiting.pop(entry.number)
            pace.waiting_s -= length_s

    def finished(self, entry: Entry) -> None:
        now = self._clock()
        measured = self._waiting.get(entry.number)
        alike = self._paces.get((entry.system, entry.env))
        if alike and alike.is_simulated and entry.number < 0 and not entry.nemesis:
            measured = alike, alike.usual_s  # a simulated baseline is as long as the first run
        if measured:
            pace, length_s = measured
            pace.done_s += length_s
            pace.spent_s += now - self._last
        self._last = now
        self.skip(entry)

    def _left_s(self, pace: _Pace) -> float:
        """A system without a finished run gets the pace of the others, and a real cluster at first real time."""
        others = [one for one in self._paces.values() if one.is_simulated == pace.is_simulated]
        known = [pace] if pace.done_s else others
        if done_s := sum(one.done_s for one in known):
            return pace.waiting_s * sum(one.spent_s for one in known) / done_s
        return 0.0 if pace.is_simulated else pace.waiting_s

    @property
    def suffix(self) -> str:
        """The estimate as the end of a line of progress; empty if little is left."""
        seconds = sum(map(self._left_s, self._paces.values())) - (self._clock() - self._last)
        return f"; about {left_text(seconds)}" if seconds >= SHOWN_FROM_S else ""
