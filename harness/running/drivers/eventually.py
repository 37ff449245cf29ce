"""Watches one ``eventually`` check, and tells a late pass from a lasting failure (docs/drivers.md).

A failing check is given up once it has failed in the same way for the patience, or after ``PATIENCES_MAX`` times that
in all. With a deadline, both limits count from the deadline, and the patience is at most as long as the deadline.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from typing import NamedTuple

from checkers.runs.assertions import Conclusion
from harness.errors import UserCodeError
from harness.planning.spec import SECOND
from harness.running.drivers.call_errors_and_bugs import Attempt, described
from harness.running.drivers.stack import Call

PATIENCES_MAX = 2.5
"""a failure that keeps changing is watched for this many times the patience"""
SEARCHES = 4
"""how often within the patience the first affected call is looked for"""

Check = Callable[[Sequence[Call]], Awaitable[Attempt]]
"""makes one attempt at a check"""


class CheckTimes(NamedTuple):
    """The times of an ``eventually`` check, in seconds."""

    deadline_s: float | None
    """the user's ``eventually_s``, if there is one"""
    patience_s: float
    """how long a failure that does not change is watched, beyond the deadline if there is one"""
    settling_s: float
    pause_s: float


async def first_affected(check: Check, calls: Sequence[Call]) -> Call | None:
    """Return the earliest call whose success makes the check fail; None if no single call can be blamed.

    A check must accept both outcomes of a call that has not returned. So it passes if all calls from the first
    affected one onwards are presented as such, and a bisection finds that call.
    """
    unknown = [replace(call, ok=False, result=None, error=call.error or TimeoutError()) for call in calls]

    async def with_known(number: int) -> Attempt:
        try:
            return await check([*calls[:number], *unknown[number:]])
        except UserCodeError as e:  # the calls were invented, so this must not end the run
            return Attempt(error=e)

    passing = 0
    if (await with_known(passing)).error is not None:
        passing = 1  # the check may insist on some success
        if not calls or (await with_known(passing)).error is not None:
            return None
    failing = len(calls)
    while failing - passing > 1:
        middle = (passing + failing) // 2
        if (await with_known(middle)).error is None:
            passing = middle
        else:
            failing = middle
    is_confirmed = failing > passing and (await with_known(failing)).failure is not None
    return calls[passing] if is_confirmed else None


class _Wait:
    """One wait for a pass. It is overdue from ``due_s`` on, and goes on for longer while the failure changes."""

    def __init__(self, due_s: float, patience_s: float) -> None:
        self.due_s = due_s
        self.first_failed_s: float | None = None
        self.changed_s = -math.inf
        self.overdue: Attempt | None = None
        """the latest attempt that began after ``due_s``; an error does not replace a failed assertion"""
        self.affected: Call | None = None
        self.search_s = due_s + patience_s / SEARCHES
        """when to look for the first affected call"""
        self._patience_s = patience_s
        self._seen: set[str] = set()

    def failed(self, attempt: Attempt, began_s: float) -> None:
        """Note an attempt that did not pass."""
        if self.first_failed_s is None and attempt.failure is not None:
            self.first_failed_s = began_s
        if began_s >= self.due_s and (attempt.failure or not (self.overdue and self.overdue.failure)):
            self.overdue = attempt
        state = repr(attempt.failure or type(attempt.error))
        if self._seen and state not in self._seen:
            self.changed_s = began_s
        self._seen.add(state)

    def found(self, affected: Call | None, now_s: float) -> None:
        """Note the first affected call. If that is a later one than before, a backlog is shrinking."""
        if affected is not None and self.affected is not None and affected.index > self.affected.index:
            self.changed_s = now_s
        self.affected = affected
        self.search_s = now_s + self._patience_s / SEARCHES

    @property
    def end_s(self) -> float:
        unchanged_s = max(self.due_s, self.changed_s) + self._patience_s
        return min(unchanged_s, self.due_s + PATIENCES_MAX * self._patience_s)


