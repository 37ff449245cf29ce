"""Simulates power loss for third-party systems with a FUSE file system that tracks which data were synced.

Killing a process loses no written data, because the kernel still flushes them. A FUSE server (mount.py) therefore
tracks the unsynced writes in each node's data folder. After the node is killed, the server unmounts the folder to
drop the kernel's cache, discards those writes, and mounts the folder again.

The server unmounts and exits when the harness exits. If the server itself is killed, the next run or
``splitbrain cluster sweep`` removes the stale mount.
"""

from __future__ import annotations

import asyncio
import math
import os
import re
import shutil
import socket
import subprocess
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import msgspec

from harness.errors import one_line
from harness.live.errors import StartError
from harness.live.faults.disk_errors import FAILED_SYNC, DiskCounts
from harness.live.forking import Forked, ForkServer
from harness.live.leftovers import is_abandoned, owner_name
from harness.storage.walking import paths_below
from nemeses.port import DiskTrouble, NodeState
from splitbrain_loader.names import ROOT

DEVICE = Path("/dev/fuse")
KIND = "fuse.splitbrain"
SOURCE = "splitbrain-"
PATIENCE_S = 30.0
NO_FUSERMOUNT = "fusermount3 is not on the PATH (Debian: fuse3)"
SERVER = ForkServer("harness.live.faults.mount", path=[str(ROOT)])
"""It runs while any folder is mounted. A process that makes many runs keeps it running in between."""


def missing() -> str:
    """Return why FUSE cannot be used on this machine, or "" if it can."""
    if not os.access(DEVICE, os.R_OK | os.W_OK):
        return f"cannot open {DEVICE}"
    return missing_programs()


def missing_programs() -> str:
    """Return which program for FUSE is missing, or "" if none is."""
    return NO_FUSERMOUNT if shutil.which("fusermount3") is None else ""


class Lossy:
    """A data folder mounted through FUSE, to discard unsynced writes. After ``write_back_s`` they become durable.

    ``may_fail`` says whether the run may have disk errors.
    """

    def __init__(
        self, name: str, folder: Path, write_back_s: float = math.inf, *, may_fail: bool = False
    ) -> None:
        self.may_fail = may_fail
        self._trouble = DiskTrouble()
        self._refused_before = 0
        """how many operations had been refused when the present trouble began"""
        self._keeps_cache: bool | None = None
        """whether the node finds the pages of failed syncs when it starts; None before the first such start"""
        self._has_chosen = False
        """whether that has been decided for the latest fault"""
        self._exchanging = asyncio.Lock()
        self._name = name
        self._write_back_s = write_back_s
        self._folder = folder
        self._process: Forked | None = None
        self._streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None
        self._closing = ExitStack()

    async def open(self) -> None:
        """Mount the folder, if it is not mounted. Raises StartError."""
        async with self._exchanging:
            if self._process is None:
                await self._mount()

    async def _mount(self) -> None:
        source = f"{SOURCE}{owner_name()}"
        places = (self._folder.absolute(), self._folder.absolute().parent / "limbo")
        arguments = [*map(str, places), source, str(self._write_back_s), str(os.getpid())]
        server = self._closing.enter_context(SERVER)
        here, there = socket.socketpair()
        there.setblocking(True)  # even if the user has set a default timeout
        self._streams = await asyncio.open_unix_connection(sock=here)
        with there, (self._folder.parent / "mount.log").open("ab") as log:
            streams = {0: there.fileno(), 1: there.fileno(), 2: log.fileno()}
            self._process = server.fork(arguments, streams)
        await self._answer("mounted")

    async def lose(self, seed: int, *, may_tear: bool = True) -> dict[str, Any]:
        """Simulate a power loss after a kill. Return the fields of ``unsynced.Lost``. Raises StartError."""
        answer = await self._ask(f"lose {seed} {may_tear:d}", "lost", "mounted")
        return msgspec.json.decode(answer, type=dict[str, Any])

    async def drop_cache(self) -> dict[str, Any]:
        """Lose what failed syncs have left only in the cache, while the node is down. Otherwise as ``lose``."""
        return msgspec.json.decode(await self._ask("drop", "lost", "mounted"), type=dict[str, Any])

    async def set_trouble(self, trouble: DiskTrouble) -> str:
        """Replace the disk's faults. Return the previous ones' ``refuses`` if an operation had failed, or else ""."""
        await self.open()
        counts = await self._counts(f"trouble {msgspec.json.encode(trouble).decode()}")
        refused = self._trouble.refuses if counts.refused > self._refused_before else ""
        self._trouble = trouble
        if trouble.refuses == FAILED_SYNC:
            self._has_chosen = False
        self._refused_before = counts.refused
        return refused

    async def prepare_start(self, *, was_killed: bool) -> bool:
        """Begin to count the syncs of a new start. Return whether it is a reboot that needs ``drop_cache``.

        After a failed sync, a reboot shows whether a node has ignored the error. A restart that keeps the cache shows
        whether its recovery trusts pages that are not on the disk. So a node that went on until it was killed is
        rebooted, one that exited keeps its cache, and its later faults alternate.
        """
        await self.set_serving(is_serving=False)
        if not (self.may_fail and (await self._counts("restart")).has_stale_cache):
            return False
        if not self._has_chosen:
            self._has_chosen = True
            self._keeps_cache = not (was_killed if self._keeps_cache is None else self._keeps_cache)
        return not self._keeps_cache

    async def set_serving(self, *, is_serving: bool) -> None:
        """Say whether the node serves. Only what it writes or syncs then counts for ``NodeState.has_written``."""
        if self._process is not None:
            await self._counts(f"serving {is_serving:d}")

    async def end_setup(self) -> None:
        """Make the present files durable. The writes so far then no longer count for ``NodeState.has_written``."""
        await asyncio.to_thread(settle, self._folder)
        if self._process is not None:
            await self._counts("settled")

    async def plan_reboot(self) -> bool:
        """If failed syncs have left pages only in the cache, make the next start a reboot, and return True."""
        if not self.may_fail or self._process is None or not (await self._counts("count")).has_stale_cache:
            return False
        self._has_chosen = True
        self._keeps_cache = False
        return True

    async def fill(self, observed: NodeState) -> None:
        """Fill in the disk fields of ``observed``."""
        if self._process is None:
            return
        counts = await self._counts("count")
        observed.has_written = counts.has_written
        if not self.may_fail:
            return
        observed.disk = self._trouble.refuses or ("slow" if self._trouble.delay_us else "")
        observed.refused = counts.refused
        observed.fitted = counts.fitted
        observed.syncs = counts.syncs
        observed.sync_ns = counts.sync_ns

    async def syncs(self) -> int:
        """Return the number of syncs since the last power loss."""
        return (await self._counts("count")).all_syncs

    async def _counts(self, command: str) -> DiskCounts:
        return msgspec.json.decode(await self._ask(command, "counts"), type=DiskCounts)

    async def _ask(self, command: str, *words: str) -> str:
        """Send a command, await the answers that begin with ``words``, and return the rest of the first one."""

        async def exchange() -> str:
            async with self._exchanging:
                assert self._streams is not None
                with suppress(OSError):  # the FUSE process has died, which is reported below
                    self._streams[1].write(f"{command}\n".encode())
                    await self._streams[1].drain()
                answers = [await self._answer(word) for word in words]
                return answers[0]

        return await asyncio.shield(exchange())  # the next command must not get this one's answers

    async def close(self) -> None:
        """Unmount the folder without discarding any data."""
        async with self._exchanging:
            process = self._process
            self._process = None
        if process is None:
            return
        assert self._streams is not None
        with suppress(OSError):  # the FUSE process has died
            self._streams[1].write_eof()
        try:
            await asyncio.to_thread(process.wait, PATIENCE_S)
        except subprocess.TimeoutExpired:
            process.kill()
            await asyncio.to_thread(process.wait)
        finally:
            self._streams[1].close()
            self._closing.close()
        if process.returncode:
            _unmount(self._folder)

    async def _answer(self, word: str) -> str:
        assert self._streams is not None
        try:
            async with asyncio.timeout(PATIENCE_S):
                line = (await self._streams[0].readline()).decode().strip()
        except TimeoutError, ConnectionError:
            line = ""
        said, _, rest = line.partition(" ")
        if said != word:
            log = (self._folder.parent / "mount.log").read_text(errors="replace").split("\n")
            words = next((text.strip() for text in reversed(log) if text.strip()), "no error was logged")
            raise StartError(f"node {self._name}: cannot mount its data directory with FUSE: {words}")
        return rest


