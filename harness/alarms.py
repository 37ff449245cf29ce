"""Interrupts the main thread at intervals, so that even code which never returns can be looked at and ended."""

from __future__ import annotations

import _thread
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from types import FrameType

LOOK_S = 0.25

Look = Callable[[FrameType | None], None]
"""It gets the frame that was interrupted, in which any exception that it raises appears."""

_looks: list[Look] = []
_busy = threading.Lock()
"""This is held during a look. A second one would raise its exception in the first, or in a finalizer that it runs."""


@contextmanager
def looking(look: Look) -> Iterator[None]:
    """Call ``look`` every ``LOOK_S`` during the block. This uses a signal, so it does nothing in other threads."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    timer = _alarms if hasattr(signal, "setitimer") else _interrupts
    with nullcontext() if _looks else timer(_look_all):
        try:
            _looks.append(look)
            yield
        finally:
            _looks.remove(look)


def _look_all(frame: FrameType | None) -> None:
    if _busy.locked():
        return
    with _busy:
        for look in reversed(_looks):
            look(frame)


@contextmanager
def _alarms(look: Look) -> Iterator[None]:
    """Call ``look`` every ``LOOK_S``. A timer that was already running, such as pytest-timeout's, still fires."""
    left_s, repeat_s = signal.setitimer(signal.ITIMER_REAL, 0)
    due = time.monotonic() + left_s if left_s else None

    def ring(number: int, frame: FrameType | None) -> None:
        nonlocal due
        if due is not None and time.monotonic() >= due and callable(before):
            due = time.monotonic() + repeat_s if repeat_s else None
            before(number, frame)
        look(frame)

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
def _interrupts(look: Look) -> Iterator[None]:
    """Call ``look`` every ``LOOK_S`` on Windows, which has no timer signal. A thread triggers a signal's handler."""
    is_over = False
    before = signal.signal(signal.SIGABRT, lambda _, frame: None if is_over else look(frame))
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
