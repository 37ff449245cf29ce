"""Calls a user's drivers and checks during a run, and records what became of them (docs/drivers.md).

Each call has a thread of its own, which is abandoned if the function does not return in time.
"""

from __future__ import annotations

import asyncio
import reprlib
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from subprocess import CalledProcessError
from traceback import extract_tb
from typing import Any, Literal, NamedTuple, cast

import msgspec

from checkers.history import NEMESIS, Op
from checkers.runs.assertions import CHECK, Conclusion, Failure
from harness.errors import UserCodeError
from harness.planning.environment import Cluster
from harness.planning.functions import functions_of
from harness.planning.run_options import CHECK_TIMEOUT_S, EVENTUALLY_S, SETTLING_S
from harness.planning.spec import SECOND
from harness.planning.subject import Subject
from harness.planning.timeouts import final_reads_ns
from harness.running.failed_assertion import TEXT_MAX, failure_of, recordable_text
from harness.running.requests import IdleTimeout
from harness.running.self_checks.ledger import Sink
from harness.running.stack import Call, Reachable, Stack, UnknownNameError
from harness.systems.user_client import run_in_thread
from workloads.drivers import NAME, final_calls
from workloads.generators import Gen, delay
from workloads.port import Workload

PAUSE_S = 0.5
"""between two attempts at a check, unless the settling time is very short"""
FINAL_GAP_NS = SECOND // 10
BUGS = (NameError, ImportError, SyntaxError, UnknownNameError)
"""errors that no fault can cause"""
DRIVER_BUGS = (TypeError, AttributeError)
"""Errors that are taken for bugs if a driver's own file raises them. A check may meet them until its data arrive."""


class Attempt(NamedTuple):
    """How a call of a function ended. A failed assertion has both an ``error`` and a ``failure``."""

    result: Any = None
    error: BaseException | None = None
    failure: Failure | None = None


class Functions:
    """The drivers and checks of one run. It is also the client of the workload ``drivers``."""

    def __init__(self, subject: Subject, cluster: Cluster, history: Sink) -> None:
        self._spec, self._places = subject.spec, subject.places
        self._cluster, self._history = cluster, history
        self._drivers = functions_of(self._spec, "drivers")
        self._pause_s = min(PAUSE_S, SETTLING_S.of(self._spec) / 4)
        self._final_ns = final_reads_ns(subject)
        self._calls: dict[int, Call] = {}
        self._failed_drivers: set[str] = set()
        self._watchers: list[Any] = []
        """a mailbox for each ``always`` check, which receives an item when the check has concluded"""
        self._is_over = False

    async def invoke(self, op: Op, node: str | None, call: object) -> Op:
        """Call a driver. Raises UserCodeError if it has a bug."""
        del node, call
        driver, n = self._drivers[op.f], op.value
        begun = self._calls[op.index] = Call(n, op.f, op.time / SECOND, index=op.index)
        result, error, failure = await _attempt(op.f, driver, self._stack(n), n, self._spec.op_timeout)
        if isinstance(error, DRIVER_BUGS) and _is_raised_by_itself(error):
            raise _bug(op.f, error)
        end = self._cluster.now() / SECOND
        self._calls[op.index] = replace(begun, end=end, ok=error is None, result=result, error=error)
        if failure is not None and op.f not in self._failed_drivers:
            self._failed_drivers.add(op.f)
            failure.ops = [op.index]
            self._conclude(Conclusion("driver", op.f, "failed", why=f"failed for n = {n}", failure=failure))
        if error is not None:
            return Op(-1, 0, op.process, "info", op.f, value=n, error=_described(error))
        return Op(-1, 0, op.process, "ok", op.f, value=n if result is None else [n, _recordable(result)])

    def clients(self, subject: Subject) -> tuple[Workload, tuple[str, ...]]:
        """Return the workload to execute, and the nodes to give its clients. Drivers choose their own nodes."""
        if subject.spec.workload != NAME:
            return subject.workload, subject.served
        return msgspec.structs.replace(subject.workload, client=lambda: self), ()

    def final_calls(self) -> Gen:
        """Return the generator that calls each driver again after the last fault."""
        calls = delay(FINAL_GAP_NS, final_calls(list(self._drivers), len(self._calls)))
        return IdleTimeout(
            max(self._final_ns, int(EVENTUALLY_S.of(self._spec) * SECOND)), self._cluster.now(), calls
        )

    def begin(self) -> None:
        """Start the ``always`` checks."""
        for name, check in functions_of(self._spec, "always").items():
            self._watchers.append(self._cluster.mailbox())
            self._cluster.spawn(self._always(name, check, self._watchers[-1]))

    async def finish(self) -> None:
        """Run the ``eventually`` checks side by side, and then each ``always`` check for the last time."""
        waiting = []
        for name, check in functions_of(self._spec, "eventually").items():
            waiting.append(self._cluster.mailbox())
            self._cluster.spawn(self._eventually(name, check, waiting[-1]))
        for concluded in waiting:
            await self._cluster.receive(concluded, None)
        self._is_over = True
        for concluded in self._watchers:
            await self._cluster.receive(concluded, None)

    async def _always(self, name: str, check: Callable[..., Any], concluded: Any) -> None:
        passes = 0
        while True:
            is_last = self._is_over
            last = await self._check(name, check)
            passes += last.error is None
            if last.failure is not None or is_last:
                break
            await asyncio.sleep(self._pause_s)
        self._conclude(
            _conclusion("always", name, passes, last, "failed", "" if passes else "never completed")
        )
        concluded.put(True)

    async def _eventually(self, name: str, check: Callable[..., Any], concluded: Any) -> None:
        limit_s, settling_s, now = EVENTUALLY_S.of(self._spec), SETTLING_S.of(self._spec), self._now_s
        deadline, passes, first_pass = now() + limit_s, 0, 0.0
        while True:
            began = now()
            last = await self._check(name, check)
            if last.error is None and not passes:
                first_pass, deadline = now(), now() + settling_s + limit_s
            passes += last.error is None
            is_settled = last.error is None and began >= first_pass + settling_s
            if is_settled or (passes and last.failure is not None) or (last.error and began >= deadline):
                break
            await asyncio.sleep(self._pause_s)
        failed = f"did not pass within {limit_s:g} s"
        if passes:
            failed = f"passed, but failed again {now() - first_pass:.1f} s later"
        unknown = "" if is_settled else f"could not be completed within {limit_s:g} s"
        self._conclude(_conclusion("eventually", name, passes, last, failed, unknown))
        concluded.put(True)

    async def _check(self, name: str, check: Callable[..., Any]) -> Attempt:
        calls = list(self._calls.values())
        attempt = await _attempt(name, check, self._stack(0), calls, CHECK_TIMEOUT_S.of(self._spec))
        if attempt.result is False:
            return Attempt(error=AssertionError(), failure=Failure("it returned False"))
        return attempt

    def _now_s(self) -> float:
        return self._cluster.now() / SECOND

    def _stack(self, turn: int) -> Stack:
        return Stack(self._places, cast("Reachable", self._cluster), turn)

    def _conclude(self, conclusion: Conclusion) -> None:
        value = msgspec.to_builtins(conclusion)
        self._history.record(Op(-1, self._cluster.now(), NEMESIS, "info", CHECK, value=value))


