"""The runner of nodes in containers. When a container exits, all of its log is copied before the cluster is told."""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, suppress
from pathlib import Path
from subprocess import CalledProcessError
from typing import Any, NamedTuple

import docker.errors

from harness.live.containers.engine import TROUBLE, one_line
from harness.live.containers.log_copy import LogCopy
from harness.live.errors import StartError
from harness.live.faults.fake_clock import FakeClock
from harness.live.faults.resources import limit_own_memory, with_descendants
from harness.live.members.data_damage import LocalRunner
from harness.live.members.program import Program
from harness.live.remote.container import is_here, is_local
from harness.live.remote.port import Remote, RemoteError
from harness.storage.launch import record_launch
from harness.storage.logs import LOG_FILE
from harness.storage.redaction import is_private_file

NO_LIMIT = 1 << 50
LEAST = 6 << 20
"""the lowest memory limit that the engine accepts, in bytes"""
STEP, ATTEMPTS = 256 << 10, 8
"""A memory limit that the engine refuses is raised by ``STEP`` bytes, at most ``ATTEMPTS`` times."""
FREEZE_ATTEMPTS, FREEZE_AGAIN_S = 5, 0.02
EXIT_S = 60.0
"""how long the engine may take to report the exit of a container that it was asked to end"""
DYING_S = 5.0
"""how long it may take to report the exit of a container that has run out of memory"""
SIGNALLED = 128
"""the exit status of a process that a signal ended is 128 and the signal's number"""
LAST_SIGNAL = 64

Watch = Callable[[str, Callable[[int], None]], None]
"""takes a container's id and a function to call in the loop, with the exit status, when that container ends"""


class MemoryLimit(NamedTuple):
    """A container's limits in bytes: on its memory, and on its memory and swap together."""

    memory: int = NO_LIMIT
    with_swap: int = NO_LIMIT

    @classmethod
    def of(cls, container: Any) -> MemoryLimit:
        config = container.attrs["HostConfig"]
        return cls(config.get("Memory") or NO_LIMIT, config.get("MemorySwap") or NO_LIMIT)


class Slot(ABC):
    """A node's place on the engine, which provides the container for each of its starts."""

    is_reused = False
    """whether the node keeps one container. Otherwise each start gets a new one"""
    is_borrowed = False
    """whether the container belongs to another, who also removes it"""
    variables: Mapping[str, str] = {}
    """the variables of a Compose project, whose values must not be recorded"""

    @abstractmethod
    def provide(self, incarnation: int) -> Any:
        """Return a container for a runner that has none, without starting it. This call blocks."""

    def is_current(self, container: Any) -> bool:
        """Return whether a reused container is still the node's, and has not been replaced by its owner."""
        del container
        return True

    async def starting(self) -> None:  # noqa: B027  optional
        """Act just before a container starts. Raises a Docker error, OSError or RemoteError."""

    def command(self, container: Any) -> list[str]:
        """Return what the container runs, for the record."""
        config = container.attrs["Config"]
        return [*(config.get("Entrypoint") or ()), *(config.get("Cmd") or ())]

    async def started(self, container: Any, incarnation: int) -> None:  # noqa: B027  optional
        """Complete the start of a container. Raises a Docker error, OSError or RemoteError."""

    def exited(self) -> None:  # noqa: B027  optional
        """Act once when a container has exited, before that is reported."""

    def vacated(self) -> None:  # noqa: B027  optional
        """Release what belonged to a container that no longer runs. This may be called more than once."""

    def discard_volumes(self) -> None:  # noqa: B027  optional
        """Implement ``Runner.discard_volumes``."""

    def root_shell(self) -> AbstractContextManager[Remote] | None:
        """Return a shell that may change the node's data, if the harness itself may not."""
        return None

    async def stalled_traffic(self, *, is_paused: bool) -> int:
        """Implement ``Runner.stalled_traffic``."""
        del is_paused
        return 0


