"""Nodes as processes of this machine: starts and ends them, and speaks to them over stdin and stdout."""

from __future__ import annotations

import asyncio
import ctypes
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO, NamedTuple

import msgspec

import nodes
from harness.live.errors import StartError
from harness.live.faults.faketime import FakeClock
from harness.live.faults.resources import limit_own_memory
from harness.live.members.data_damage import LocalData
from harness.live.members.member import OnExit, OnLine, last_line
from harness.live.processes.orphans import Orphans, adopting
from harness.live.reaper import Reaper, state
from harness.planning.spec import RunSpec
from harness.storage.launch import record_launch
from nodes.channel import Channel

PR_SET_PDEATHSIG = 1
SETTLE_S = 0.001
PACKAGES = str(Path(nodes.__file__).absolute().parent.parent)
PYTHONPATH = os.pathsep.join((PACKAGES, *os.environ.get("PYTHONPATH", "").split(os.pathsep))).rstrip(
    os.pathsep
)
"""The value of the variable PYTHONPATH for nodes. With it they can import the same systems as this process."""
_libc = ctypes.CDLL(None, use_errno=True)


class Build(NamedTuple):
    """What a node runs: the system and settings in ``spec``, imported from ``python_path`` if it is built in."""

    spec: RunSpec
    python_path: str = PYTHONPATH


def die_with_harness() -> None:
    """Ask the kernel to kill this child when the harness dies; a third-party binary might ignore EOF on stdin."""
    _libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)


def exit_descriptor(pid: int) -> int:
    """Return a file descriptor that becomes readable when the child exits. The child is not reaped.

    Some builds of Python lack ``os.pidfd_open``, and some kernels and sandboxes reject it. A thread waits instead.
    """
    with suppress(AttributeError, OSError):
        return os.pidfd_open(pid)
    readable, writable = os.pipe()

    def wait() -> None:
        with suppress(ChildProcessError):
            os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
        os.close(writable)

    threading.Thread(target=wait, daemon=True, name=f"splitbrain-wait-{pid}").start()
    return readable


def find_binary(name: str) -> str:
    """Return the path of a node's binary. Raises StartError if it cannot be run."""
    path = Path(name)
    if os.sep not in name:
        found = shutil.which(name)
        if found is None and not path.exists():
            raise StartError(f"bin: {name}: no such file in the current directory or on the PATH")
        path = Path(found) if found is not None else path
    if not path.exists():
        raise StartError(f"bin: {name}: no such file")
    if path.is_dir():
        raise StartError(f"bin: {name}: is a directory; expected an executable file")
    if not os.access(path, os.X_OK):
        raise StartError(f"bin: {name}: not executable; try chmod +x")
    check_interpreter(str(path.absolute()), "bin")
    return str(path.absolute())


def check_interpreter(program: str, whose: str) -> None:
    """Raise StartError if a script's #! interpreter is missing; exec would misreport the script itself as missing."""
    try:
        with Path(shutil.which(program) or program).open("rb") as file:
            named = re.match(rb"#![ \t]*([^ \t\n\0]+)", file.readline(256))
    except OSError:
        return
    if named and not Path(interpreter := os.fsdecode(named[1])).exists():
        hint = "; the script has Windows line endings" if interpreter.endswith("\r") else ""
        raise StartError(f"{whose}: {program}: its #! line names {interpreter!r}, which does not exist{hint}")


def own_arguments(spec: RunSpec) -> list[str]:
    """Return the ``python -m nodes`` arguments that select the system, bug, configuration and initial members."""
    arguments = [spec.system]
    if spec.bug is not None:
        arguments += ["--bug", spec.bug]
    config = spec.options.get("config", {})
    if config:
        arguments += ["--config", msgspec.json.encode(config).decode()]
    if spec.spares:
        arguments += ["--members", ",".join(spec.member_names())]
    return arguments


