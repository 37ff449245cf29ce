"""Measures the CPU time and memory of a run on a real cluster, and how long its processes waited for a CPU."""

from __future__ import annotations

import mmap
import os
import time
from contextlib import suppress
from operator import sub
from pathlib import Path
from threading import Event, Thread
from types import TracebackType
from typing import NamedTuple, Self

import msgspec
import psutil

from splitbrain_io.platforms import is_linux

SAMPLE_S = 1.0
STARVED = 0.25
"""a run was starved in a second if one of its processes spent this share of it waiting for a CPU"""
STARVED_MIN_S, STARVED_MIN_SHARE = 3.0, 0.25
"""for how long, and for which share of its time, a run must have been starved for its summary to say so"""
PARENT, CPU_TICKS = 1, slice(11, 13)
"""fields of /proc/PID/stat, counted from 0 after the name"""
CGROUP = Path("/sys/fs/cgroup")


class Use(msgspec.Struct, frozen=True):
    """The resources that a run used, harness and nodes together.

    ``starved`` is the greatest share of a second that one of its processes spent waiting for a CPU.
    ``contention`` is how long the harness waited for a CPU, as a multiple of how long it ran.
    ``idle`` is the mean number of CPUs that the machine had to spare meanwhile, if the kernel tells.
    """

    elapsed_s: float
    cpu_s: float
    memory_mb: int
    starved: float = 0.0
    contention: float = 0.0
    idle: float | None = None
    starved_s: float = 0.0
    """for how many of its seconds it was starved"""

    @property
    def is_starved(self) -> bool:
        """Whether it was starved for longer than starting nodes can explain."""
        return self.starved_s >= max(STARVED_MIN_S, STARVED_MIN_SHARE * self.elapsed_s)

    @property
    def load(self) -> float:
        """The mean number of CPUs in use."""
        return self.cpu_s / max(self.elapsed_s, 0.001)


class _Reading(NamedTuple):
    cpu_s: float
    waited_s: float
    private_bytes: int
    shared_bytes: int


class ResourceMeter:
    """A context manager that samples a run's processes. ``use`` has the result after the block.

    They are this process, those that refer to a path containing ``mark`` (daemons and containers), and the
    descendants of both. Without ``has_containers``, only orphans are searched for that path, which is much cheaper
    on a busy machine.
    """

    def __init__(self, mark: str, *, has_containers: bool = True) -> None:
        self._adopters = None if has_containers else {1, *(one.pid for one in psutil.Process().parents())}
        """the processes that may become the parent of a daemon; None: any process may be the run's"""
        self.use = Use(0.0, 0.0, 0)
        self._mark = mark.encode()
        self._is_ours = {os.getpid(): True}
        self._last: dict[int, _Reading] = {}
        self._cpu_s = self._starved = 0.0
        self._starved_s = 0.0
        self._peak_bytes = 0
        self._over = Event()
        self._thread = Thread(target=self._watch, daemon=True, name="splitbrain-meter")

    def __enter__(self) -> Self:
        self._last = self._readings()
        self._began, self._reaped_s = time.monotonic(), reaped_cpu_s()
        self._scheduled = _scheduled_s("thread-self")
        self._idle_s = idle_s()
        self._thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._over.set()
        self._thread.join()
        # Samples miss short-lived processes, and the kernel's account misses those that others wait for.
        cpu_s = max(self._cpu_s, reaped_cpu_s() - self._reaped_s)
        elapsed_s, memory_mb = time.monotonic() - self._began, self._peak_bytes >> 20
        ran_s, waited_s = map(sub, _scheduled_s("thread-self"), self._scheduled)
        starved, contention = round(min(1.0, self._starved), 3), round(waited_s / max(ran_s, 0.001), 3)
        idle = round((idle_s() - self._idle_s) / max(elapsed_s, 0.001), 3) if self._idle_s else None
        self.use = Use(
            round(elapsed_s, 3),
            round(cpu_s, 3),
            memory_mb,
            starved,
            contention,
            idle,
            round(self._starved_s, 3),
        )

    def starvation(self) -> dict[str, int]:
        """Return for how many of its seconds the run was starved; nothing if starting nodes can explain those."""
        if not self.use.is_starved:
            return {}
        return {"seconds": round(self._starved_s), "of": round(self.use.elapsed_s)}

    def _watch(self) -> None:
        sampled = time.monotonic()
        while not self._over.wait(SAMPLE_S):
            readings, now = self._readings(), time.monotonic()
            waited_s = now - sampled - SAMPLE_S  # this thread is late if the whole machine stalls
            for pid, reading in readings.items():
                last = self._last.get(pid, _Reading(0.0, 0.0, 0, 0))
                self._cpu_s += max(0.0, reading.cpu_s - last.cpu_s)
                waited_s = max(waited_s, reading.waited_s - last.waited_s)
            self._starved = max(self._starved, waited_s / (now - sampled))
            self._starved_s += now - sampled if waited_s >= STARVED * (now - sampled) else 0.0
            shared = max((reading.shared_bytes for reading in readings.values()), default=0)
            self._peak_bytes = max(self._peak_bytes, shared + sum(r.private_bytes for r in readings.values()))
            self._last, sampled = readings, now

    def _readings(self) -> dict[int, _Reading]:
        pids = psutil.pids() if is_linux() else []
        found = {}
        for pid in pids:
            try:
                if self._belongs(pid):
                    found[pid] = _read(pid)
            except (OSError, ValueError, IndexError):  # the process has just exited
                continue
        self._is_ours = {pid: self._is_ours[pid] for pid in pids if pid in self._is_ours}
        return found

    def _belongs(self, pid: int) -> bool:
        if pid not in self._is_ours:
            parent = int(_stat(pid)[PARENT])
            is_child = parent > 1 and self._belongs(parent)
            may_be_marked = self._adopters is None or parent in self._adopters
            self._is_ours[pid] = is_child or (may_be_marked and self._is_marked(pid))
        return self._is_ours[pid]

    def _is_marked(self, pid: int) -> bool:
        def has(whose: int | str, name: str) -> bool:
            with suppress(OSError):
                return self._mark in _proc(whose, name)
            return False

        if has(pid, "cmdline") or has(pid, "environ"):
            return True
        # A mount that this process sees too is the machine's, not a container's.
        return not _shares_mounts(pid) and has(pid, "mountinfo") and not has("self", "mountinfo")