class ContainerRunner(LocalRunner):
    """Runs a node in a container of an engine that shares this machine's files."""

    def __init__(
        self,
        name: str,
        folder: Path,
        program: Program,
        slot: Slot,
        watch: Watch,
        fake_clock: FakeClock | None = None,
    ) -> None:
        super().__init__(name, folder, program, fake_clock)
        self.container: Any = None
        self._slot = slot
        self._watch = watch
        self._ending: asyncio.Task[None] | None = None
        self._was_paused = False
        self._limited = False
        self._own_limit = MemoryLimit()
        """what the container was created with, as by a service's ``mem_limit``"""
        self._copying = asyncio.Lock()
        self._log = LogCopy(folder / LOG_FILE, self.log_sizes)

    async def start(self, incarnation: int) -> None:
        await self._vacate()
        if not self._slot.is_reused:
            await self._remove()
        elif not self._slot.is_current(self.container):
            self.container = None
            self._limited = False
        self._ended = asyncio.Event()
        self._ending = None
        self._was_paused = False
        try:
            if self.container is None:
                self.container = await asyncio.to_thread(self._slot.provide, incarnation)
                self._own_limit = MemoryLimit.of(self.container)
            await self._slot.starting()
            self._attend()
            await asyncio.to_thread(self._start_container)
            await self._slot.started(self.container, incarnation)
            await self._follow_log()
        except (*TROUBLE, OSError, RemoteError) as e:
            if self._ending is None:
                self.up = False
                raise StartError(f"node {self.name}: {one_line(e)}") from e
            await self._ended.wait()  # the error only means that the container has already exited

    def local_pids(self) -> list[int]:
        with suppress(*TROUBLE):
            self.container.reload()
            if is_local(self.container):
                return self._processes()
        return []

    def _processes(self) -> list[int]:
        first = int(self.container.attrs["State"]["Pid"])
        return with_descendants(first) if first else []

    def _attend(self) -> None:
        """Mark the node as up and subscribe to its container's exit. Must be called before the container starts."""
        self._watch(self.container.id, self._died)
        self.up = True
        name, image_id = image_of(self.container)
        self.footprint.add_container(self.program.version, name, image_id)
        image = f"{name} ({image_id.removeprefix('sha256:')[:12]})"
        command, attributes = self._slot.command(self.container), self.container.attrs
        environment = dict(entry.partition("=")[::2] for entry in attributes["Config"].get("Env") or ())
        record_launch(
            self.folder, command, image, self._slot.variables, environment, _secret_files(attributes)
        )

    def _start_container(self) -> None:
        if self._limited:  # the limit was based on the previous process's usage
            limit_memory(self.container, None, self._own_limit)
            self._limited = False
        self.container.start()
        self.container.reload()
        self.first_pid = int(self.container.attrs["State"]["Pid"]) if is_local(self.container) else None

    def exec(self, argv: list[str]) -> str:
        if self.container is None:
            raise ConnectionError(f"{self.name} is down")
        try:
            status, streams = self.container.exec_run(argv, demux=True)
        except TROUBLE as e:
            raise ConnectionError(f"{self.name}: {one_line(e)}") from e
        output, errors = ((data or b"").decode(errors="replace") for data in streams)
        if status != 0:
            raise CalledProcessError(status, argv, output, errors)
        return output

    async def stalled_traffic(self, *, is_paused: bool) -> int:
        return await self._slot.stalled_traffic(is_paused=is_paused)

    def _shell(self) -> AbstractContextManager[Remote]:
        return self._slot.root_shell() or super()._shell()

    def discard_volumes(self) -> None:
        self._slot.discard_volumes()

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
        if not self.up or self.container is None:
            return
        self._limited = True
        try:
            await asyncio.to_thread(self._limit_memory, headroom_kb)
        except TROUBLE as e:
            await self._await_death()
            if self.up:
                raise RemoteError(f"{self.name}: {one_line(e)}") from e
            return
        self._limited = headroom_kb is not None
        if not self.container.attrs["State"]["Running"]:
            await self._await_death()

    async def _await_death(self) -> None:
        """Wait for the report of an exit, because a memory limit may just have killed the container."""
        with suppress(TimeoutError):
            await asyncio.wait_for(self._ended.wait(), DYING_S)

    def _limit_memory(self, headroom_kb: int | None) -> None:
        limit_memory(self.container, headroom_kb, self._own_limit)
        self.container.reload()
        # The engine's limit is coarse. Our own nodes exit if an allocation fails, so they get an exact one too.
        if self.program.is_ours and is_here(self.container):
            limit_own_memory(self._processes(), headroom_kb)

    async def _vacate(self) -> None:
        """If the container has ended, wait until its log is copied and its exit is reported."""
        if self._ending is not None:
            await self._ending
        if self.container is not None:  # its exit may have overtaken ``Slot.started``
            self._slot.vacated()

    async def close(self) -> None:
        await self._vacate()
        async with self._copying:
            await asyncio.to_thread(self._log.stop)
        if not self._slot.is_borrowed:
            await self._remove()

    async def _remove(self) -> None:
        container = self.container
        self.container = None
        self._limited = False
        if container is not None:
            with suppress(*TROUBLE):
                await asyncio.to_thread(container.remove, force=True, v=True)

    def _died(self, status: int) -> None:
        if self._ending is None:
            self._ending = asyncio.get_running_loop().create_task(self._end(status))

    async def _end(self, status: int) -> None:
        self._slot.exited()
        self._slot.vacated()
        await self.copy_log()
        self._report_exit(exit_status(status))

    async def copy_log(self) -> None:
        async with self._copying:
            with suppress(*TROUBLE, OSError):
                await asyncio.to_thread(self._collect)
        await self._follow_log()

    def _collect(self) -> None:
        if (container := self.container) is not None:  # else it was removed before its exit was reported
            self._log.catch_up(container)

    async def _follow_log(self) -> None:
        async with self._copying:
            if self.up and self._ending is None and self.container is not None:
                with suppress(*TROUBLE, OSError):  # the log is then copied when the container exits
                    await asyncio.to_thread(self._log.follow, self.container)


