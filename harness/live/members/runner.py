"""Where a node runs: the interface of a process, a container or a host."""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

from harness.errors import UsageError
from harness.live.faults import disk
from harness.live.faults.damager import Damager
from harness.live.faults.fake_clock import FakeClock
from harness.live.members.footprint import Footprint
from harness.live.members.listener import Listener
from harness.live.members.program import Program
from harness.live.node_logs import Sizes
from harness.planning.random_streams import Stream
from nemeses.port import Damage, DiskTrouble, NodeState

T = TypeVar("T")
GRACE_S = 10.0
"""how long a process may take to exit after SIGTERM; the same as Docker's default"""


class Runner(ABC):
    """Starts, signals and ends the program of one node, and reaches its files. It stays valid across restarts.

    ``folder`` is the node's directory in the run. ``up`` is true from some time in ``start`` until the exit, which
    the listener hears of exactly once, possibly before ``start`` returns. ``exit_status`` is that of the last
    process, or the negated signal number. Disk and memory faults raise RemoteError.
    """

    listener: Listener
    """set by the ``Member``"""
    writes_log = False
    """whether the log file grows as the node writes"""
    has_local_data = False
    """whether the data directory is on this machine"""

    def __init__(
        self, name: str, folder: Path, program: Program, fake_clock: FakeClock | None = None
    ) -> None:
        self.name = name
        self.folder = folder
        self.program = program
        self.fake_clock = fake_clock
        self.up = False
        self.exit_status: int | None = None
        self.first_pid: int | None = None
        """the process from which those of the latest start descend, if it runs on this machine"""
        self.is_daemon = False
        """whether the node has outlived the process that launched it. Its own exit status cannot be known then"""
        self.log_sizes: Sizes = []
        self.footprint = Footprint(folder)
        self.damager = Damager(is_local=self.has_local_data)
        self._ended = asyncio.Event()

    def describe_exit(self) -> str:
        return "exited" if self.is_daemon else f"exited with status {self.exit_status}"

    def _report_exit(self, status: int | None) -> None:
        self.exit_status = status
        self.up = False
        self._ended.set()
        self.listener.exited(self.name)

    async def _kill_after_grace(self) -> None:
        """Wait for a process that has got its stop signal, and kill it if it still runs after ``GRACE_S``."""
        try:
            await asyncio.wait_for(self._ended.wait(), GRACE_S)
        except TimeoutError:
            await self.kill()

    # --- the process ----------------------------------------------------------------------------------------

    @abstractmethod
    async def start(self, incarnation: int) -> None:
        """Start the program. ``incarnation`` counts its starts from 1. Raises StartError."""

    @abstractmethod
    async def kill(self) -> None:
        """Send SIGKILL and wait for the process to exit."""

    @abstractmethod
    async def stop(self) -> None:
        """Send the stop signal and wait for the process to exit. It is killed after its grace period."""

    @abstractmethod
    async def pause(self) -> None:
        """Send SIGSTOP and wait until the process is stopped."""

    @abstractmethod
    async def resume(self) -> None:
        """Let a stopped process continue."""

    @abstractmethod
    async def paused(self) -> bool:
        """Return whether the process is stopped, according to the operating system."""

    @abstractmethod
    async def limit_memory(self, headroom_kb: int | None) -> None:
        """Limit a running node's memory to its current usage plus ``headroom_kb``. None removes the limit."""

    @abstractmethod
    async def close(self) -> None:
        """Release the resources of a node that is dead and will not start again."""

    def exec(self, argv: list[str]) -> str:
        """Run a program beside the node, and return its output. Raises CalledProcessError or ConnectionError."""
        raise ConnectionError(f"{self.name}: cannot run {argv[0]} beside this node")

    def local_pids(self) -> list[int]:
        """Return the ids of the node's processes, if they run on this machine. This call blocks."""
        return []

    def started(self) -> None:  # noqa: B027  optional
        """Note that the node has finished its start, and add the files that it runs now to its ``footprint``."""

    async def syncs(self) -> int | None:
        """Return how often the program has synced its data, if its file system counts that."""
        return None

    async def stalled_traffic(self, *, is_paused: bool) -> int:
        """Count the traffic from peers that a pause has held up, if it does not pass through the harness."""
        del is_paused
        return 0

    async def copy_log(self) -> None:  # noqa: B027  optional
        """Bring ``stderr.log`` up to date, if the node does not write that file itself."""

    # --- the data -------------------------------------------------------------------------------------------

    async def flush(self) -> None:  # noqa: B027  optional
        """Make the node's present files survive a power loss."""

    async def set_serving(self, *, is_serving: bool) -> None:  # noqa: B027  optional
        """Tell the program's file system whether the changes that follow come from a node that serves."""

    async def set_disk(self, trouble: DiskTrouble) -> str:
        """Replace the faults of the program's file system. Return the previous ``refuses`` if it caused errors."""
        if trouble != DiskTrouble():
            raise UsageError(f"{self.name}: disk errors change how a node starts; pass `--nemesis disk`")
        return ""

    async def plan_reboot(self) -> bool:
        """If that file system has data only in its cache, have the next start drop them, and return True."""
        return False

    async def observe_disk(self, observed: NodeState) -> None:  # noqa: B027  optional
        """Fill in what that file system has seen."""

    @abstractmethod
    async def lose_power(self, draws: Stream, *, may_tear: bool = True) -> int:
        """Discard unsynced data of the stopped node, as a power loss would. Return the number of bytes lost."""

    @abstractmethod
    async def on_data(self, act: Callable[..., T], *arguments: Any) -> T | None:
        """Call ``act(shell, data directory, *arguments)`` in a thread. Return None if the machine is out of reach."""

    async def damage(self, damage: Damage) -> int:
        """Corrupt or wipe the stopped node's data. Return the number of bytes changed."""
        return await self.on_data(self.damager.damage, damage) or 0

    async def mend(self, *, has_refused: bool = False) -> None:
        """Undo the damage to a node that is down. Changes since then stay, unless it ``has_refused`` to serve."""
        await self.on_data(self.damager.mend, has_refused)

    def discard_volumes(self) -> None:  # noqa: B027  optional
        """Give the next start none of the data that the node keeps outside its data directory."""

    async def keep(self) -> None:
        """Make the damage permanent by deleting the backup."""
        await self.on_data(disk.forget)
