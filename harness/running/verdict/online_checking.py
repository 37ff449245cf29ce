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
from harness.running.recording.ledger import Sink
from harness.runtime import Mailbox, Runtime
from workloads.generators import Context, Gen

BATCH_S = 0.01
"""The pause between two batches of the background thread. Waking it for each op would slow the clients down."""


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
    found = []
    for name in names:
        try:
            judge = online(name, options)
        except ValueError:
            continue
        if judge is not None:
            found.append(judge)
    return found


class BackgroundWorker:
    """A background thread that calls ``work`` on each queued op. An exception from ``work`` is re-raised when the
    next op is submitted.
    """

    def __init__(self, work: Callable[[Op], None]) -> None:
        self._work = work
        self._ops: deque[Op] = deque()
        self._error: Exception | None = None
        self._over = Event()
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
        self._over.set()
        self._has_work.set()
        self._thread.join()

    def _run(self) -> None:
        try:
            while self._has_work.wait() and not self._over.wait(BATCH_S):
                self._has_work.clear()
                while self._ops and not self._over.is_set():
                    self._work(self._ops.popleft())
                if self._over.is_set():
                    return
        except Exception as e:  # noqa: BLE001 (it is raised where the ops come from)
            self._error = e


class OnlineChecks:
    """An op sink that records each op and then feeds it to online checkers. ``stop`` is set at the first
    violation.
    """

    def __init__(
        self,
        sink: Sink,
        judges: Sequence[Online],
        *,
        threaded: bool = False,
        sees: Mapping[str, Callable[[Op], bool]] | None = None,
    ) -> None:
        self._sees = sees or {}
        self._sink = sink
        self._judges = list(judges)
        self._waiting: list[Mailbox] = []
        self._seen: Stop | None = None
        self._worker = BackgroundWorker(self._observe) if judges and threaded else None
        self.stop: Stop | None = None

    def record(self, op: Op) -> Op:
        recorded = self._sink.record(op)
        if self._judges and self.stop is None:
            (self._worker or self._observe)(recorded)
            self.stop = self._seen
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
        for judge in list(self._judges):
            if judge.name in self._sees and not self._sees[judge.name](op):
                continue
            try:
                judge.observe(op)
                violated = judge.violated()
            except ValueError:
                self._judges.remove(judge)
            except Exception as e:
                raise HarnessError(f"checker {judge.name}: {type(e).__name__}: {one_line(str(e))}") from e
            else:
                if violated and self._seen is None:
                    self._seen = Stop(op.index, judge.name)

    def over(self) -> bool:
        return self.stop is not None

    async def sleep_until(self, runtime: Runtime, time_ns: int) -> None:
        """Wait until ``time_ns``, or until a violation was seen."""
        if self._judges:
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
        if stop is None or any(r.checker == stop.checker and r.verdict == "invalid" for r in results):
            return ""
        return f"{stop.checker} reported a violation at op {stop.op} during the run, but none in the complete history"


class Until(msgspec.Struct, frozen=True):
    """A generator that yields the operations of ``gen`` until ``over()`` returns true."""

    over: Callable[[], bool]
    gen: Gen

    def op(self, ctx: Context) -> Any:
        if self.over():
            return None
        answer = self.gen.op(ctx)
        return None if answer is None else (answer[0], Until(self.over, answer[1]))

    def update(self, ctx: Context, op: Op) -> Gen:
        return Until(self.over, self.gen.update(ctx, op))