def exit_status(status: int) -> int:
    """Return a container's exit status as that of a process, where a negative number stands for a signal."""
    return SIGNALLED - status if SIGNALLED < status <= SIGNALLED + LAST_SIGNAL else status


def image_of(container: Any) -> tuple[str, str]:
    """Return the name and the id of a container's image."""
    return container.attrs["Config"]["Image"], container.attrs["Image"]


def limit_memory(container: Any, headroom_kb: int | None, own: MemoryLimit) -> None:
    """Limit a container's memory to its current usage plus ``headroom_kb``, without swap. None restores ``own``.

    Current usage excludes the page cache, which the kernel can reclaim. The limit is approximate, because the kernel
    charges about 64 pages per CPU in advance. This call blocks, and Docker errors propagate.
    """
    if headroom_kb is None:
        container.update(mem_limit=own.memory, memswap_limit=own.with_swap)
        return
    # The engine rejects a limit below the usage, which may keep growing. If it always does, the fault has no effect.
    for attempt in range(ATTEMPTS):
        wanted = max(_usage(container) + (headroom_kb << 10), LEAST) + attempt * STEP
        limit = min(wanted, own.memory)
        with suppress(docker.errors.APIError):
            container.update(mem_limit=limit, memswap_limit=limit)
            return


def _usage(container: Any) -> int:
    """Return the bytes of memory that a container uses, without the page cache."""
    memory = container.client.api.stats(container.id, stream=False, one_shot=True)["memory_stats"]
    counted = memory.get("stats", {})
    cached = counted.get("total_cache", counted.get("file", 0))
    return int(memory.get("usage", 0) - cached)


def _secret_files(container: Mapping[str, Any]) -> list[Path]:
    """Return the files of this machine that a container mounts as secrets, or whose names say that they are."""
    mounts = (
        (mount.get("Source", ""), mount.get("Destination", "")) for mount in container.get("Mounts") or ()
    )
    return [
        Path(source)
        for source, target in mounts
        if target.startswith("/run/secrets/") or is_private_file(source)
    ]
