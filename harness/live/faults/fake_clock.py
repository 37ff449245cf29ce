"""The skewed clocks of a third-party node. The mechanisms are subclasses: vdso_clock.py and guest_clock.py."""

from __future__ import annotations

import time
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path

from nemeses.overlap import SLOWEST_PPM
from nodes.clock import moment

PPM = 1_000_000

Reading = tuple[int, int]
"""the true monotonic clock and the node's wall clock at one moment, in ns"""
Ask = Callable[[], Awaitable[tuple[int, int, int] | None]]
"""Asks a node's wall clock. Returns (monotonic before, monotonic after, wall) in ns; None without an answer."""
SLACK_NS = 50_000_000
"""how much the time that a node reports may differ from its fake clock's"""


class FakeClock(ABC):
    """The skewed clock of one node, kept across restarts.

    ``ask``, if given, queries the node itself, and is accurate only to one round trip. If the node disagrees with
    this clock, it is ignoring the skew, and its own reading is used.
    """

    drifts_monotonic = False
    """whether this mechanism can make the monotonic clock drift too"""
    prefix: Sequence[str] = ()
    """the words before a command that give it this clock"""
    files: Sequence[Path] = ()
    """the files that this clock adds to the node's processes"""

    def __init__(self, ask: Ask | None = None) -> None:
        self._asked = ask
        self._offset_ns = self._rate_ppm = self._monotonic_ppm = 0
        self._since_ns = 0
        self._at_set: Reading | None = None

    def environment(self) -> dict[str, str]:
        """Return the variables that give a process this clock."""
        return {}

    def expect_requests(self, ports: Sequence[int], pipe: int | None = None) -> None:  # noqa: B027
        """Note where a new start of the server gets requests: at these ports, or from the pipe with this inode."""

    async def set(self, offset_ns: int, rate_ppm: int, wall_ppm: int = 0) -> None:
        """Set the wall clock ``offset_ns`` ahead of real time, and make the clocks drift by ``rate_ppm`` from now on.

        The wall clock drifts by a further ``wall_ppm``.
        """
        self._offset_ns = offset_ns
        self._rate_ppm = max(SLOWEST_PPM, rate_ppm + wall_ppm)
        self._monotonic_ppm = rate_ppm
        self._since_ns = time.monotonic_ns()
        self._apply()
        self._at_set = await self.read()

    async def error(self) -> tuple[int, int]:
        """Return the wall clock's offset in ns, and its drift in ppm since it was last set."""
        now = await self.read()
        offset = _ahead(now)
        if self._at_set is None or now[0] <= self._at_set[0]:
            return offset, 0
        return offset, (offset - _ahead(self._at_set)) * PPM // (now[0] - self._at_set[0])

    async def read(self) -> Reading:
        reported = None if self._asked is None else await self._asked()
        exact = self._now()
        if reported is None:
            return exact
        before, after, wall = reported
        least, most = _ahead((after, wall)) - SLACK_NS, _ahead((before, wall)) + SLACK_NS
        return exact if least <= _ahead(exact) <= most else ((before + after) // 2, wall)

    @abstractmethod
    def reads(self) -> int:
        """Return a count that grows while the server reads a skewed wall clock."""

    def monotonic_reads(self) -> int:
        """Return a count that grows while the server reads a drifting monotonic clock."""
        return 0

    def close(self) -> None:  # noqa: B027
        """Remove what the clock has installed."""

    @abstractmethod
    def _apply(self) -> None:
        """Put the present offset and rates into force."""

    @abstractmethod
    def _now(self) -> Reading: ...


def _ahead(reading: Reading) -> int:
    """Return how many ns the wall clock in ``reading`` is ahead of the real one."""
    monotonic, wall = moment()
    return (reading[1] - reading[0]) - (wall - monotonic)