def _conclusion(
    kind: Literal["always", "eventually"], name: str, passes: int, last: Attempt, failed: str, unknown: str
) -> Conclusion:
    """Conclude from a check's ``last`` attempt. ``failed`` and ``unknown`` are the reasons for these outcomes."""
    if last.failure is not None:
        return Conclusion(kind, name, "failed", passes, failed, last.failure)
    if unknown and last.error is not None:
        return Conclusion(kind, name, "unknown", passes, f"{unknown}; last error: {_described(last.error)}")
    return Conclusion(kind, name, "passed", passes)


async def _attempt(
    name: str, function: Callable[..., Any], stack: Stack, given: Any, limit_s: float
) -> Attempt:
    """Call a function in a thread, and wait up to ``limit_s`` for it. Raises UserCodeError if it has a bug."""

    def call() -> Attempt:
        try:
            return Attempt(function(stack, given))
        except BaseException as e:  # noqa: BLE001  pytest's own failures are not Exceptions
            return Attempt(error=e, failure=failure_of(e))

    try:
        attempt = await asyncio.wait_for(run_in_thread(call), limit_s)
    except TimeoutError:
        return Attempt(error=TimeoutError(f"it did not return within {limit_s:g} s"))
    error = attempt.error
    if (
        error is not None
        and attempt.failure is None
        and (isinstance(error, BUGS) or not isinstance(error, Exception))
    ):
        raise _bug(name, error)
    return attempt


def _is_raised_by_itself(error: BaseException) -> bool:
    """Return whether the error arose in the file of the function that was called, rather than in a library."""
    frames = extract_tb(error.__traceback__)[1:]
    return not frames or frames[0].filename == frames[-1].filename


def _bug(name: str, error: BaseException) -> UserCodeError:
    frames = extract_tb(error.__traceback__)[1:]
    own = [frame for frame in frames if frame.filename == frames[0].filename]
    where = f" ({Path(own[-1].filename).name}, line {own[-1].lineno})" if own else ""
    return UserCodeError(f"{name} raised {_described(error)}{where}")


def _described(error: BaseException) -> str:
    said = f" {error.stderr}" if isinstance(error, CalledProcessError) and error.stderr else ""
    return recordable_text(f"{type(error).__name__}: {error}{said}")


def _recordable(result: Any) -> Any:
    """Return a copy of a driver's result for the history; a brief text if it is large or is not plain data."""
    try:
        encoded = msgspec.json.encode(result)
    except (TypeError, ValueError, OverflowError, RecursionError):
        encoded = b""
    return (
        msgspec.json.decode(encoded)
        if 0 < len(encoded) <= TEXT_MAX
        else recordable_text(reprlib.repr(result))
    )