def settle(folder: Path) -> None:
    """Fsync the folder's files, so that a power loss affects only later writes.

    The node may be running, so a second pass finds the files that were renamed during the first.
    """
    synced: set[Path] = set()
    for _ in range(2):
        for path in (folder, *paths_below(folder)):
            if path in synced or path.is_symlink() or not (path.is_file() or path.is_dir()):
                continue
            with suppress(FileNotFoundError, NotADirectoryError):
                fd = os.open(path, os.O_RDONLY)
                try:
                    os.fsync(fd)
                finally:
                    os.close(fd)
                synced.add(path)


def sweep(warn: Callable[[str], None] = lambda _: None) -> int:
    """Remove the mounts of dead harness processes and return how many. ``warn`` of each that cannot be removed."""
    removed = 0
    for folder, source in mounts():
        if not is_abandoned(source.removeprefix(SOURCE)):
            continue
        error = _unmount(folder)
        if error and (folder, source) in mounts():  # another process may have removed it first
            warn(f"cannot unmount {folder}: {error}")
            continue
        shutil.rmtree(folder.parent / "limbo", ignore_errors=True)
        removed += 1
    return removed


def mounts() -> list[tuple[Path, str]]:
    """Return Splitbrain's FUSE mounts as (mount point, source). The source identifies the owning harness process."""
    found = []
    for line in Path("/proc/thread-self/mountinfo").read_text().splitlines():
        before, _, after = line.partition(" - ")
        kind, source = after.split()[:2]
        if kind == KIND:
            at = re.sub(r"\\([0-7]{3})", lambda m: chr(int(m[1], 8)), before.split()[4])
            found.append((Path(at), source))
    return found


def _unmount(folder: Path) -> str:
    """Unmount the folder. Return why that failed, or "" on success."""
    try:
        done = subprocess.run(["fusermount3", "-u", "-z", str(folder)], capture_output=True, check=False)
    except FileNotFoundError:
        return NO_FUSERMOUNT
    except OSError as e:
        return f"cannot run fusermount3: {e.strerror}"
    if done.returncode == 0:
        return ""
    return one_line(done.stderr.decode(errors="replace")) or f"fusermount3 exited with code {done.returncode}"
