"""A booted guest, as the host sees it: a process that makes a copy of itself for each run."""

from __future__ import annotations

import mmap
import os
import re
import resource
import site
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import psutil

from harness.errors import one_line
from harness.vm import messages
from harness.vm.messages import Kind
from harness.vm.watchdog import STATUS, GuestError, Watchdog

START_NS = 1_798_761_600 * 10**9
"""the guest's wall clock at its boot: the start of 2027"""
EXIT_S = 5.0
SLOTS = 4096
BOOT_SCRIPT = Path(__file__).with_name("guest") / "boot.py"


class Machine:
    """Boots a guest. It ends with ``close``, or with this process. Raises GuestError and CutOffError."""

    def __init__(self, kernel: Path, memory_mb: int) -> None:
        self.memory_mb = memory_mb
        self._closing = ExitStack()
        try:
            with tempfile.TemporaryDirectory(prefix="splitbrain-guest-") as directory:
                self._start(kernel, Path(directory))
                with self.on_own_cpu():
                    self.receive()
        except BaseException:
            self.close()
            raise
        self._boot_inputs = self._new_inputs()

    def _start(self, kernel: Path, directory: Path) -> None:
        self._console, self._inputs, status = (
            self._closing.enter_context((directory / name).open("a+b", buffering=0))
            for name in ("console", "inputs", "status")
        )
        status.truncate(STATUS.size)
        shared = self._closing.enter_context(mmap.mmap(status.fileno(), STATUS.size))
        self._socket, theirs = socket.socketpair()
        self._closing.enter_context(self._socket)
        for end in (self._socket, theirs):
            end.setblocking(True)  # even if the user has set a default timeout
        try:
            with theirs:
                self._process = subprocess.Popen(
                    ["linux", *_arguments(self.memory_mb)],
                    executable=kernel,
                    cwd=directory,
                    env={"HOME": ".", "TMPDIR": "."},
                    stdin=theirs.fileno(),
                    stdout=self._console,
                    stderr=self._console,
                    start_new_session=True,
                )
        except OSError as e:
            raise GuestError(f"cannot start {kernel}: {e.strerror}; delete it and build it again") from e
        self.watchdog = Watchdog(self._process.pid, shared)
        self._closing.callback(self._end)
        most_files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        with suppress(ProcessLookupError):
            resource.prlimit(self._process.pid, resource.RLIMIT_CORE, (0, 0))  # a panic would dump its memory
            resource.prlimit(self._process.pid, resource.RLIMIT_NOFILE, (most_files, most_files))

    def close(self) -> None:
        self._closing.close()

    @property
    def is_open(self) -> bool:
        return self._process.poll() is None

    def _end(self) -> None:
        """Kill the kernel. The host then kills its copy and the guest's processes, whose parent has died."""
        family = self.watchdog.processes()
        self._process.kill()
        self._process.wait()
        until = time.monotonic() + EXIT_S
        while any(map(_is_alive, family)) and time.monotonic() < until:
            time.sleep(0.01)

    @contextmanager
    def on_own_cpu(self) -> Iterator[None]:
        """Keep what the guest starts meanwhile on one CPU, if possible one without another guest.

        Its processes take turns, and waking one on another CPU takes several times as long.
        """
        cpus = sorted(os.sched_getaffinity(0))
        with socket.socket(socket.AF_UNIX) as claim:
            for slot in range(SLOTS):
                with suppress(OSError):
                    claim.bind(f"\0splitbrain-guest-{cpus[slot % len(cpus)]}-{slot // len(cpus)}")
                    break
            with suppress(OSError):  # the kernel has died, which the next message shows
                os.sched_setaffinity(self._process.pid, {cpus[slot % len(cpus)]})
            yield

    def fileno(self) -> int:
        return self._socket.fileno()

    def send(self, data: bytes) -> None:
        try:
            self._socket.sendall(data)
        except OSError as e:
            raise GuestError(self._cause_of_death()) from e

    def receive(self) -> tuple[Kind, bytes]:
        return messages.decode(self._read)

    def _read(self, size: int) -> bytes:
        data = bytearray()
        while len(data) < size:
            self.watchdog.wait_for_data(self.fileno())
            received = b""
            with suppress(ConnectionError):
                received = self._socket.recv(min(size - len(data), 1 << 20))
            if not received:
                raise GuestError(self._cause_of_death())
            data += received
        return bytes(data)

    def inputs(self) -> set[str]:
        """Return the host's files and directories that the boot and the latest copy have opened."""
        return self._boot_inputs | self._new_inputs()

    def _new_inputs(self) -> set[str]:
        self._inputs.seek(0)
        names = self._inputs.read().split(b"\0")[:-1]
        self._inputs.truncate(0)
        return {"/" + os.fsdecode(name).lstrip("/") for name in names}

    def _cause_of_death(self) -> str:
        self._console.seek(0)
        return cause_of_death(self._console.read().decode(errors="replace"), self.memory_mb)


def cause_of_death(console: str, memory_mb: int) -> str:
    """Say in one line why a guest has died, given its console."""
    if "Out of memory" in console or "deadlocked on memory" in console:
        return f"the guest ran out of its {memory_mb} MB of memory; raise the option `guest_memory_mb`"
    if "SECCOMP userspace requested but not functional" in console:
        return "this host does not allow the seccomp filters that the guest needs; set `env` to `process`"
    before, panic, after = console.partition("Kernel panic - not syncing: ")
    if panic and "kill init" not in after:
        return f"the guest's kernel panicked: {one_line(after.splitlines()[0])}"
    said = re.findall(r"^(?:replay|\w+Error): .*", before, re.MULTILINE) or before.strip().splitlines()
    return f"the guest ended unexpectedly: {one_line(said[-1]) if said else 'it was killed'}"


def _is_alive(process: psutil.Process) -> bool:
    with suppress(psutil.Error):
        return bool(process.status() != psutil.STATUS_ZOMBIE)
    return False


def _arguments(memory_mb: int) -> list[str]:
    """Return the kernel's command line. It gives the guest no network device, and the host's files to read."""
    return [
        *(f"mem={memory_mb}M", "seccomp=on", "uml_dir=.", "umid=guest"),
        *("time-travel=inf-cpu", f"time-travel-start={START_NS}"),
        *("root=none", "rootfstype=hostfs", "rootflags=/", "ro"),
        *("console=tty0", "con=null", "con0=null,fd:1", "loglevel=2", "sysctl.vm.panic_on_oom=1"),
        *(f'init="{sys.executable}"', "--", "-IS", f'"{BOOT_SCRIPT}"', f'"{site.getuserbase()}"'),
    ]
