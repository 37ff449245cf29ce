"""``splitbrain fleet lock`` and ``unlock``: the board's locks for shell scripts."""

from __future__ import annotations

import os
import shutil
import signal
import socket
from contextlib import suppress
from typing import Annotated

import typer

from fleet.agent import AGENT_VARIABLE
from fleet.cli.interrupts import repeating_lost_interrupts
from fleet.cli.status import board
from fleet.client import LEASE_S, LOCK_VARIABLE, Claim, Fleet
from fleet.errors import Refused, Unknown
from fleet.leased import LeasedCommand, LostError
from splitbrain_io.console import say
from splitbrain_io.errors import OK, UsageError

Name = Annotated[str, typer.Argument(help="The lock's name, such as a file or branch.", metavar="NAME")]
SIGNALLED = 128
"""what shells add to a signal's number for the exit code"""


def lock(
    name: Name,
    command: Annotated[
        list[str] | None,
        typer.Argument(help="A command to run while holding the lock.", metavar="[-- CMD...]"),
    ] = None,
    wait: Annotated[
        float, typer.Option(help="Seconds to wait for the lock (`inf` for no limit).", min=0, metavar="S")
    ] = 0,
    lease: Annotated[
        float,
        typer.Option(
            help="Seconds until the lock expires. The lock is renewed while CMD runs.",
            min=0.3,
            max=86_400,
            metavar="S",
        ),
    ] = LEASE_S,
) -> int:
    """Run a command under a lock and return its exit code; without a command, print the lock's token."""
    if command and shutil.which(command[0]) is None:
        raise UsageError(f"fleet lock: {command[0]}: no such program")
    holder = os.environ.get(AGENT_VARIABLE) or f"{socket.gethostname()}-{os.getpid()}"
    signal_before = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with repeating_lost_interrupts(), board("lock") as fleet:
            claim = fleet.lock(name, holder=holder, wait_s=wait, lease_s=lease)
            if not command:
                say(str(claim.token))
                return OK
            try:
                return _run(fleet, claim, command, lease)
            finally:
                with suppress(Refused, Unknown):
                    fleet.release(claim)
    finally:
        signal.signal(signal.SIGTERM, signal_before)


def _run(fleet: Fleet, claim: Claim, command: list[str], lease_s: float) -> int:
    """Run a command while renewing the lock, and return its exit code. Raises UsageError if the lock is lost."""
    try:
        with LeasedCommand(fleet, claim, lease_s) as leased:
            leased.start(command, {**os.environ, LOCK_VARIABLE: str(claim.token)})
            while (status := leased.poll()) is None:
                pass
    except LostError as e:
        raise UsageError(f"fleet lock: {command[0]} was stopped: {e}") from e
    return status if status >= 0 else SIGNALLED - status


def unlock(
    name: Name,
    token: Annotated[
        int, typer.Argument(help="The token that `fleet lock` printed.", min=0, metavar="TOKEN")
    ],
) -> int:
    with board("unlock") as fleet:
        fleet.release(Claim(name, token, until=0))
    return OK
