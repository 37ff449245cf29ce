"""A container as a node to kill, pause, limit and restart. On exit its log is copied before the cluster is told."""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from datetime import datetime
from io import BytesIO
from pathlib import Path
from typing import Any

import docker.errors

from harness.live.containers.engine import TROUBLE, one_line
from harness.live.errors import StartError
from harness.live.faults.resources import limit_own_memory
from harness.live.members.data_damage import LocalData
from harness.live.members.member import OnExit
from harness.live.remote.container import is_here
from harness.live.remote.port import RemoteError
from harness.storage.launch import record_launch

NO_LIMIT = 1 << 50
LEAST = 6 << 20
"""the lowest memory limit that the engine accepts, in bytes"""
STEP, ATTEMPTS = 256 << 10, 8
"""A memory limit that the engine refuses is raised by ``STEP`` bytes, at most ``ATTEMPTS`` times."""
FREEZE_ATTEMPTS, FREEZE_AGAIN_S = 5, 0.02
EXIT_S = 60.0
"""how long the engine may take to report the exit of a container that it was asked to end"""
SIGNALLED = 128
"""the exit status of a process that a signal ended is 128 and the signal's number"""
LOCAL_ENGINE = "http+docker://localhost"
"""what the client calls an engine behind a Unix socket"""
STAMP = re.compile(rb"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}Z) ")
PIECE_BYTES = 16384
"""The engine puts a ``STAMP`` before each line of a log, and before each further piece of a long line."""

Watch = Callable[[str, Callable[[int], None]], None]
"""takes a container's id and a function to call in the loop, with the exit status, when that container ends"""