class EventuallyCheck:
    """A check that must pass after the last fault, keep passing, and pass again after new calls.

    ``conclusion`` says what has become of it so far. Once ``is_moot()``, the run has failed for good, and the check
    is not repeated.
    """

    def __init__(
        self,
        name: str,
        check: Check,
        now_s: Callable[[], float],
        limits: CheckTimes,
        is_moot: Callable[[], bool] = lambda: False,
    ) -> None:
        self._is_moot = is_moot
        self.conclusion = Conclusion("eventually", name, "passed")
        self.is_failing = False
        """whether its latest attempt did not pass"""
        self._check = check
        self._now_s = now_s
        self._limits = limits

    @property
    def holds(self) -> bool:
        return self.conclusion.outcome == "passed"

    async def settle(self, calls: Sequence[Call], since_s: float) -> None:
        """Wait for the first pass, and then for the settling time. The run has waited for recovery ``since_s``."""
        await self._await_pass(calls, since_s)
        if self.holds:
            await self._keep_passing(calls)

    async def confirm(self, calls: Sequence[Call], since_s: float) -> None:
        """Wait for a pass with the calls that were made after the check had settled."""
        await self._await_pass(calls, since_s)
        if not self.holds:
            self.conclusion.why = f"passed, but after new calls it {self.conclusion.why}"

    async def _attempt(self, calls: Sequence[Call]) -> Attempt:
        attempt = await self._check(calls)
        self.is_failing = attempt.error is not None
        self.conclusion.passes += not self.is_failing
        return attempt

    async def _await_pass(self, calls: Sequence[Call], since_s: float) -> None:
        deadline_s = self._limits.deadline_s
        start_s = since_s if deadline_s is None else self._now_s()
        wait = _Wait(start_s + (deadline_s or 0.0), self._limits.patience_s)
        while True:
            began_s = self._now_s()
            last = await self._attempt(calls)
            if last.error is None:
                break
            if last.is_final:
                self._conclude(last, "failed")
                return
            if self._is_moot():
                self.conclusion.outcome = "unknown"
                self.conclusion.why = "had not passed yet when the run failed for another reason"
                return
            wait.failed(last, began_s)
            if last.failure is not None and not last.failure.ops and began_s >= wait.search_s:
                wait.found(await first_affected(self._check, calls), self._now_s())
            if began_s >= wait.end_s:
                self._give_up(wait, last, self._timed_out(wait, began_s - start_s, began_s))
                return
            await asyncio.sleep(self._limits.pause_s)
        waited_s = round(began_s - start_s, 1)
        self.conclusion.waited_s = max(self.conclusion.waited_s, waited_s)
        if deadline_s is not None and wait.overdue is not None:
            why = f"was late: it passed after {waited_s:g} s, but the option eventually_s allows {deadline_s:g} s"
            self._give_up(wait, wait.overdue, why)

    def _timed_out(self, wait: _Wait, waited_s: float, now_s: float) -> str:
        is_changing = now_s - wait.changed_s < self._limits.patience_s
        trend = ", though its failure was still changing" if is_changing else ""
        if self._limits.deadline_s is None:
            return f"did not pass within {waited_s:.0f} s{trend} (the option eventually_s sets the deadline)"
        return f"did not pass within {self._limits.deadline_s:g} s (eventually_s), nor within {waited_s:.0f} s{trend}"

    def _give_up(self, wait: _Wait, last: Attempt, why: str) -> None:
        """Conclude a wait that has failed, and record when the damage began."""
        if last.failure is None and wait.overdue is not None and self._limits.deadline_s is not None:
            last = wait.overdue
        if last.failure is not None and wait.first_failed_s is not None:
            self.conclusion.since_ns = int(wait.first_failed_s * SECOND)
            if wait.affected is not None and not last.failure.ops:
                last.failure.ops = [wait.affected.index]
        self._conclude(last, why)

    async def _keep_passing(self, calls: Sequence[Call]) -> None:
        limits = self._limits
        passed_s = self._now_s()
        while True:
            await asyncio.sleep(limits.pause_s)
            elapsed_s = self._now_s() - passed_s
            last = await self._attempt(calls)
            if last.failure is not None:
                self._conclude(last, f"passed, but failed again {self._now_s() - passed_s:.1f} s later")
                return
            if self._is_moot() or (last.error is None and elapsed_s >= limits.settling_s):
                return
            if elapsed_s >= limits.settling_s + (limits.deadline_s or limits.patience_s):
                self._conclude(last, f"passed, but could not be completed again within {elapsed_s:.0f} s")
                return

    def _conclude(self, last: Attempt, why: str) -> None:
        """Only a failed assertion is a failure. After any other error the outcome is unknown."""
        assert last.error is not None
        self.conclusion.failure = last.failure
        if last.failure is None:
            self.conclusion.outcome = "unknown"
            self.conclusion.why = f"{why}; last error: {described(last.error)}"
        else:
            self.conclusion.outcome = "failed"
            self.conclusion.why = why
