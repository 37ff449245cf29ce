"""Measures the time from a heal to the first success, and the part of it in which no client was asking.

Only requests sent after the heal show that the system has not recovered: the fault may have swallowed an earlier one.
All time until the last of them failed counts. After that, time counts only while a request is waiting.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec


class Recovery(msgspec.Struct, frozen=True):
    """Times in ns. ``took`` ends with the first success, or else with the history, and includes ``idle``."""

    took: int
    idle: int
    is_served: bool
    overdue: int
    """the first moment after the limit at which a client was asking"""


class Recovering:
    """A healed fault after which nothing was served yet. ``limit`` is the time allowed, in ns."""

    def __init__(self, heal: int, limit: int) -> None:
        self._heal = heal
        self._deadline = heal + limit
        self._failed = 0
        """the time from the heal to the last failure, without the quiet period"""
        self._quiet = 0
        self._late: int | None = None
        """when the earliest request was sent that failed after the deadline"""

    def skip_quiet(self, begin: int, end: int) -> None:
        """Leave out the pause before the final reads."""
        self._quiet = end - max(begin, self._heal)

    def failed(self, sent: int, ended: int) -> None:
        if sent < self._heal:
            return
        self._failed = self._elapsed(ended)
        if ended > self._deadline:
            self._late = sent if self._late is None else min(self._late, sent)

    def until(self, now: int, waiting: Iterable[int], served: int | None = None) -> Recovery:
        """Measure up to ``now``, given when the ``waiting`` requests were sent, and the one ``served`` just now."""
        asked = min((sent for sent in waiting if sent >= self._heal), default=now)
        if served is not None:
            asked = min(asked, served)
        idle = max(0, self._elapsed(asked) - self._failed)
        late = asked if self._late is None else min(asked, self._late)
        return Recovery(self._elapsed(now), idle, served is not None, max(self._deadline, late))

    def _elapsed(self, time: int) -> int:
        return time - self._heal - self._quiet
