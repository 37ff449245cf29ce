"""Defines ``Remote``, the interface for running scripts on a machine.

Faults use only this interface, so one implementation works in all environments. ``Station`` extends it with what
the harness needs to run nodes on that machine.
"""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple, Protocol

from harness.errors import EarlyEndError, UsageError

SECONDS = 20.0
"""the time limit of a command for which no other limit is given"""


class RemoteError(UsageError):
    """A machine could not be reached, or a command failed on it."""


class UnknownOutcomeError(RemoteError, EarlyEndError):
    """A command timed out or lost its connection, so it may or may not have run."""


class Done(NamedTuple):
    """The result of a command. ``output`` is standard output and error in the order of writing."""

    status: int
    output: bytes

    @property
    def text(self) -> str:
        return self.output.decode(errors="replace")

    @property
    def last_line(self) -> str:
        """The last line of output, for error messages."""
        lines = self.text.strip().splitlines()
        return lines[-1].strip() if lines else "no output"


class Remote(Protocol):
    """A machine that runs scripts. Methods block; any number of threads may use one remote."""

    name: str

    def run(self, script: str, *, timeout_s: float = SECONDS, repeatable: bool = False) -> Done:
        """Run a POSIX shell script. Any exit status is returned.

        A ``repeatable`` script, one that may run twice without harm, runs again over a new connection if the first
        was lost. Raises RemoteError if the script certainly did not run, UnknownOutcomeError if it may have.
        """
        ...


class Channel(Protocol):
    """A paramiko-like channel (TimeoutError, OSError, EOFError, SSHException). Threads may send and read at once."""

    def settimeout(self, timeout: float | None, /) -> None: ...
    def sendall(self, data: bytes, /) -> None: ...
    def recv(self, nbytes: int, /) -> bytes:
        """Block until data are available and return them; return empty bytes at EOF."""
        ...

    def close(self) -> None: ...


class Station(Remote, Protocol):
    """A ``Remote`` that also supports long-running commands, TCP forwarding and downloads."""

    def session(self, command: str) -> Channel:
        """Start a command and return a channel to its stdin and stdout; stderr is discarded. Raises RemoteError."""
        ...

    def dial(self, address: tuple[str, int]) -> Channel:
        """Open a TCP connection from the remote machine to ``address``. Raises RemoteError."""
        ...

    def get(self, source: str, target: Path) -> None:
        """Copy a file from the machine. Raises RemoteError."""

    def close(self) -> None:
        """Close the connection. Never raises."""


def checked(remote: Remote, script: str, *, timeout_s: float = SECONDS, repeatable: bool = False) -> Done:
    """Run a script. Raises RemoteError if its exit status is not 0."""
    done = remote.run(script, timeout_s=timeout_s, repeatable=repeatable)
    if done.status:
        raise RemoteError(
            f"{remote.name}: {_shown(script)} exited with status {done.status}: {done.last_line}"
        )
    return done


def _shown(script: str) -> str:
    line = " ".join(script.split())
    return repr(line if len(line) <= 60 else line[:57] + "...")
