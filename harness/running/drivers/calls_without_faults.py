"""Calls the drivers one at a time, to show that they work: before the first fault, and after the last."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import cycle, islice

from msgspec.structs import replace

from checkers.liveness.outages import OVERDUE_MIN
from checkers.runs.assertions import SLOW_S, Conclusion, Failure
from harness.errors import UserCodeError
from harness.planning.functions import name_of
from harness.planning.plan import Plan
from harness.planning.run_options import EVENTUALLY_S, INIT_TIMEOUT_S
from harness.planning.spec import SECOND
from harness.planning.timeouts import allowance_s, final_reads_ns
from harness.running.clients.client_threads import Interpreter
from harness.running.drivers.call_errors_and_bugs import described, raised
from harness.running.drivers.recovery import DriverRecovery, first_lasting_failure
from harness.running.drivers.stack import Call
from harness.running.drivers.user_functions import Functions
from harness.running.faults.nemesis_driver import AwaitedCalls
from harness.runtime import Runtime
from nemeses import services
from workloads.generators import Gen, map_ops, one

FIRST_CALLS_S = 30.0
"""how long a driver may fail before the first fault, unless the run states ``init_timeout_s``"""
RETRY_S = 0.25
"""the pause after a call that failed"""
GAP_S = 0.1
"""the pause after a successful call, unless the run's rate is higher"""
SERIES = 20
SERIES_S = 5.0
"""Before the first fault, each driver is called ``SERIES`` times, or for this many seconds if it is slow."""


class DriverCalls:
    """The calls of a run's drivers outside its main phase."""

    def __init__(
        self, subject: Plan, runtime: Runtime, functions: Functions, interpreter: Interpreter
    ) -> None:
        self.awaited = ""
        """what the calls are waiting for, for a display of progress"""
        self._subject = subject
        self._runtime = runtime
        self._functions = functions
        self._interpreter = interpreter
        self._names = list(dict.fromkeys(map(name_of, subject.spec.drivers)))
        self._stream = subject.streams.stream("driver-turns")
        self._gap_s = min(GAP_S, 1 / subject.spec.rate)
        self._series: dict[str, int] = {}
        """driver -> how many times in a row it returned before the first fault, if it never failed then"""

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
        if self._must_recover_fully:
            await self._measure_series()
        self.awaited = ""
        return not self._functions.failed_drivers

    @property
    def _must_recover_fully(self) -> bool:
        """Whether the run has faults, all of which heal, and the system promises to recover from them."""
        faults = self._subject.schedule.faults
        has_faults = bool(faults or self._subject.nemesis)
        return has_faults and "progress" in self._subject.checkers and not any(f.permanent for f in faults)

    async def _measure_series(self) -> None:
        """Find out which drivers return every time, and note how often they did."""
        end_s = self._now_s() + SERIES_S * len(self._names)
        self._series = dict.fromkeys(self._names, 0)
        for name in islice(self._turns(), SERIES * len(self._names)):
            if not self._series or self._functions.failed_drivers or self._now_s() >= end_s:
                break
            if not (await self._call(name)).ok:
                self._series.pop(name, None)
            elif name in self._series:
                self._series[name] += 1
            await self._pause(self._gap_s)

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
        """Call the drivers until each has recovered, or until enough calls are overdue to prove an outage.

        Return when the last call returned, or the start if none did.
        """
        subject = self._subject
        limit_s = max(
            allowance_s(subject), final_reads_ns(subject) / SECOND, EVENTUALLY_S.of(subject.spec) or 0
        )
        start_s = returned_s = self._now_s()
        recoveries = {name: DriverRecovery(self._series.pop(name, 1), limit_s) for name in self._names}
        turns = self._turns()
        while not all(recovery.is_complete for recovery in recoveries.values()):
            name = next(turns)
            recovery = recoveries[name]
            if recovery.is_complete and not any(other.needs_series for other in recoveries.values()):
                continue  # Otherwise it is called on, because one driver may need the effects of another.
            call = await self._call(name)
            if call.ok:
                returned_s = self._now_s()
            if not recovery.is_complete:
                was_failing = recovery.is_failing
                recovery.note(call)
                if was_failing and not recovery.is_failing:
                    self._note_recovery(name, returned_s - start_s)
            if not call.ok and services.lost(self._runtime):
                break
            if recovery.is_overdue:
                self._note_partial_outage(name, recovery)
                break
            await self._pause(self._gap_s if call.ok else RETRY_S)
        self.awaited = ""
        return returned_s

    def _turns(self) -> Iterator[str]:
        """Yield the drivers in rounds. Their order varies, or each of two would get only odd or even numbers."""
        while True:
            yield from self._stream.shuffle(self._names)

    def _note_partial_outage(self, driver: str, recovery: DriverRecovery) -> None:
        """Record that only some calls fail. If all do, the checker ``progress`` reports that."""
        failed = [call for call in recovery.doubtful if call.error is not None]
        if len(failed) == len(recovery.doubtful):
            return
        calls = [call for call in self._functions.calls if call.driver == driver]
        first = first_lasting_failure(calls, recovery.series)
        why = (
            f"did not recover: {len(failed)} of its {len(recovery.doubtful)} calls failed within "
            f"{self._now_s() - failed[0].start:.0f} s after the last fault, although it had returned "
            f"{recovery.series} times in a row before the first"
        )
        last = failed[-1]
        assert last.error is not None
        self._functions.conclude(
            Conclusion(
                "driver",
                driver,
                "partial",
                why=why,
                failure=Failure(described(last.error), ops=[first.index, last.index]),
                since_ns=int(first.start * SECOND),
                allowance_ns=int(recovery.limit_s * SECOND),
            )
        )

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