class ContainerMember(LocalData):
    """The base class of cluster members that run in containers. Subclasses implement starting the container."""

    def __init__(self, name: str, folder: Path, watch: Watch, on_exit: OnExit) -> None:
        super().__init__(name, folder, on_exit)
        self.container: Any = None
        self._watch = watch
        self._ending: asyncio.Task[None] | None = None
        self._was_paused = False
        self._limited = False
        self._copying = asyncio.Lock()
        self._logged = ("", 0)
        """the container whose log was last copied to the node's folder, and how many bytes were copied"""
        self.variables: Mapping[str, str] = {}
        """the variables of a Compose project, whose values must not be recorded"""

    async def _begun(self, begin: Callable[[], Awaitable[None]]) -> bool:
        """Start the container by calling ``begin``, and return whether it is still running.

        If the container has already exited, ``on_exit`` has been called. In all other cases a Docker error, OSError
        or RemoteError from ``begin`` is re-raised as StartError.
        """
        self._ended = asyncio.Event()
        self._ending = None
        self._was_paused = False
        try:
            await begin()
        except (*TROUBLE, OSError, RemoteError) as e:
            if self._ending is None:
                self.up = False
                raise StartError(f"node {self.name}: {one_line(e)}") from e
            await self._ended.wait()
            return False
        return True

    def _attend(self) -> None:
        """Mark the member as up and subscribe to its container's exit. Must be called before the container starts."""
        loop = asyncio.get_running_loop()
        self._watch(self.container.id, lambda status: self._died(loop, status))
        self.up = True
        config = self.container.attrs["Config"]
        command = [*(config.get("Entrypoint") or ()), *(config.get("Cmd") or ())]
        image = f"{config['Image']} ({self.container.attrs['Image'].removeprefix('sha256:')[:12]})"
        record_launch(self.folder, command, image, self.variables)

    async def kill(self) -> None:
        if self.up:
            await self._end_by(self.container.kill)

    async def stop(self) -> None:
        """Stop the container with its own signal and grace period."""
        if self.up:
            await self._end_by(self.container.stop, self.container.attrs["Config"].get("StopTimeout") or 0)

    async def _end_by(self, ask: Callable[[], object], grace_s: float = 0.0) -> None:
        """Ask the engine to end the container, and wait for its exit. Raises RemoteError if none is reported."""
        with suppress(*TROUBLE):  # it has exited already, or its grace period outlasts our request
            await asyncio.to_thread(ask)
        try:
            await asyncio.wait_for(self._ended.wait(), grace_s + EXIT_S)
        except TimeoutError:
            raise RemoteError(f"docker: {self.name} was not seen to exit; has the engine stopped?") from None

    async def pause(self) -> None:
        if self.up:
            self._was_paused = True
            await self._retry(self.container.pause)

    async def resume(self) -> None:
        if self.up:
            await self._retry(self.container.unpause)

    async def _retry(self, ask: Callable[[], object]) -> None:
        """Call a Docker pause or unpause function with retries: pausing can fail while the process is in disk I/O."""
        for _ in range(FREEZE_ATTEMPTS):
            try:
                await asyncio.to_thread(ask)
            except TROUBLE:
                if not self.up:
                    return
                await asyncio.sleep(FREEZE_AGAIN_S)
            else:
                return

    async def paused(self) -> bool:
        """Return whether the container is paused. Asks the engine only if the harness has paused it."""
        if not self.up or not self._was_paused or self.container is None:
            return False
        try:
            await asyncio.to_thread(self.container.reload)
        except TROUBLE:  # the container is ending
            return False
        return self.container is not None and bool(self.container.attrs["State"]["Paused"])

    async def limit_memory(self, headroom_kb: int | None) -> None:
        if self.up and self.container is not None:
            self._limited = headroom_kb is not None
            try:
                await asyncio.to_thread(limit_memory, self.container, headroom_kb)
            except TROUBLE as e:
                if self.up:  # ignore the error if the new limit killed the container
                    raise RemoteError(f"{self.name}: {one_line(e)}") from e

    async def _settled(self) -> None:
        """If the container has ended, wait until its log is copied and ``on_exit`` was called."""
        if self._ending is not None:
            await self._ending

    async def discard(self) -> None:
        await self._settled()
        container, self.container = self.container, None
        if container is not None:
            with suppress(*TROUBLE):
                await asyncio.to_thread(container.remove, force=True, v=True)

    def _died(self, loop: asyncio.AbstractEventLoop, status: int) -> None:
        if self._ending is None:
            self._ending = loop.create_task(self._end(status))

    async def _end(self, status: int) -> None:
        await self.copy_log()
        self._over(SIGNALLED - status if status > SIGNALLED else status)

    async def copy_log(self) -> None:
        async with self._copying:
            with suppress(*TROUBLE, OSError):
                await asyncio.to_thread(self._collect)

    def _collect(self) -> None:
        """Append new output from the container's log, which spans all its restarts, to the node's ``stderr.log``."""
        container = self.container
        if container is None:  # the container was removed before its exit was reported
            return
        written = container.logs(timestamps=True)
        known, length = self._logged
        # The clock of another machine cannot be related to the run's.
        is_local = container.client.api.base_url == LOCAL_ENGINE
        epoch_ns = time.time_ns() - time.monotonic_ns()
        with (self.folder / "stderr.log").open("ab") as log:
            for line in BytesIO(written[length:] if known == container.id else written):
                stamp = STAMP.match(line)
                text = line[stamp.end() :] if stamp else line
                log.write(STAMP.sub(b"", text) if len(text) > PIECE_BYTES else text)
                if stamp and is_local:
                    wall_ns = int(datetime.fromisoformat(stamp[1].decode()).timestamp() * 1e9)
                    self.log_sizes.append((wall_ns - epoch_ns, log.tell()))
        self._logged = (container.id, len(written))


def limit_memory(container: Any, headroom_kb: int | None) -> None:
    """Limit a container's memory to its current usage plus ``headroom_kb``, without swap. None removes the limit.

    Current usage excludes the page cache, which the kernel can reclaim. The limit is approximate, because the kernel
    charges about 64 pages per CPU in advance. If the container runs on this machine, the address space of its process
    is limited too. This call blocks, and Docker errors propagate.
    """
    limit = NO_LIMIT
    if headroom_kb is not None:
        memory = container.client.api.stats(container.id, stream=False, one_shot=True)["memory_stats"]
        counted = memory.get("stats", {})
        cached = counted.get("total_cache", counted.get("file", 0))
        limit = max(memory.get("usage", 0) - cached + (headroom_kb << 10), LEAST)
    for attempt in range(ATTEMPTS):
        try:
            container.update(mem_limit=limit, memswap_limit=limit)
            break
        except docker.errors.APIError:
            # Docker rejects a limit below the current usage, which may have grown. Retry with a higher limit.
            if headroom_kb is None or attempt == ATTEMPTS - 1:
                raise
            limit += STEP
    if is_here(container):
        limit_own_memory(int(container.attrs["State"]["Pid"]), headroom_kb)
