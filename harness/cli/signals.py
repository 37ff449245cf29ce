"""Makes SIGTERM and SIGHUP act like Ctrl-C, so that a command writes its reports and removes its clusters."""

from __future__ import annotations

import math
import os
import select
import signal
import time
from types import FrameType

REPEAT_S = 2.0
"""`timeout` and a closing terminal send their signal twice. A repeat within this time must not end the cleanup"""


def interrupt_on_termination() -> None:
    """Install the handlers, except for a signal that the caller has chosen to ignore, as ``nohup`` does."""
    latest = -math.inf

    def interrupt(number: int, frame: FrameType | None) -> None:
        nonlocal latest
        if time.monotonic() - latest < REPEAT_S:
            return
        latest = time.monotonic()
        if number != signal.SIGTERM:
            _discard_lost_output()
        # While a cluster runs, this is asyncio's handler, which cancels the run. A background job has none.
        on_ctrl_c = signal.getsignal(signal.SIGINT)
        (on_ctrl_c if callable(on_ctrl_c) else signal.default_int_handler)(signal.SIGINT, frame)

    for name in ("SIGTERM", "SIGHUP"):
        ending = getattr(signal, name, None)  # Windows has no SIGHUP
        if ending is not None and signal.getsignal(ending) == signal.SIG_DFL:
            signal.signal(ending, interrupt)


def _discard_lost_output() -> None:
    """Keep a terminal that has hung up from failing each further message."""
    streams = select.poll()
    for descriptor in (1, 2):
        streams.register(descriptor, select.POLLHUP | select.POLLERR)
    for descriptor, _ in streams.poll(0):
        os.dup2(os.open(os.devnull, os.O_WRONLY), descriptor)
