"""Calls a user's setup, drivers and checks during a run, and records what became of them (docs/drivers.md)."""

from __future__ import annotations

import asyncio
import reprlib
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, cast

import msgspec

from checkers.history import NEMESIS, Op
from checkers.runs.assertions import CHECK, Conclusion, Failure
from harness.errors import UserCodeError
from harness.planning.environment import Cluster
from harness.planning.functions import functions_of
from harness.planning.run_options import CHECK_TIMEOUT_S, EVENTUALLY_S, INIT_TIMEOUT_S, SETTLING_S
from harness.planning.spec import SECOND
from harness.planning.subject import Subject
from harness.planning.timeouts import check_patience_s
from harness.running.drivers.call_errors_and_bugs import (
    Attempt,
    attempt,
    described,
    is_raised_by_itself,
    raised,
)
from harness.running.drivers.eventually import CheckTimes, EventuallyCheck
from harness.running.drivers.failed_assertion import TEXT_MAX, recordable_text
from harness.running.drivers.stack import Call, ForChecks, Reachable, Stack
from harness.running.recording.history_checksums import Sink
from nemeses import services
from workloads.drivers import NAME
from workloads.port import Workload

PAUSE_S = 0.5
"""between two attempts at a check, unless the settling time is very short"""
SETUP_S = 180.0
"""how long a ``setup`` function may take, unless the run states ``init_timeout_s``"""
DRIVER_BUGS = (TypeError, AttributeError)
"""Errors that are taken for bugs if a driver's own file raises them. A check may meet them until its data arrive."""

CallDrivers = Callable[[], Awaitable[float]]
"""calls each driver a few times, and returns since when the run has been waiting for recovery, in seconds"""


