"""The skewed clocks of a third-party node, and their simplest mechanism: libfaketime, for a machine without ``cc``.

libfaketime reads the wall clock's offset from a file, which is replaced atomically. Drift is simulated by changing
the offset in small steps. The other mechanisms are subclasses: shim_clock.py and guest_clock.py. With each, a helper
process that has the same clock measures the result.

Statically linked programs and Go programs bypass a preloaded library, so clock faults are rejected for them.
"""

from __future__ import annotations

import asyncio
import inspect
import mmap
import os
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Awaitable, Callable, Sequence
from functools import cache
from pathlib import Path

from harness.live.faults import clock_shim
from harness.live.runtime import cancel_all
from nemeses.overlap import SLOWEST_PPM
from nodes.clock import moment

PLACES = ("/usr/lib", "/usr/lib64", "/usr/local/lib", "/opt/homebrew/lib")
VARIABLE = "SPLITBRAIN_LIBFAKETIME"
MISSING = "neither a C compiler (cc) nor libfaketime is installed"
PPM = 1_000_000
HEAD_BYTES = 1 << 16
STEP_S = 0.02
GO, ELF = b"\xff Go buildinf:", b"\x7fELF"
LOADERS = (b"/ld-linux", b"/ld-musl", b"/ld64", b"/lib/ld")
_READ = f"import sys, time\n{inspect.getsource(moment)}\nfor _ in sys.stdin: print(*moment(), flush=True)"

Reading = tuple[int, int]
"""monotonic and wall clock at one moment, in ns"""
Ask = Callable[[], Awaitable[tuple[int, int, int] | None]]
"""Asks a node's wall clock. Returns (monotonic before, monotonic after, wall) in ns; None without an answer."""
SLACK_NS = 50_000_000
"""how much a node's clock may differ from a child process's with the same fake clock, which is read separately"""


def library() -> str | None:
    """Find libfaketime: where ``VARIABLE`` says if that is set, else in the usual places. None if it is not there."""
    if named := os.environ.get(VARIABLE):
        return str(Path(named).absolute()) if Path(named).is_file() else None
    found = [
        path
        for place in PLACES
        for pattern in ("faketime/libfaketime.so.1", "*/faketime/libfaketime.so.1", "libfaketime.so.1")
        for path in sorted(Path(place).glob(pattern))
    ]
    return str(found[0]) if found else None


def preload(library: str | None) -> str:
    """Return the LD_PRELOAD value that loads libfaketime (``library``) followed by libc.

    Preloading libc forces the use of its malloc. jemalloc, used by Debian's Redis, would deadlock at startup: its
    initialisation reads the clock, while libfaketime's initialisation allocates memory.
    """
    return f"{library} libc.so.6" if library else ""


def is_available() -> bool:
    """Return whether this machine has a library that skews clocks."""
    return library() is not None or bool(clock_shim.compiled())


def refusal(binary: str) -> str:
    """Return why a preloaded library cannot control this program's clock, or "" if it can."""
    if not is_available():
        return MISSING
    if not binary:
        return "no programs are listed for clock faults; set `programs = [...]` in the client file or adapter"
    try:
        path = Path(shutil.which(binary) or binary).absolute()
        why, is_python = _inspected(binary, path, path.stat().st_mtime_ns)
    except (OSError, ValueError) as e:  # mmap raises ValueError for an empty file
        return f"{binary}: {getattr(e, 'strerror', '') or e}"
    return _python_refusal() if is_python else why


def is_bypassed_by(binary: str) -> bool:
    """Return whether a program exists, and no version of libfaketime can control its clock."""
    try:
        path = Path(shutil.which(binary) or binary).absolute()
        why, _ = _inspected(binary, path, path.stat().st_mtime_ns)
    except OSError, ValueError:
        return False
    return bool(why)


