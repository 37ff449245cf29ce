"""Starts and stops background processes that outlive the command that launched them."""

from __future__ import annotations

import os
import signal
import subprocess
import time
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

import msgspec

DRAIN_S = 5.0
POLL_S = 0.01


class Daemon(msgspec.Struct):
    """A process identified by pid and start time, which guards against pid reuse."""

    pid: int
    started: str
    """when the process began, in clock ticks since boot"""

    @property
    def up(self) -> bool:
        return bool(self.started) and start_time(self.pid) == self.started


def start_time(pid: int) -> str:
    """Return when a process began, in clock ticks since boot; empty if it does not exist or is a zombie."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except OSError:
        return ""
    return "" if fields[0] in ("Z", "X") else fields[19]


def start(
    command: Sequence[str], log: Path, environment: Mapping[str, str], cwd: Path | None = None
) -> Daemon:
    """Start a detached process in a new session, appending its output to ``log``."""
    with open(log, "ab", opener=partial(os.open, mode=0o600)) as output:
        process = subprocess.Popen(
            command,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            env=environment,
            cwd=cwd,
            start_new_session=True,
        )
    return Daemon(process.pid, start_time(process.pid))


def end(daemons: Iterable[Daemon]) -> None:
    """Ask processes to end (SIGTERM), and kill those that are still up after ``DRAIN_S``."""
    left = list(daemons)
    for number in (signal.SIGTERM, signal.SIGKILL):
        for daemon in left:
            if daemon.up:
                with suppress(ProcessLookupError):
                    os.kill(daemon.pid, signal.SIGCONT)
                    os.kill(daemon.pid, number)
        deadline = time.monotonic() + DRAIN_S
        while any(daemon.up for daemon in left) and time.monotonic() < deadline:
            time.sleep(POLL_S)
