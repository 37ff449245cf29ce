"""Runs a command only while a lease is certain to last: for ``fleet work`` and ``fleet lock``.

The board counts a lease from when it executes a renewal, so it lasts at least as long from when that was sent. If no
renewal succeeds, the command gets SIGTERM shortly before that time, and SIGKILL at it (fleet/watchdog.py).
That assumes that the machines' clocks run at the same rate, and that the watchdog gets to run.
"""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from math import inf
from typing import Any, Self

from fleet import watchdog
from fleet.client import Claim, Fleet
from fleet.errors import PRECONDITION_FAILED, Refused, Unknown
from fleet.watchdog import DETACH_S, KILL_AFTER_S, now

RENEW_S = 2.0
"""The longest time between two renewals, and so until a cancelled task's command is stopped."""
POLL_S = 0.1
EXPIRED, TIMED_OUT = "its lease could not be renewed in time", "it timed out"


class LostError(Exception):
    """The command may not start or go on. The message says why."""


class LeasedCommand:
    """A context manager for a command, none of whose processes outlive it, except daemons after a normal exit.

    The command is also stopped at ``deadline``, a time of ``watchdog.now``.
    """

    def __init__(self, fleet: Fleet, claim: Claim, lease_s: float, deadline: float = inf) -> None:
        self._fleet, self._claim, self._lease_s, self._deadline = fleet, claim, lease_s, deadline
        self._marker = f"SPLITBRAIN_LEASE_{os.urandom(8).hex()}"
        self._renewed = -inf
        """when the last successful renewal was sent"""
        self._process: subprocess.Popen[bytes] | None = None
        self._session = 0
        self._has_exited = False

    def __enter__(self) -> Self:
        self._socket, other = socket.socketpair()
        self._socket.setblocking(False)
        with other:
            words = [sys.executable, "-I", "-S", watchdog.__file__, self._marker]
            # not os.posix_spawn, whose ``setsid`` some builds of Python lack
            self._watchdog = subprocess.Popen(
                words, stdin=other.fileno(), stdout=other.fileno(), start_new_session=True
            )
        return self

    def start(self, command: Sequence[str], environment: Mapping[str, str], **options: Any) -> None:
        """Confirm the claim, which may be old, and start the command. Raises LostError, and what ``Popen`` does."""
        self._renew()
        if now() >= self._stop_at:
            raise self._overdue()
        environment = {**environment, self._marker: "1"}
        try:
            self._process = subprocess.Popen(command, env=environment, preexec_fn=self._check_in, **options)  # noqa: PLW1509
        except OSError:
            self._tell_watchdog(0)  # the exec failed, and another process may get the id
            raise
        self._session = self._process.pid if options.get("start_new_session") else os.getsid(0)

    def _check_in(self) -> None:
        """Report to the watchdog between fork and exec, because the holder may freeze or die. Must take no lock."""
        signal.signal(signal.SIGTERM, signal.SIG_DFL)  # the holder's handler would swallow it
        self._tell_watchdog(os.getpid())

    def poll(self) -> int | None:
        """Wait briefly, and renew the lease if that is due. Return the exit status, if any. Raises LostError."""
        assert self._process is not None
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(min(POLL_S, self._lease_s / 6))
        status = self._process.returncode
        with suppress(OSError):
            if self._socket.recv(1):  # the watchdog has stopped the command
                raise self._overdue()
        if status is None and now() >= self._stop_at:
            raise self._overdue()
        if status is None and now() >= self._renewed + min(RENEW_S, self._lease_s / 3):
            try:
                self._renew()
            except (Refused, Unknown):
                if now() >= self._stop_at:  # until then the board may come back
                    raise
            self._tell_watchdog(self._process.pid)
        self._has_exited = status is not None
        return status

    def __exit__(self, *_: object) -> None:
        if process := self._process:
            kill_at = self._renewed + self._lease_s
            if not self._has_exited:
                running = {process.pid} if process.returncode is None else set()
                watchdog.end(self._marker, process.pid, kill_at, running)
                process.poll()
            else:
                left = self._await_detaching(process.pid)
                watchdog.end(self._marker, process.pid, kill_at, left, self._session)
            self._watchdog.kill()
        self._socket.close()  # after an interrupted start, this makes the watchdog end the command
        self._watchdog.wait()

    def _await_detaching(self, command: int) -> set[int]:
        """Let what a command left behind exit or become a daemon, and return the rest.

        On a busy machine it may not have run yet.
        """
        busy_at, give_up_at = now(), min(now() + KILL_AFTER_S, self._stop_at - DETACH_S)
        left: set[int] = set()
        while left := watchdog.processes(self._marker, command, left, self._session):
            checked_at = now()
            if any(map(_is_busy, left)):
                busy_at = checked_at
            if checked_at >= min(busy_at + DETACH_S, give_up_at):
                break
            time.sleep(watchdog.POLL_S)
        return left

    @property
    def _stop_at(self) -> float:
        return min(self._deadline, self._renewed + self._lease_s - min(KILL_AFTER_S, self._lease_s / 5))

    def _overdue(self) -> LostError:
        return LostError(TIMED_OUT if now() >= self._deadline else EXPIRED)

    def _renew(self) -> None:
        sent = now()
        try:
            self._fleet.renew(self._claim, lease_s=self._lease_s)
        except Refused as e:
            if e.code != PRECONDITION_FAILED and "denied" not in e.body:  # a revocation ends the lease too
                raise
            raise LostError(e.text) from e
        self._renewed = sent

    def _tell_watchdog(self, pid: int) -> None:
        with suppress(OSError):  # it has stopped the command, as the next poll finds
            self._socket.send(f"{pid} {self._stop_at} {self._renewed + self._lease_s}\n".encode())


def _is_busy(pid: int) -> bool:
    """Return whether a process runs, or waits for a CPU or a disk."""
    with suppress(OSError):
        return watchdog.status(pid)[0] in (b"R", b"D")
    return False