@cache
def _inspected(binary: str, path: Path, _modified_ns: int) -> tuple[str, bool]:
    """Return why a program cannot load a library, and whether it is Python's. Cached, as the file may be large."""
    with path.open("rb") as file:
        head, whole = file.read(HEAD_BYTES), mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ)
    with whole:
        if head.startswith(ELF) and not any(loader in head for loader in LOADERS):
            return (
                f"{binary} is statically linked, so it cannot load a clock library; use --env vm",
                False,
            )
        # Go's build-info marker can be far into the file (at 21 MB in etcd), so search the whole file.
        if whole.find(GO) >= 0:
            return (
                f"{binary} is written in Go, so it reads the time directly from the kernel; use --env vm",
                False,
            )
    script = head.partition(b"\n")[0] if head.startswith(b"#!") else b""
    return "", "python" in Path(binary).name or b"python" in script


def _python_refusal() -> str:
    """Return an error message if libfaketime would break Python's ``time.sleep`` on this machine, or else ""."""
    if not clock_shim.compiled() and _breaks_sleep(library()):
        return (
            "this version of libfaketime breaks Python's time.sleep; install a C compiler (cc) or a newer "
            "libfaketime"
        )
    return ""


@cache
def _breaks_sleep(path: str | None) -> bool:
    """Return whether this libfaketime makes sleep calls fail, as version 0.9.10 does."""
    variables = {**os.environ, "LD_PRELOAD": preload(path), "FAKETIME": "+0", "DONT_FAKE_MONOTONIC": "1"}
    command = [sys.executable, "-I", "-S", "-c", "import time; time.sleep(0.001)"]
    return subprocess.run(command, env=variables, capture_output=True, check=False).returncode != 0