class ProcessMember(LocalData):
    """A node as a process in its own session. Subclasses give its command and pipes, and open a channel to it."""

    writes_log = True

    def __init__(self, name: str, folder: Path, reaper: Reaper, on_line: OnLine, on_exit: OnExit) -> None:
        super().__init__(name, folder, on_exit)
        self._reaper = reaper
        self._on_line = on_line
        self._process: subprocess.Popen[bytes] | None = None
        self._channel: Channel | None = None
        self._pidfd = -1
        self._orphans = Orphans()

    def command(self, incarnation: int) -> list[str]:
        raise NotImplementedError

    def environment(self) -> dict[str, str]:
        return {**os.environ, "SPLITBRAIN_DATA": str(self.folder / "data")}

    def start(
        self, command: list[str], environment: dict[str, str], stderr: BinaryIO
    ) -> subprocess.Popen[bytes]:
        """Start the process. Raises OSError."""
        raise NotImplementedError

    async def open(self, process: subprocess.Popen[bytes]) -> None:
        """Open the message channel to the started process. Return early if it has exited."""
        raise NotImplementedError

    async def spawn(self, incarnation: int) -> None:
        await self.discard()
        await self._orphans.wait_until_gone()
        (self.folder / "data").mkdir(parents=True, exist_ok=True)
        command = self.command(incarnation)
        record_launch(self.folder, command)
        with (self.folder / "stderr.log").open("ab") as stderr:
            try:
                process = self.start(command, self.environment(), stderr)
            except OSError as e:
                raise StartError(f"node {self.name}: cannot run {command[0]}: {e.strerror}") from e
        self._reaper.watch(process.pid)
        self._process = process
        self._ended = asyncio.Event()
        self._pidfd = exit_descriptor(process.pid)
        asyncio.get_running_loop().add_reader(self._pidfd, self._exited)
        self.up = True
        await self.open(process)

    @property
    def pid(self) -> int:
        assert self._process is not None
        return self._process.pid

    def write(self, line: bytes) -> None:
        if self._channel is not None:
            self._channel.write(line)

    async def kill(self) -> None:
        if self.up:
            with adopting():
                self._orphans.add_family(self.pid)
                self._signal(signal.SIGKILL)
                await self._ended.wait()
                await self._orphans.reap()

    async def stop(self) -> None:
        if self.up:
            self._signal(signal.SIGTERM)
            await self._kill_after_grace()

    async def pause(self) -> None:
        if self.up:
            self._signal(signal.SIGSTOP)
            while self.up and not self._stopped():  # noqa: ASYNC110  /proc sends no events
                await asyncio.sleep(SETTLE_S)

    async def resume(self) -> None:
        if self.up:
            self._signal(signal.SIGCONT)

    async def paused(self) -> bool:
        return self._stopped()

    def _stopped(self) -> bool:
        return self._process is not None and self.up and state(self._process.pid) == "T"

    def last_words(self) -> str:
        return last_line(self.folder / "stderr.log")

    async def limit_memory(self, headroom_kb: int | None) -> None:
        if self.up:
            limit_own_memory(self.pid, headroom_kb)

    async def discard(self) -> None:
        if self._channel is not None:
            self._channel.close()
            self._channel = None
        if self._process is not None:
            for pipe in (self._process.stdin, self._process.stdout):
                if pipe is not None:
                    pipe.close()
            self._process = None

    def clear(self) -> None:
        """Kill any children of the dead node that left its process group. A hook for subclasses."""

    def _line(self, line: bytes) -> None:
        self._on_line(self.name, line)

    def _signal(self, number: int) -> None:
        assert self._process is not None
        with suppress(ProcessLookupError):  # the process just exited; ``_exited`` will handle that
            os.killpg(self._process.pid, number)

    def _exited(self) -> None:
        """Read the exited process's remaining output, kill its process group, and call ``on_exit``."""
        assert self._process is not None
        pid = self._process.pid
        asyncio.get_running_loop().remove_reader(self._pidfd)
        os.close(self._pidfd)
        if self._channel is not None:
            self._channel.drain()
        # Kill the process group before ``wait`` reaps the leader and frees its pid for reuse.
        self._orphans.add_family(pid)
        self._signal(signal.SIGKILL)
        self._orphans.kill()
        status = self._process.wait()
        self._reaper.forget(pid)
        self.clear()
        self._over(status)


class StdioMember(ProcessMember):
    """A node that speaks over stdin and stdout: one of the project's, or any Maelstrom binary."""

    def __init__(
        self,
        name: str,
        folder: Path,
        build: Build,
        seed: int,
        reaper: Reaper,
        on_line: OnLine,
        on_exit: OnExit,
        *,
        fake_clock: bool = False,
    ) -> None:
        super().__init__(name, folder, reaper, on_line, on_exit)
        self.build = build
        self._seed = seed
        self._own = build.spec.bin is None
        self.fake_clock = FakeClock(folder) if fake_clock else None

    def command(self, incarnation: int) -> list[str]:
        spec = self.build.spec
        if spec.bin is not None:
            return [find_binary(spec.bin), *spec.args]
        return own_command(spec, self.folder, self._seed, incarnation)

    def environment(self) -> dict[str, str]:
        own = {"PYTHONPATH": self.build.python_path} if self._own else {}
        if self.fake_clock is not None:
            own |= self.fake_clock.environment()
        return {**super().environment(), **own}

    def start(
        self, command: list[str], environment: dict[str, str], stderr: BinaryIO
    ) -> subprocess.Popen[bytes]:
        return subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=stderr,
            env=environment,
            bufsize=0,
            start_new_session=True,
            # safe although the harness has threads: between fork and exec the child makes only one system call
            preexec_fn=None if self._own else die_with_harness,  # noqa: PLW1509
        )

    async def open(self, process: subprocess.Popen[bytes]) -> None:
        assert process.stdin is not None
        assert process.stdout is not None
        self._channel = Channel(process.stdout.fileno(), process.stdin.fileno(), self._line, nothing, nothing)


def own_command(spec: RunSpec, folder: Path, seed: int, incarnation: int) -> list[str]:
    """Return a built-in node's command. ``-P`` keeps a ``nodes`` in the working directory from shadowing ours."""
    return [
        *(sys.executable, "-P", "-m", "nodes", *own_arguments(spec)),
        *("--data", str(folder / "data"), "--power"),
        *("--trace", str(folder / f"trace-{incarnation}.jsonl")),
        *("--seed", str((seed + incarnation) % (1 << 63))),
    ]


def nothing() -> None:
    pass