class Functions:
    """The setup, drivers and checks of one run. It is also the client of the workload ``drivers``."""

    def __init__(self, subject: Subject, cluster: Cluster, history: Sink) -> None:
        self.failed_drivers: set[str] = set()
        """the drivers that have failed an assertion"""
        self._spec = subject.spec
        self._places = subject.places
        self._cluster = cluster
        self._history = history
        self._drivers = functions_of(self._spec, "drivers")
        self._pause_s = min(PAUSE_S, SETTLING_S.of(self._spec) / 4)
        self._calls: dict[int, Call] = {}
        self._watchers: list[Any] = []
        """a mailbox for each ``always`` check, which receives an item when the check has concluded"""
        self._eventually: list[EventuallyCheck] = []
        self._is_over = False
        self._recorded_violation = False

    @property
    def calls(self) -> list[Call]:
        """The calls that have begun, in that order."""
        return list(self._calls.values())

    @property
    def awaited(self) -> str:
        """What the checks are waiting for, for a display of progress; empty if they are not running."""
        waiting = [check for check in self._eventually if check.holds]
        if failing := [check.conclusion.name for check in waiting if check.is_failing]:
            return f"{', '.join(failing)} to pass"
        return "the checks to settle" if waiting else ""

    async def set_up(self) -> None:
        """Call each ``setup`` function once. Raises UserCodeError if one fails."""
        limit_s = self._spec.options.get(INIT_TIMEOUT_S.name, SETUP_S)
        for name, function in functions_of(self._spec, "setup").items():
            ended = await attempt(name, function, self._stack(0), limit_s=limit_s)
            if ended.error is not None:
                raise UserCodeError(f"setup: {raised(name, ended.error)}")

    async def invoke(self, op: Op, node: str | None, call: object) -> Op:
        """Call a driver. Raises UserCodeError if it has a bug."""
        del node, call
        n = op.value
        begun = self._calls[op.index] = Call(n, op.f, op.time / SECOND, index=op.index)
        result, error, failure = await attempt(
            op.f, self._drivers[op.f], self._stack(n), n, limit_s=self._spec.op_timeout
        )
        if isinstance(error, DRIVER_BUGS) and is_raised_by_itself(error):
            raise UserCodeError(raised(op.f, error))
        self._calls[op.index] = replace(
            begun, end=self._now_s(), ok=error is None, result=result, error=error
        )
        is_first_violation = failure is not None and failure.is_final and not self._recorded_violation
        if failure is not None and (op.f not in self.failed_drivers or is_first_violation):
            self.failed_drivers.add(op.f)
            failure.ops = [op.index]
            self.conclude(Conclusion("driver", op.f, "failed", why=f"failed for n = {n}", failure=failure))
        if error is not None:
            return Op(-1, 0, op.process, "info", op.f, value=n, error=described(error))
        return Op(-1, 0, op.process, "ok", op.f, value=n if result is None else [n, _recordable(result)])

    def clients(self, subject: Subject) -> tuple[Workload, tuple[str, ...]]:
        """Return the workload to execute, and the nodes to give its clients. Drivers choose their own nodes."""
        if subject.spec.workload != NAME:
            return subject.workload, subject.served
        return msgspec.structs.replace(subject.workload, client=lambda: self), ()

    def begin(self) -> None:
        """Start the ``always`` checks."""
        for name, check in functions_of(self._spec, "always").items():
            self._watchers.append(self._spawned(self._always(name, check)))

    async def finish(self, call_drivers: CallDrivers | None = None) -> None:
        """Call the drivers, run the ``eventually`` checks, and then each ``always`` check for the last time.

        Once the checks have settled, the drivers are called again and the checks must pass again. A worker that
        clears its backlog and then stops would otherwise pass.
        """
        since_s = self._now_s() if call_drivers is None else await call_drivers()
        spec = self._spec
        limits = CheckTimes(EVENTUALLY_S.of(spec), check_patience_s(spec), SETTLING_S.of(spec), self._pause_s)
        checks = self._eventually = [
            EventuallyCheck(name, partial(self._check, name, check), self._now_s, limits, self._has_failed)
            for name, check in functions_of(spec, "eventually").items()
        ]
        await self._side_by_side(check.settle(self.calls, since_s) for check in checks)
        if checks and call_drivers is not None and all(check.holds for check in checks):
            since_s = await call_drivers()
            await self._side_by_side(check.confirm(self.calls, since_s) for check in checks)
        for check in checks:
            self.conclude(check.conclusion)
        self._is_over = True
        for concluded in self._watchers:
            await self._cluster.receive(concluded, None)

    def conclude(self, conclusion: Conclusion) -> None:
        """Record in the history what became of a function."""
        self._recorded_violation |= conclusion.is_final
        value = msgspec.to_builtins(conclusion)
        self._history.record(Op(-1, self._cluster.now(), NEMESIS, "info", CHECK, value=value))

    def _has_failed(self) -> bool:
        """Return whether some function has raised ``Violation``, or a service stays down."""
        has_violation = any(check.conclusion.is_final for check in self._eventually)
        return self._recorded_violation or has_violation or bool(services.lost(self._cluster))

    def _spawned(self, work: Coroutine[Any, Any, None]) -> Any:
        """Start ``work``, and return a mailbox that receives an item when it has ended."""
        ended = self._cluster.mailbox()

        async def report() -> None:
            await work
            ended.put(True)

        self._cluster.spawn(report())
        return ended

    async def _side_by_side(self, works: Iterable[Coroutine[Any, Any, None]]) -> None:
        for ended in [self._spawned(work) for work in works]:
            await self._cluster.receive(ended, None)

    async def _always(self, name: str, check: Callable[..., Any]) -> None:
        passes = 0
        while True:
            is_last = self._is_over
            last = await self._check(name, check, self.calls)
            passes += last.error is None
            if last.failure is not None or is_last:
                break
            await asyncio.sleep(self._pause_s)
        if last.failure is not None:
            self.conclude(Conclusion("always", name, "failed", passes, "failed", last.failure))
        elif last.error is not None and not passes:
            why = f"never completed; last error: {described(last.error)}"
            self.conclude(Conclusion("always", name, "unknown", passes, why))
        else:
            self.conclude(Conclusion("always", name, "passed", passes))

    async def _check(self, name: str, check: Callable[..., Any], calls: Sequence[Call]) -> Attempt:
        stack = Stack(self._places, ForChecks(cast("Reachable", self._cluster)))
        ended = await attempt(name, check, stack, list(calls), limit_s=CHECK_TIMEOUT_S.of(self._spec))
        if ended.result is False:
            return Attempt(error=AssertionError(), failure=Failure("it returned False"))
        return ended

    def _now_s(self) -> float:
        return self._cluster.now() / SECOND

    def _stack(self, turn: int) -> Stack:
        return Stack(self._places, cast("Reachable", self._cluster), turn)


def _recordable(result: Any) -> Any:
    """Return a copy of a driver's result for the history; a brief text if it is large or is not plain data."""
    try:
        encoded = msgspec.json.encode(result)
    except TypeError, ValueError, OverflowError, RecursionError:
        encoded = b""
    return (
        msgspec.json.decode(encoded)
        if 0 < len(encoded) <= TEXT_MAX
        else recordable_text(reprlib.repr(result))
    )