class FakeClock:
    """The skewed clock of one node, kept across restarts. Its files are stored in ``folder``.

    The clock is measured precisely through a helper process. ``ask``, if given, queries the node itself, and is
    accurate only to one round trip. If the two disagree, the node is ignoring the skew, and its own reading is used.
    """

    drifts_monotonic = False
    """whether this mechanism can make the monotonic clock drift too"""
    library: Path | None = None
    """the library that the node must load"""

    def __init__(self, folder: Path, ask: Ask | None = None) -> None:
        self.folder = folder.absolute()
        self._is_in_container = False
        """A container cannot write to ``folder``, so only the node's answers show that it reads this clock."""
        self._answers: int | None = None
        """how often in a row the node has told the time that this clock shows; None if it has never answered"""
        self._asked = ask
        self._path = self.folder / "faketime"
        self._offset_ns = self._rate_ppm = self._monotonic_ppm = 0
        self._since_ns = 0
        self._drifting: asyncio.Task[None] | None = None
        self._child: subprocess.Popen[bytes] | None = None
        self._at_set: Reading | None = None
        self._lock = threading.Lock()
        self._prepare()

    def _prepare(self) -> None:
        self.folder.mkdir(parents=True, exist_ok=True)
        self._write(0)
        if path := library():
            self.library = Path(path)

    def environment(self, inside: str = "", ports: Sequence[int] = ()) -> dict[str, str]:
        """Return the variables that give a process this clock.

        ``inside`` is the path of ``library`` in the node's container, and ``ports`` are those of its clients.
        """
        del ports
        inherited = None if inside else os.environ.get("LD_PRELOAD")
        return {
            "LD_PRELOAD": " ".join(filter(None, (preload(inside or library()), inherited))),
            "FAKETIME_TIMESTAMP_FILE": str(self._path),
            "FAKETIME_NO_CACHE": "1",
            "FAKETIME_DISABLE_SHM": "1",  # newer versions then create no semaphore
            "DONT_FAKE_MONOTONIC": "1",
            "FAKETIME_FORCE_MONOTONIC_FIX": "0",  # else waiting for a lock may last longer than its time-out
        }

    def _probe_environment(self) -> dict[str, str]:
        """Return the variables of the helper process, whose monotonic clock must stay true."""
        return self.environment()

    @property
    def prefix(self) -> list[str]:
        """The words before a command that let it give up root.

        libfaketime names a semaphore after the process, and a program of another user exits if it cannot open that.
        ``env`` takes the name and hides it, so the programs that replace ``env`` can create none, and do without.
        """
        return ["env", "-u", "FAKETIME_SHARED"] if os.geteuid() == 0 else []

    def expect_requests_on(self, pipe: int) -> None:
        """Note the inode of the pipe from which the server of a new start reads its requests."""

    async def set(self, offset_ns: int, rate_ppm: int, wall_ppm: int = 0) -> None:
        """Set the wall clock ``offset_ns`` ahead of real time, and make the clocks drift by ``rate_ppm`` from now on.

        The wall clock drifts by a further ``wall_ppm``.
        """
        if self._drifting is not None:
            await cancel_all([self._drifting])
            self._drifting = None
        self._offset_ns = offset_ns
        self._rate_ppm = max(SLOWEST_PPM, rate_ppm + wall_ppm)
        self._monotonic_ppm = rate_ppm
        self._since_ns = time.monotonic_ns()
        self._apply()
        self._at_set = await self.read()

    def _apply(self) -> None:
        self._write(self._offset_ns)
        if self._rate_ppm:
            self._drifting = asyncio.get_running_loop().create_task(self._drift())

    async def error(self) -> tuple[int, int]:
        """Measure and return the fake clock's offset in ns and its drift in ppm since it was last set."""
        now = await self.read()
        offset = _ahead(now)
        if self._at_set is None or now[0] <= self._at_set[0]:
            return offset, 0
        return offset, (offset - _ahead(self._at_set)) * 1_000_000 // (now[0] - self._at_set[0])

    def reads(self) -> int | None:
        """Return a count that grows while the server reads a skewed wall clock; None if nothing can tell."""
        return self._answers

    def monotonic_reads(self) -> int:
        """Return a count that grows while the server reads a drifting monotonic clock."""
        return 0

    async def read(self) -> Reading:
        reported = None if self._asked is None else await self._asked()
        exact = await asyncio.to_thread(self._read_locked)
        if reported is None:
            return exact
        before, after, wall = reported
        least, most = _ahead((after, wall)) - SLACK_NS, _ahead((before, wall)) + SLACK_NS
        if not least <= _ahead(exact) <= most:
            self._answers = 0
            return (before + after) // 2, wall
        self._answers = (self._answers or 0) + 1
        return exact

    def _read_locked(self) -> Reading:
        """Read the helper process's clock under a lock: overlapping faults may call from several threads."""
        with self._lock:
            return self._ask()

    def _ask(self) -> Reading:
        if self._child is None:
            self._child = subprocess.Popen(
                [sys.executable, "-I", "-S", "-c", _READ],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                env={**os.environ, **self._probe_environment()},
            )
        assert self._child.stdin is not None
        assert self._child.stdout is not None
        self._child.stdin.write(b"\n")
        self._child.stdin.flush()
        monotonic, wall = map(int, self._child.stdout.readline().split())
        return monotonic, wall

    def close(self) -> None:
        """Stop the helper process that measures the fake clock, by closing its stdin."""
        if self._drifting is not None:
            self._drifting.cancel()
        if self._child is not None:
            self._child.communicate()
            self._child = None

    async def _drift(self) -> None:
        while True:
            await asyncio.sleep(STEP_S)
            passed = time.monotonic_ns() - self._since_ns
            self._write(self._offset_ns + passed * self._rate_ppm // 1_000_000)

    def _write(self, offset_ns: int) -> None:
        sign, size = "-" if offset_ns < 0 else "+", abs(offset_ns)
        aside = self._path.with_name(".faketime")
        aside.write_text(f"{sign}{size // 10**9}.{size % 10**9:09}\n")
        aside.replace(self._path)


def _ahead(reading: Reading) -> int:
    """Return how many ns the wall clock in ``reading`` is ahead of the real one."""
    monotonic, wall = moment()
    return (reading[1] - reading[0]) - (wall - monotonic)