def mark_of(folder: Path) -> str:
    """Return the part of a run's path by which a ``ResourceMeter`` recognizes its processes."""
    return "/".join(folder.absolute().parts[1:][-3:])


def _proc(task: int | str, name: str) -> bytes:
    """Return a file of /proc. psutil and pathlib take several times as long, for every process in every second."""
    with open(f"/proc/{task}/{name}", "rb", buffering=0) as file:  # noqa: PTH123
        return file.readall()


def _stat(pid: int) -> list[bytes]:
    return _proc(pid, "stat").rpartition(b")")[2].split()


def _shares_mounts(pid: int) -> bool:
    with suppress(OSError):
        return os.readlink(f"/proc/{pid}/ns/mnt") == os.readlink("/proc/self/ns/mnt")  # noqa: PTH115
    return False


def _read(pid: int) -> _Reading:
    cpu_s = sum(map(int, _stat(pid)[CPU_TICKS])) / os.sysconf("SC_CLK_TCK")
    resident, shared = (int(pages) * mmap.PAGESIZE for pages in _proc(pid, "statm").split()[1:3])
    _, waited_s = _scheduled_s(pid)
    return _Reading(cpu_s, waited_s, resident - shared, shared)


def _scheduled_s(task: int | str) -> tuple[float, float]:
    """Return how long a thread has run, and how long it has waited for a CPU. Not every kernel counts that."""
    with suppress(FileNotFoundError):
        ran_ns, waited_ns, _ = map(int, _proc(task, "schedstat").split())
        return ran_ns / 1e9, waited_ns / 1e9
    return 0.0, 0.0


def idle_s() -> float:
    """Return how long this process's CPUs have been idle; 0 if that is unknown."""
    if not is_linux():
        return 0.0
    ours = os.sched_getaffinity(0)
    with suppress(OSError, ValueError):
        cpus = enumerate(psutil.cpu_times(percpu=True))
        return float(sum(times.idle + times.iowait for number, times in cpus if number in ours))
    return 0.0


def reaped_cpu_s() -> float:
    """Return the CPU time of this process and of the children for which it has waited."""
    return sum(os.times()[:4])


def cores() -> float:
    """Return the number of CPUs that this process may use, within its container's quota."""
    found = float(len(os.sched_getaffinity(0)) if is_linux() else os.cpu_count() or 1)
    with suppress(OSError, ValueError):
        quota, period = (CGROUP / "cpu.max").read_text().split()
        found = min(found, int(quota) / int(period))
    return found


def free_memory_mb() -> int:
    """Return the memory that is available, within this process's container's limit."""
    found: int = psutil.virtual_memory().available >> 20
    with suppress(OSError, ValueError):
        found = min(found, int((CGROUP / "memory.max").read_text()) >> 20)
    return found
