"""Compares throughput before the first fault and after the last heal, for the "progress" checker.

The pace before the first fault tells how many operations the system should have served after the last heal. This
number is the *demand*. There are two estimates of it, and the greater one counts:

- by time: the earlier number of operations per second, times the seconds in which clients waited for answers. Idle
  time is excluded, so a slower workload lowers the demand. Unless clients retry, a request that was sent before the
  heal and never answered is excluded too, because the fault may have lost it.
- by requests: the number of requests after the heal, times the share of requests that were served earlier. For
  example, of 200 requests 180 should succeed if nine in ten did before. This estimate is the greater one if the
  system refuses requests at once, because then clients hardly wait.

A system is slow if it serves less than a tenth of the demand over a period as long as its allowed recovery time. The
checker says nothing if the demand is below ``DEMAND_MIN`` operations, or if fewer than ``KNOWN_MIN`` were served
before.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

import msgspec

from checkers.formatting import plural, seconds
from checkers.history import Op
from checkers.runs.stats import ANSWERS, error_code

SHARE = 10
"""a system is slow if it serves less than 1 / SHARE of the operations that it should have served"""
DEMAND_MIN = 50
KNOWN_MIN = 20
ASKED_MIN = 3
"""after this many operations without an answer a node, a key or the whole system counts as dead: it serves nothing"""
SHOWN_MAX = 5
"""how many operations without an answer an anomaly lists"""
SILENT_NS = 500_000_000
"""an unanswered request is evidence of an outage only if its client waited at least this long"""
UNSERVED = frozenset({0, 1, 11, 13})
"""error codes that indicate an unavailable service, as opposed to a rejected request"""


class _Window(msgspec.Struct):
    """Statistics of the operations that completed in a time window starting at ``since`` (ns)."""

    since: int
    lost_until: int | None = None
    """an unanswered request invoked up to this time may have been lost; None if all waiting counts"""
    served: int = 0
    unserved: int = 0
    waited: int = 0
    """total time that clients waited for responses in this window"""
    patient: bool = False
    """whether some failure indicates an outage: an unavailability error, or a timeout of at least ``SILENT_NS``"""
    asked: int | None = None
    """when the first of the operations that were not served began"""
    last: int = 0
    """when the last operation ended"""
    shown: list[int] = []

    def wait(self, invoke: Op, until: int, *, unanswered: bool) -> int:
        """Return how much of a client's wait for a response counts as demand in this window."""
        if unanswered and self.lost_until is not None and invoke.time <= self.lost_until:
            return 0
        return max(0, until - max(invoke.time, self.since))

    def add(self, invoke: Op, op: Op) -> None:
        """Count a completed operation. A failure counts only if the operation was invoked within the window."""
        # Stricter than ``timed_out``, which also matches "RuntimeError".
        unanswered = isinstance(op.error, str) and bool(re.search(r"\btime(out|d)?\b", op.error))
        self.waited += self.wait(invoke, op.time, unanswered=unanswered)
        self.last = op.time
        if is_served(op):
            self.served += 1
        elif invoke.time >= self.since:
            self.unserved += 1
            silent = op.time - invoke.time >= SILENT_NS
            self.patient = self.patient or silent or not timed_out(op.error)
            self.asked = invoke.time if self.asked is None else self.asked
            if len(self.shown) < SHOWN_MAX:
                self.shown.append(invoke.index)


class Pace:
    """A comparison of throughput before and after faults. ``bound``: the recovery time allowed after a heal, in
    ns. ``retries``: whether clients resend unanswered requests.
    """

    def __init__(self, bound: int, *, retries: bool = False) -> None:
        self._bound = bound
        self._retries = retries
        self._before: _Window | None = None
        self._until: int | None = None
        """when the first fault was applied"""
        self._main: _Window | None = None
        """the window from the recovery deadline after the last heal to the final reads"""
        self._late: _Window | None = None
        """the window from the recovery deadline after the last heal to the end of the run"""
        self._final = False
        self._in_force = 0
        self._clients = 0
        """the largest number of operations that were open at the same time"""

    def applied(self, time: int) -> None:
        """Note that a fault is active from ``time`` on."""
        self._until = time if self._until is None else self._until
        self._in_force += 1
        self._main = self._late = None

    def healed(self, time: int) -> None:
        """Record a heal. If no fault remains active, restart measuring throughput after the allowed recovery time."""
        self._in_force = max(0, self._in_force - 1)
        if not self._in_force:
            self._main = _Window(time + self._bound, lost_until=None if self._retries else time)
            self._late = _Window(time + self._bound)

    def finish(self) -> None:
        """Record the start of the final reads, whose request rate is not comparable with that of the main phase."""
        self._final = True

    def began(self, op: Op, under_way: int) -> None:
        """Add an invocation. ``under_way`` is the number of open operations."""
        if self._before is None:
            self._before = _Window(op.time)
        self._clients = max(self._clients, under_way)

    def ended(self, invoke: Op, op: Op) -> None:
        """Add a completed operation."""
        if self._until is None:
            assert self._before is not None
            self._before.add(invoke, op)
        for stretch in (None if self._final else self._main, self._late):
            if stretch is not None and op.time >= stretch.since:
                stretch.add(invoke, op)

    def stopped(self) -> tuple[list[int], str] | None:
        """Return (op indexes, explanation) if the system served nothing after its recovery deadline, else None."""
        late = self._late
        if (
            late is None
            or late.served
            or late.unserved < ASKED_MIN
            or late.asked is None
            or late.last - late.asked < self._bound // 2
            or not late.patient
        ):
            return None
        return late.shown, (
            f"none of the {plural(late.unserved, 'operation')} invoked after {seconds(late.since)} had "
            f"succeeded by {seconds(late.last)}"
        )

    def slow(self, waiting: Iterable[Op]) -> tuple[list[int], str] | None:
        """Return (op indexes, explanation) if throughput stayed far below its level before the faults, else None.

        ``waiting``: invocations without a completion.
        """
        before, after = self._before, self._main
        if before is None or after is None or self._until is None or before.served < KNOWN_MIN:
            return None
        end = after.last
        waited = after.waited + sum(after.wait(op, end, unanswered=True) for op in waiting)
        by_time = before.served * waited // (max(1, self._until - before.since) * self._clients)
        by_requests = before.served * (after.served + after.unserved) // (before.served + before.unserved)
        demand = max(by_time, by_requests)
        if end - after.since < self._bound or demand < DEMAND_MIN or after.served * SHARE >= demand:
            return None
        return after.shown, (
            f"only {plural(after.served, 'operation')} succeeded between {seconds(after.since)} and "
            f"{seconds(end)}; at the throughput before the first fault, about {demand} would have succeeded"
        )


def is_served(op: Op) -> bool:
    """Return whether the system processed the request: it succeeded, or failed other than by outage or timeout."""
    if op.type == "info":  # a retry got an answer, but an earlier attempt may still take effect
        return error_code(op.error) in ANSWERS
    return op.type == "ok" or (
        op.type == "fail" and error_code(op.error) not in UNSERVED and not timed_out(op.error)
    )


def timed_out(error: object) -> bool:
    """Return whether an error is a client-side timeout, such as ``timeout`` or ``no response in time``."""
    return isinstance(error, str) and "time" in error
