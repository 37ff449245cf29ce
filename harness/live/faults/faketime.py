"""Skews the wall clock of third-party programs with libfaketime, which reads an offset from a file on each call.

The offset file is replaced atomically. CLOCK_MONOTONIC is unaffected. Drift is simulated by changing the offset in
small steps. A helper process that uses the same offset file measures the resulting clock.

Statically linked programs and Go programs bypass libfaketime, so clock faults are rejected for them. clock_shim.py
works around libfaketime's defects if a C compiler is available.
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
from collections.abc import Awaitable, Callable
from functools import cache
from pathlib import Path

from harness.live.faults import clock_shim
from harness.live.runtime import cancel_all
from nodes.clock import moment

PLACES = ("/usr/lib", "/usr/lib64", "/usr/local/lib", "/opt/homebrew/lib")
VARIABLE = "SPLITBRAIN_LIBFAKETIME"
MISSING = "libfaketime is not installed"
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


def refusal(binary: str) -> str:
    """Return why libfaketime cannot control this program's clock, or "" if it can."""
    if library() is None:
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
    except (OSError, ValueError):
        return False
    return bool(why)


@cache
def _inspected(binary: str, path: Path, _modified_ns: int) -> tuple[str, bool]:
    """Return why a program cannot load libfaketime, and whether it is Python's. Cached, as the file may be large."""
    with path.open("rb") as file:
        head, whole = file.read(HEAD_BYTES), mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ)
    with whole:
        if head.startswith(ELF) and not any(loader in head for loader in LOADERS):
            return f"{binary} is statically linked, so it does not load libfaketime", False
        # Go's build-info marker can be far into the file (at 21 MB in etcd), so search the whole file.
        if whole.find(GO) >= 0:
            return (
                f"{binary} is written in Go, so it reads the time from the kernel and bypasses libfaketime",
                False,
            )
    script = head.partition(b"\n")[0] if head.startswith(b"#!") else b""
    return "", "python" in Path(binary).name or b"python" in script


def _python_refusal() -> str:
    """Return an error message if libfaketime would break Python's ``time.sleep`` on this machine, or else ""."""
    if _breaks_sleep(library()) and not clock_shim.compiled():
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
    """The fake wall clock of one node, kept across restarts. Its offset file is stored in ``folder``.

    The clock is measured precisely through a helper process that uses the same offset file. ``ask``, if given,
    queries the node itself, and is accurate only to one round trip. If the two disagree, the node is ignoring
    libfaketime, and its own reading is used. ``uses_stdio`` says that the node gets requests on standard input.
    """

    def __init__(self, folder: Path, ask: Ask | None = None, *, uses_stdio: bool = False) -> None:
        self.folder = folder
        self._uses_stdio = uses_stdio
        self._is_in_container = False
        """A container cannot write to ``folder``, so only the node's answers show that it reads this clock."""
        self._reads = folder / "clock-reads"
        self._answers: int | None = None
        """how often in a row the node has told the time that this clock shows; None if it has never answered"""
        self._asked = ask
        self._path = folder / "faketime"
        self._offset_ns = self._rate_ppm = 0
        self._since_ns = 0
        self._drifting: asyncio.Task[None] | None = None
        self._child: subprocess.Popen[bytes] | None = None
        self._at_set: Reading | None = None
        self._lock = threading.Lock()
        self._prepare()

    def _prepare(self) -> None:
        self.folder.mkdir(parents=True, exist_ok=True)
        self._write(0)
        self._reads.touch()
        self._reads.chmod(0o666)  # the node may run as another user
        self._fix = (self.folder / clock_shim.NAME).absolute() if clock_shim.compiled() else None
        if self._fix is not None and not self._fix.exists():
            self._fix.write_bytes(clock_shim.compiled())

    def environment(self, inside: str = "") -> dict[str, str]:
        """Return the variables that give a process this clock. ``inside``: libfaketime's path in its container."""
        self._is_in_container |= bool(inside)
        inherited = {} if inside else dict(os.environ)
        fix, search = str(self._fix or ""), {}
        if " " in fix:  # LD_PRELOAD cannot name a path with spaces
            folders = (inherited.get("LD_LIBRARY_PATH"), str(self.folder.absolute()))
            fix, search = clock_shim.NAME, {"LD_LIBRARY_PATH": ":".join(filter(None, folders))}
        return {
            **search,
            "LD_PRELOAD": " ".join(
                filter(None, (fix, preload(inside or library()), inherited.get("LD_PRELOAD")))
            ),
            "FAKETIME_TIMESTAMP_FILE": str(self._path.absolute()),
            clock_shim.READS: str(self._reads.absolute()),
            **({clock_shim.STDIO: "1"} if self._uses_stdio else {}),
            "FAKETIME_NO_CACHE": "1",
            "FAKETIME_DISABLE_SHM": "1",  # newer versions then create no semaphore (see clock_shim.py)
            "DONT_FAKE_MONOTONIC": "1",
            "FAKETIME_FORCE_MONOTONIC_FIX": "0",  # else waiting for a lock may last longer than its time-out
        }

    @property
    def prefix(self) -> list[str]:
        """The words before a command that let it give up root even without clock_shim.py.

        libfaketime names its semaphore after the process. ``env`` takes that name and hides it, so the programs that
        replace ``env`` can create none, and do without.
        """
        return [] if self._fix or os.geteuid() != 0 else ["env", "-u", "FAKETIME_SHARED"]

    async def set(self, offset_ns: int, rate_ppm: int) -> None:
        """Set the fake clock ``offset_ns`` ahead of real time, and make it drift by ``rate_ppm`` from now on."""
        if self._drifting is not None:
            await cancel_all([self._drifting])
            self._drifting = None
        self._offset_ns, self._rate_ppm, self._since_ns = offset_ns, rate_ppm, time.monotonic_ns()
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
        """Return a count that grows while the node reads this clock during a fault; None if nothing can tell."""
        if self._fix is None or self._is_in_container:
            return self._answers
        return self._reads.stat().st_size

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
                env={**os.environ, **self.environment(), clock_shim.READS: ""},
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
