"""Aborts a simulated run that takes too much wall-clock time or memory, so that it cannot stall a campaign.

Resource use depends on the machine, so a run that exceeds a limit gets the verdict "unknown". Message storms are
stopped much earlier, and deterministically, by harness/sim/storm_limit.py.
"""

from __future__ import annotations

import _thread
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType

import psutil

from harness.campaigns.defining.campaign import Limits

LOOK_S = 1.0


class SpentError(BaseException):
    """A run exceeded its time or memory limit. It is a BaseException so that simulated code does not swallow it."""


@contextmanager
def within(limits: Limits) -> Iterator[None]:
    """Raise SpentError inside the block when a limit is exceeded. Main thread only: it uses a signal."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    end, had_mb = time.monotonic() + limits.real_s, resident_mb()

    def look() -> None:
        if time.monotonic() >= end:
            raise SpentError(f"the run was aborted after exceeding its time limit of {limits.real_s} s")
        if resident_mb() - had_mb > limits.memory_mb:
            raise SpentError(f"the run was aborted after exceeding its memory limit of {limits.memory_mb} MB")

    with (_alarms if hasattr(signal, "setitimer") else _interrupts)(look):
        yield


@contextmanager
def _alarms(look: Callable[[], None]) -> Iterator[None]:
    """Call ``look`` every second. A timer that was already running, such as pytest-timeout's, still fires."""
    left_s, repeat_s = signal.setitimer(signal.ITIMER_REAL, 0)
    due = time.monotonic() + left_s if left_s else None

    def ring(number: int, frame: FrameType | None) -> None:
        nonlocal due
        if due is not None and time.monotonic() >= due and callable(before):
            due = time.monotonic() + repeat_s if repeat_s else None
            before(number, frame)
        look()

    before = signal.signal(signal.SIGALRM, ring)
    signal.setitimer(signal.ITIMER_REAL, LOOK_S, LOOK_S)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)
        if due is not None:
            signal.setitimer(signal.ITIMER_REAL, max(due - time.monotonic(), 1e-6), repeat_s)


@contextmanager
def _interrupts(look: Callable[[], None]) -> Iterator[None]:
    """Call ``look`` every second on Windows, which has no timer signal. A thread triggers a signal's handler."""
    is_over = False
    before = signal.signal(signal.SIGABRT, lambda *_: None if is_over else look())
    try:
        with repeating(LOOK_S, lambda: _thread.interrupt_main(signal.SIGABRT)):
            try:
                yield
            finally:
                is_over = True  # a signal may still be on its way
    finally:
        signal.signal(signal.SIGABRT, before)


@contextmanager
def repeating(seconds: float, call: Callable[[], None]) -> Iterator[None]:
    """Call ``call`` at this interval in another thread, for the duration of the block."""
    over = threading.Event()

    def repeat() -> None:
        while not over.wait(seconds):
            call()

    thread = threading.Thread(target=repeat, daemon=True, name="splitbrain-beat")
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()


def resident_mb() -> int:
    """Return this process's resident memory in MB."""
    resident: int = psutil.Process().memory_info().rss
    return resident >> 20
