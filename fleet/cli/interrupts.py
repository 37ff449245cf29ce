"""Keeps the signal that stops ``fleet work`` or ``fleet lock`` from being lost."""

from __future__ import annotations

import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager

REPEAT_AFTER_S = 0.01


@contextmanager
def repeating_lost_interrupts() -> Iterator[None]:
    """Raise a KeyboardInterrupt again shortly after Python has discarded it. Only for the main thread.

    Python discards what a signal handler raises during a finalizer, or during a hook that follows a fork.
    """
    hook_before = sys.unraisablehook
    handler_before = signal.getsignal(signal.SIGALRM)

    def on_discarded(discarded: sys.UnraisableHookArgs) -> None:
        if discarded.exc_type is KeyboardInterrupt:
            signal.signal(signal.SIGALRM, signal.default_int_handler)
            signal.setitimer(signal.ITIMER_REAL, REPEAT_AFTER_S)
        else:
            hook_before(discarded)

    sys.unraisablehook = on_discarded
    try:
        yield
    finally:
        sys.unraisablehook = hook_before
        if signal.getsignal(signal.SIGALRM) != handler_before:
            signal.setitimer(signal.ITIMER_REAL, 0)
            signal.signal(signal.SIGALRM, handler_before)
