"""The base class for starting, stopping and messaging a node, which each real environment extends."""

from __future__ import annotations

import asyncio
import re
from abc import ABC, abstractmethod
from collections.abc import Callable
from pathlib import Path

from harness.live.faults.faketime import FakeClock
from harness.live.node_logs import Sizes
from harness.planning.random_streams import Stream
from nemeses.port import Damage

OnLine = Callable[[str, bytes], None]
"""gets a node's name and one line of its output"""
OnExit = Callable[[str], None]
"""called with a node's name when its incarnation ended, by itself or by a kill"""
GRACE_S = 10.0
"""how long a process may take to exit after SIGTERM; the same as Docker's default"""


class Member(ABC):
    """A handle to one node that stays valid across restarts.

    ``up`` is true from a successful ``spawn`` until the process exits. ``exit_status`` is that of the last
    process, or the negated signal number. The faults of disk and memory raise RemoteError.
    """

    writes_log = False
    """whether its log file grows as it writes"""

    def __init__(self, name: str, folder: Path, on_exit: OnExit) -> None:
        self.name = name
        self.folder = folder
        self.up = False
        self.exit_status: int | None = None
        self.fake_clock: FakeClock | None = None
        self.log_sizes: Sizes = []
        self._on_exit = on_exit
        self._ended = asyncio.Event()

    def _over(self, status: int | None) -> None:
        """Note that the process has ended, and tell the cluster."""
        self.exit_status, self.up = status, False
        self._ended.set()
        self._on_exit(self.name)

    @abstractmethod
    async def spawn(self, incarnation: int) -> None:
        """Start the node's process. ``incarnation`` counts its starts from 1. Raises StartError."""

    @abstractmethod
    def write(self, line: bytes) -> None:
        """Send a line to the node without blocking. Lines are dropped if the node falls too far behind in reading."""

    @abstractmethod
    async def kill(self) -> None:
        """Send SIGKILL and wait for the process to exit."""

    @abstractmethod
    async def stop(self) -> None:
        """Send the stop signal and wait for the process to exit. It is killed after its grace period."""

    async def _kill_after_grace(self) -> None:
        """Wait for a process that has got its stop signal, and kill it if it still runs after ``GRACE_S``."""
        try:
            await asyncio.wait_for(self._ended.wait(), GRACE_S)
        except TimeoutError:
            await self.kill()

    @abstractmethod
    async def pause(self) -> None:
        """Send SIGSTOP and wait until the process is stopped."""

    @abstractmethod
    async def resume(self) -> None: ...

    @abstractmethod
    async def paused(self) -> bool:
        """Return whether the process is stopped, according to the operating system."""

    @abstractmethod
    def last_words(self) -> str:
        """Return the last line on stderr, for error messages."""

    @abstractmethod
    async def discard(self) -> None:
        """Free the resources of the node, which is dead."""

    @abstractmethod
    async def lose_power(self, draws: Stream) -> int:
        """Discard unsynced data of the stopped node, as a power loss would. Return the number of bytes lost."""

    @abstractmethod
    async def damage(self, damage: Damage) -> int:
        """Corrupt or wipe the stopped node's data. Return the number of bytes changed."""

    @abstractmethod
    async def mend(self) -> None:
        """Undo the damage to a node that is down. Data that have changed since the damage stay as they are."""

    @abstractmethod
    async def keep(self) -> None:
        """Make the damage permanent by deleting the backup."""

    @abstractmethod
    async def limit_memory(self, headroom_kb: int | None) -> None:
        """Limit a running node's memory to its current usage plus ``headroom_kb``. None removes the limit."""


def last_line(path: Path) -> str:
    """Return the last non-blank line of a log, skipping trailing stack traces; "" if there is none."""
    try:
        lines = path.read_bytes()[-4096:].decode(errors="replace").splitlines()
    except OSError:
        return ""
    said = [line for line in lines if line.strip()]
    return next((line for line in reversed(said) if not TRAIL.match(line)), said[-1] if said else "").strip()


def last_error(path: Path, since: int = 0) -> str:
    """Return the last log line after byte offset ``since`` that mentions an error, or else the log's last line.

    Servers often log shutdown messages after the actual cause of their exit.
    """
    try:
        with path.open("rb") as log:
            log.seek(max(since, path.stat().st_size - ERRORS_BYTES))
            lines = log.read().decode(errors="replace").splitlines()
    except OSError:
        return ""
    errors = [line.strip() for line in lines if ERROR.search(line)]
    telling = [line for line in errors if len(ERROR.split(line)[-1].split()) >= TELLING_WORDS]
    return next(reversed(telling or errors), "") or last_line(path)


ERRORS_BYTES = 1 << 16
TELLING_WORDS = 3
ERROR = re.compile(
    r"\b(?:error|fatal|panic|critical|severe|emerg(?:ency)?|exception)\b\W*|\b\w+(?:Error|Exception)\b:\s*",
    re.IGNORECASE,
)
"""what programs write before the description of an error"""
TRAIL = re.compile(
    r"\s|[})\]]|Node\.js v\d|exit status \d|goroutine \d|created by |[\w./*()-]+\(\S*\)$|note: run with "
)
"""what runtimes (Node, Java, Go, Ruby, Rust) print after the reason why they end"""
