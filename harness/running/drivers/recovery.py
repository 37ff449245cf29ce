"""Decides from a driver's calls after the last fault whether it has recovered.

A driver must return as many times in a row as it did before the first fault. No such series is required of one that
failed then too, or in a run with a permanent fault. If only some calls keep failing, the anomaly is
``partial-outage``.
"""

from collections.abc import Sequence

from checkers.liveness.outages import OVERDUE_MIN
from harness.running.drivers.stack import Call

RETURNS_MIN = 3


class DriverRecovery:
    """One driver, which must return ``RETURNS_MIN`` times, and ``series`` times in a row.

    After a call has failed, the driver has ``limit_s`` to begin that series.
    """

    def __init__(self, series: int, limit_s: float) -> None:
        self.series = max(series, 1)
        self.limit_s = limit_s
        self.doubtful: list[Call] = []
        """the calls from the first failure on that no complete series has followed"""
        self._returns = 0
        self._in_a_row = 0
        self._overdue = 0

    def note(self, call: Call) -> None:
        self._returns += call.ok
        self._in_a_row = self._in_a_row + 1 if call.ok else 0
        if self._in_a_row >= self.series:
            self.doubtful = []
            self._overdue = 0
        elif self.doubtful or not call.ok:
            self.doubtful.append(call)
            first = self.doubtful[0]
            self._overdue += not call.ok and call.start > (first.end or first.start) + self.limit_s

    @property
    def is_complete(self) -> bool:
        return self._returns >= RETURNS_MIN and self._in_a_row >= self.series

    @property
    def needs_series(self) -> bool:
        return self.series > 1 and not self.is_complete

    @property
    def is_failing(self) -> bool:
        return bool(self.doubtful)

    @property
    def is_overdue(self) -> bool:
        """Whether enough calls have failed after the limit to prove an outage."""
        return self._overdue >= OVERDUE_MIN


def first_lasting_failure(calls: Sequence[Call], series: int) -> Call:
    """Return the first failure among a driver's calls that no ``series`` of successes follows."""
    first = calls[-1]
    in_a_row = 0
    for call in reversed(calls):
        in_a_row = in_a_row + 1 if call.ok else 0
        if in_a_row >= series:
            break
        if not call.ok:
            first = call
    return first
