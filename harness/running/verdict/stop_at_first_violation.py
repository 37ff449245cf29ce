"""Online checking: checks operations as they are recorded and ends the main phase at the first violation.

A violation stops the workload and the fault schedule; healing, the quiet period and the final reads follow as
usual. Checkers run synchronously in simulation, and in a background thread in real-time runs.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from threading import Event, Thread
from typing import Any

import msgspec

from checkers import registry
from checkers.history import Op
from checkers.online import Online
from checkers.result import Result
from harness.errors import HarnessError, one_line
from harness.running.recording.history_checksums import Sink
from harness.runtime import Mailbox, Runtime
from workloads.generators import Context, Gen

BATCH_S = 0.01
"""The background thread pauses this long between batches. Waking it for each op would slow the clients down."""


class Stop(msgspec.Struct, frozen=True):
    """The op at which a violation was seen (``Op.index``), and the checker that saw it."""

    op: int
    checker: str


def online_checkers(
    names: Sequence[str], options: Mapping[str, Any], clock: Callable[[], float] | None = None
) -> list[Online]:
    """Create the online versions of the named checkers, skipping those that have none or that reject ``options``.

    ``clock`` returns seconds. Real-time runs pass it so that checkers can limit their work
    (checkers/periodic.py).
    """
    online = registry.online if clock is None else partial(registry.online, clock=clock)
    created = []
    for name in names:
        try:
            checker = online(name, options)
        except ValueError:
            continue
        if checker is not None:
            created.append(checker)
    return created


class BackgroundWorker:
    """A background thread that calls ``work`` on each queued op. An exception from ``work`` is re-raised when the
    next op is submitted.
    """

    def __init__(self, work: Callable[[Op], None]) -> None:
        self._work = work
        self._ops: deque[Op] = deque()
        self._error: Exception | None = None
        self._closed = Event()
        self._has_work = Event()
        self._thread = Thread(target=self._run, daemon=True, name="splitbrain-judges")
        self._thread.start()

    def __call__(self, op: Op) -> None:
        if self._error is not None:
            raise self._error
        self._ops.append(op)
        if not self._has_work.is_set():
            self._has_work.set()

    def close(self) -> None:
        """Stop the thread after the current op, discarding any that are still queued."""
        self._closed.set()
        self._has_work.set()
        self._thread.join()

    def _run(self) -> None:
        try:
            while True:
                self._has_work.wait()
                is_closed = self._closed.wait(BATCH_S)
                if is_closed:
                    return
                self._has_work.clear()
                while self._ops and not self._closed.is_set():
                    self._work(self._ops.popleft())
                if self._closed.is_set():
                    return
        except Exception as error:  # noqa: BLE001 (it is raised where the ops come from)
            self._error = error


class OnlineChecks:
    """An op sink that records each op and then feeds it to online checkers. ``stop`` is set at the first
    violation.

    For a combination of workloads, ``sees`` maps a checker's name to a test of whether an op is meant for it.
    """

    def __init__(
        self,
        sink: Sink,
        checkers: Sequence[Online],
        *,
        threaded: bool = False,
        sees: Mapping[str, Callable[[Op], bool]] | None = None,
    ) -> None:
        self._sees = sees or {}
        self._sink = sink
        self._checkers = list(checkers)
        self._waiting: list[Mailbox] = []
        self._first_violation: Stop | None = None
        """The thread that checks sets this. ``record`` copies it to ``stop``, in the thread of the run."""
        self._worker = BackgroundWorker(self._observe) if checkers and threaded else None
        self.stop: Stop | None = None

    def record(self, op: Op) -> Op:
        recorded = self._sink.record(op)
        if self._checkers and self.stop is None:
            if self._worker is None:
                self._observe(recorded)
            else:
                self._worker(recorded)
            self.stop = self._first_violation
            if self.stop is not None:
                # Copy the list: a coroutine that is woken may remove its mailbox from the list at once.
                for mailbox in list(self._waiting):
                    mailbox.put(None)
        return recorded

    def close(self) -> None:
        """Stop the background checker thread, if there is one."""
        if self._worker is not None:
            self._worker.close()

    def _observe(self, op: Op) -> None:
        for checker in list(self._checkers):
            if checker.name in self._sees and not self._sees[checker.name](op):
                continue
            try:
                checker.observe(op)
                violated = checker.violated()
            except ValueError:
                # The checker cannot read this history. The final check reports that.
                self._checkers.remove(checker)
            except Exception as error:
                raise HarnessError(
                    f"checker {checker.name}: {type(error).__name__}: {one_line(str(error))}"
                ) from error
            else:
                if violated and self._first_violation is None:
                    self._first_violation = Stop(op.index, checker.name)

    def over(self) -> bool:
        """Return whether a violation has been seen, which ends the main phase."""
        return self.stop is not None

    async def sleep_until(self, runtime: Runtime, time_ns: int) -> None:
        """Wait until ``time_ns``, or until a violation was seen."""
        if self._checkers:
            await self.receive(runtime, runtime.mailbox(), time_ns)
        else:
            await runtime.sleep_until(time_ns)

    async def receive(self, runtime: Runtime, mailbox: Mailbox, deadline_ns: int) -> Any:
        """Wait for the next item; None if the deadline passes or a violation is seen first."""
        if self.over():
            return None
        self._waiting.append(mailbox)
        item = await runtime.receive(mailbox, deadline_ns)
        self._waiting.remove(mailbox)
        return item

    def discrepancy(self, results: Sequence[Result]) -> str:
        """Return an error message if an online checker's violation is not confirmed by the final results, else
        "".
        """
        stop = self.stop
        if stop is None:
            return ""
        if any(result.checker == stop.checker and result.verdict == "invalid" for result in results):
            return ""
        return f"{stop.checker} reported a violation at op {stop.op} during the run, but none in the complete history"


class Until(msgspec.Struct, frozen=True):
    """A generator that yields the operations of ``gen`` until ``over()`` returns true."""

    over: Callable[[], bool]
    gen: Gen

    def op(self, ctx: Context) -> Any:
        if self.over():
            return None
        emission = self.gen.op(ctx)
        if emission is None:
            return None
        op, rest = emission
        return op, Until(self.over, rest)

    def update(self, ctx: Context, op: Op) -> Gen:
        return Until(self.over, self.gen.update(ctx, op))
