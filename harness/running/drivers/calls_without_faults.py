"""Calls the drivers one at a time, to show that they work: before the first fault, and after the last."""

from __future__ import annotations

from collections import deque
from itertools import cycle

from msgspec.structs import replace

from checkers.liveness.outages import OVERDUE_MIN
from checkers.runs.assertions import SLOW_S, Conclusion
from harness.errors import UserCodeError
from harness.planning.functions import name_of
from harness.planning.run_options import EVENTUALLY_S, INIT_TIMEOUT_S
from harness.planning.spec import SECOND
from harness.planning.subject import Subject
from harness.planning.timeouts import allowance_s, final_reads_ns
from harness.running.clients.client_threads import Interpreter
from harness.running.drivers.call_errors_and_bugs import raised
from harness.running.drivers.stack import Call
from harness.running.drivers.user_functions import Functions
from harness.running.faults.nemesis_driver import AwaitedCalls
from harness.runtime import Runtime
from workloads.generators import Gen, map_ops, one
from workloads.port import FINAL_REQUESTS

FIRST_CALLS_S = 30.0
"""how long a driver may fail before the first fault, unless the run states ``init_timeout_s``"""
RETRY_S = 0.25
"""the pause after a call that failed"""
GAP_S = 0.1
"""the pause between two successful calls after the last fault"""


class DriverCalls:
    """The calls of a run's drivers outside its main phase."""

    def __init__(
        self, subject: Subject, runtime: Runtime, functions: Functions, interpreter: Interpreter
    ) -> None:
        self.awaited = ""
        """what the calls are waiting for, for a display of progress"""
        self._subject = subject
        self._runtime = runtime
        self._functions = functions
        self._interpreter = interpreter
        self._names = list(dict.fromkeys(map(name_of, subject.spec.drivers)))

    async def first(self) -> bool:
        """Call the drivers in turn until each has returned. Return False if one fails an assertion instead.

        Raises UserCodeError if one keeps raising errors, because the test itself is then broken.
        """
        limit_s = self._subject.spec.options.get(INIT_TIMEOUT_S.name, FIRST_CALLS_S)
        end_s = self._now_s() + limit_s
        unproven = set(self._names)
        turns = cycle(self._names)  # one driver may need the effects of another
        while unproven:
            call = await self._call(next(turns))
            if self._functions.failed_drivers:
                return False
            if call.error is None:
                unproven.discard(call.driver)
            elif call.driver in unproven and self._now_s() >= end_s:
                raise UserCodeError(
                    f"the test is broken: no call of {call.driver} succeeded within {limit_s:g} s "
                    f"(init_timeout_s), before any fault; {raised(call.driver, call.error)}"
                )
            else:
                await self._pause(RETRY_S)
        self.awaited = ""
        return True

    def continued(self, main: Gen) -> Gen:
        """Return the calls of ``main``, numbered from after those that were made so far."""
        made = len(self._functions.calls)
        return map_ops(lambda op: replace(op, value=op.value + made), main)

    def between_faults(self) -> AwaitedCalls | None:
        """Return the calls that an application's faults await: until enough of them would be overdue."""
        subject = self._subject
        if not subject.sut.is_application:
            return None
        limit_s = allowance_s(subject) + OVERDUE_MIN * subject.spec.op_timeout
        return AwaitedCalls(frozenset(self._names), int(limit_s * SECOND))

    async def final(self) -> float:
        """Call each driver until it has returned a few times, or until enough calls are overdue to prove an outage.

        Return when the last call returned, or the start if none did.
        """
        subject = self._subject
        limit_s = max(
            allowance_s(subject), final_reads_ns(subject) / SECOND, EVENTUALLY_S.of(subject.spec) or 0
        )
        start_s = returned_s = self._now_s()
        owed = deque(self._names * FINAL_REQUESTS)
        failing: set[str] = set()
        due_s = None
        overdue = 0
        while owed and overdue < OVERDUE_MIN:
            call = await self._call(owed.popleft())
            if call.ok:
                returned_s = self._now_s()
                due_s = None
                overdue = 0
                if call.driver in failing:
                    failing.remove(call.driver)
                    self._note_recovery(call.driver, returned_s - start_s)
            else:
                owed.append(call.driver)
                failing.add(call.driver)
                due_s = due_s or self._now_s() + limit_s
                overdue += call.start > due_s
            await self._pause(GAP_S if call.ok else RETRY_S)
        self.awaited = ""
        return returned_s

    def _note_recovery(self, driver: str, waited_s: float) -> None:
        if waited_s >= SLOW_S:
            self._functions.conclude(Conclusion("driver", driver, "passed", waited_s=round(waited_s, 1)))

    async def _call(self, driver: str) -> Call:
        self.awaited = f"a call of {driver} to succeed"
        await self._interpreter.run(one(driver, None, len(self._functions.calls)))
        return self._functions.calls[-1]

    async def _pause(self, seconds: float) -> None:
        await self._runtime.sleep_until(self._runtime.now() + int(seconds * SECOND))

    def _now_s(self) -> float:
        return self._runtime.now() / SECOND
