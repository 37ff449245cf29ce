"""Measures the CPU time and memory of a run on a real cluster, and how long its processes waited for a CPU."""

from __future__ import annotations

import mmap
import os
import time
from collections import defaultdict
from contextlib import suppress
from pathlib import Path
from threading import Event, Thread
from types import TracebackType
from typing import NamedTuple, Self

import msgspec
import psutil

from splitbrain_io.platforms import is_linux

SAMPLE_S = 1.0
"""The processes are sampled at this interval."""
STARVED = 0.25
"""A run was starved during a sample if one of its processes spent this share of the time waiting for a CPU."""
STARVED_MIN_S = 3.0
"""A run's summary mentions starvation only if it lasted for at least this long."""
STARVED_MIN_SHARE = 0.25
"""A run's summary mentions starvation only if it lasted for at least this share of the run."""
PARENT = 1
"""This field of /proc/PID/stat, counted from 0 after the process's name, is its parent's id."""
CPU_TICKS = slice(11, 13)
"""These fields of /proc/PID/stat are the clock ticks that the process has spent in user mode and in the kernel."""
REAPED_TICKS = slice(13, 15)
"""These fields are the same for the children for which it has waited."""
START_TICK = 19
"""This field is when it started, in clock ticks since the machine's boot."""
STARTING_S = 10.0
"""A younger process may not have its container's mounts yet, so it is examined again at the next sample."""
CONTAINER_MONITORS = (b"containerd-shim", b"conmon")
"""An engine runs one of these for each container, as the parent of its program and its health checks."""
INIT_PID = 1
MEGABYTE = 1024 * 1024
DIVISOR_MIN_S = 0.001
"""A measured duration is raised to this before it is divided by, because it may be zero."""
MARK_PARTS = 3
"""This many directories at the end of a run's path are enough to recognize it."""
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
    """The run was starved for this many seconds in all."""

    @property
    def is_starved(self) -> bool:
        """Whether it was starved for longer than starting nodes can explain."""
        return self.starved_s >= max(STARVED_MIN_S, STARVED_MIN_SHARE * self.elapsed_s)

    @property
    def waited_s(self) -> float:
        """An estimate of the time lost to starvation. A starved second loses between ``STARVED`` and ``starved``."""
        return self.starved_s * (STARVED + self.starved) / 2

    @property
    def load(self) -> float:
        """The mean number of CPUs in use."""
        return self.cpu_s / max(self.elapsed_s, DIVISOR_MIN_S)


class _Reading(NamedTuple):
    cpu_s: float
    waited_s: float
    private_bytes: int
    shared_bytes: int
    parent: int = 0
    reaped_s: float = 0.0
    """the CPU time of the children for which it has waited"""


class ResourceMeter:
    """A context manager that samples a run's processes. ``use`` has the result after the block.

    They are this process, those that refer to a path containing ``mark`` (daemons and containers), and the
    descendants of both. A container's monitor counts too. Without ``has_containers``, only orphans are searched for
    that path, which is much cheaper on a busy machine.
    """

    def __init__(self, mark: str, *, has_containers: bool = True) -> None:
        self._adopters: set[int] | None = None
        """Only these processes can adopt a daemon of the run. It is None if a process with any parent may be ours."""
        if not has_containers:
            self._adopters = {INIT_PID, *(ancestor.pid for ancestor in psutil.Process().parents())}
        self.use = Use(0.0, 0.0, 0)
        self._mark = mark.encode()
        self._is_ours = {os.getpid(): True}
        self._last_readings: dict[int, _Reading] = {}
        self._cpu_s = 0.0
        self._counted_s: defaultdict[int, float] = defaultdict(float)
        """For each process, this much CPU time of its exited children is counted, but not yet in its reading."""
        self._starved_share_max = 0.0
        self._starved_s = 0.0
        self._peak_bytes = 0
        self._over = Event()
        self._thread = Thread(target=self._watch, daemon=True, name="splitbrain-meter")

    def __enter__(self) -> Self:
        self._last_readings = self._readings()
        self._began = time.monotonic()
        self._reaped_s = reaped_cpu_s()
        self._ran_before_s, self._waited_before_s = _scheduled_s("thread-self")
        self._idle_s = idle_s()
        self._thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._over.set()
        self._thread.join()
        # Samples miss the last moments, and the kernel's account misses the processes that others wait for.
        cpu_s = max(self._cpu_s, reaped_cpu_s() - self._reaped_s)
        elapsed_s = time.monotonic() - self._began
        ran_s, waited_s = _scheduled_s("thread-self")
        contention = (waited_s - self._waited_before_s) / max(ran_s - self._ran_before_s, DIVISOR_MIN_S)
        idle_cpus = None
        if self._idle_s:
            idle_cpus = round((idle_s() - self._idle_s) / max(elapsed_s, DIVISOR_MIN_S), 3)
        self.use = Use(
            elapsed_s=round(elapsed_s, 3),
            cpu_s=round(cpu_s, 3),
            memory_mb=self._peak_bytes // MEGABYTE,
            starved=round(min(1.0, self._starved_share_max), 3),
            contention=round(contention, 3),
            idle=idle_cpus,
            starved_s=round(self._starved_s, 3),
        )

    def starvation(self) -> dict[str, int]:
        """Return for how many of its seconds the run was starved; nothing if starting nodes can explain those."""
        if not self.use.is_starved:
            return {}
        return {"seconds": round(self._starved_s), "of": round(self.use.elapsed_s)}

    def _watch(self) -> None:
        sampled = time.monotonic()
        while not self._over.wait(SAMPLE_S):
            readings = self._readings()
            now = time.monotonic()
            interval_s = now - sampled
            waited_s = interval_s - SAMPLE_S  # this thread is late if the whole machine stalls
            for pid, reading in readings.items():
                last = self._last_readings.get(pid, _Reading(0.0, 0.0, 0, 0))
                waited_s = max(waited_s, reading.waited_s - last.waited_s)
            self._cpu_s += self._new_cpu_s(readings)
            self._starved_share_max = max(self._starved_share_max, waited_s / interval_s)
            if waited_s >= STARVED * interval_s:
                self._starved_s += interval_s
            # Shared memory is counted only once, as the largest amount that any of the processes has.
            shared_bytes = max((reading.shared_bytes for reading in readings.values()), default=0)
            private_bytes = sum(reading.private_bytes for reading in readings.values())
            self._peak_bytes = max(self._peak_bytes, shared_bytes + private_bytes)
            self._last_readings = readings
            sampled = now

    def _new_cpu_s(self, readings: dict[int, _Reading]) -> float:
        """Return the CPU time since the last sample. That of a short-lived process shows only in its parent."""
        before = self._last_readings
        for pid in before.keys() - readings.keys():
            counted_s = before[pid].cpu_s + before[pid].reaped_s + self._counted_s.pop(pid, 0.0)
            heir = before[pid].parent
            while heir in before and heir not in readings:
                heir = before[heir].parent
            if heir in readings:
                self._counted_s[heir] += counted_s
        new_s = 0.0
        for pid, reading in readings.items():
            last = before.get(pid, _Reading(0.0, 0.0, 0, 0))
            uncounted_s = reading.reaped_s - last.reaped_s - self._counted_s[pid]
            self._counted_s[pid] = max(0.0, -uncounted_s)
            new_s += max(0.0, reading.cpu_s - last.cpu_s) + max(0.0, uncounted_s)
        return new_s

    def _readings(self) -> dict[int, _Reading]:
        pids = psutil.pids() if is_linux() else []
        readings = {}
        for pid in pids:
            try:
                if self._belongs(pid):
                    readings[pid] = _read(pid)
            except OSError, ValueError, IndexError:  # the process has just exited
                continue
        self._is_ours = {pid: self._is_ours[pid] for pid in pids if pid in self._is_ours}
        return readings

    def _belongs(self, pid: int) -> bool:
        if pid in self._is_ours:
            return self._is_ours[pid]
        stat = _stat(pid)
        parent = int(stat[PARENT])
        is_child = parent > INIT_PID and self._belongs(parent)
        may_be_marked = self._adopters is None or parent in self._adopters
        is_ours = is_child or (may_be_marked and self._is_marked(pid))
        if is_ours and not is_child and _is_container_monitor(parent):
            self._is_ours[parent] = True
        if is_ours or self._adopters is not None or _age_s(stat) > STARTING_S:
            self._is_ours[pid] = is_ours
        return is_ours

    def _is_marked(self, pid: int) -> bool:
        """Return whether the process's command line, environment or own mounts mention the run's directory."""

        def mentions_run(task: int | str, name: str) -> bool:
            with suppress(OSError):
                return self._mark in _proc(task, name)
            return False

        if mentions_run(pid, "cmdline") or mentions_run(pid, "environ"):
            return True
        # A mount that this process sees too is the machine's, not a container's.
        return (
            not _shares_mounts(pid)
            and mentions_run(pid, "mountinfo")
            and not mentions_run("self", "mountinfo")
        )


def mark_of(folder: Path) -> str:
    """Return the part of a run's path by which a ``ResourceMeter`` recognizes its processes."""
    _root, *names = folder.absolute().parts
    return "/".join(names[-MARK_PARTS:])


def _proc(task: int | str, name: str) -> bytes:
    """Return a file of /proc. psutil and pathlib take several times as long, for every process in every second."""
    with open(f"/proc/{task}/{name}", "rb", buffering=0) as file:  # noqa: PTH123
        return file.readall()


def _stat(pid: int) -> list[bytes]:
    """Return the fields of /proc/PID/stat after the process's name, which is in parentheses and may hold spaces."""
    _, _, after_name = _proc(pid, "stat").rpartition(b")")
    return after_name.split()


def _seconds(ticks: list[bytes]) -> float:
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")


def _age_s(stat: list[bytes]) -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME) - _seconds([stat[START_TICK]])


def _is_container_monitor(pid: int) -> bool:
    with suppress(OSError):
        return _proc(pid, "comm").strip() in CONTAINER_MONITORS
    return False


def _shares_mounts(pid: int) -> bool:
    with suppress(OSError):
        return os.readlink(f"/proc/{pid}/ns/mnt") == os.readlink("/proc/self/ns/mnt")  # noqa: PTH115
    return False


def _read(pid: int) -> _Reading:
    stat = _stat(pid)
    cpu_s, reaped_s = _seconds(stat[CPU_TICKS]), _seconds(stat[REAPED_TICKS])
    _size, resident_pages, shared_pages, *_others = _proc(pid, "statm").split()
    resident = int(resident_pages) * mmap.PAGESIZE
    shared = int(shared_pages) * mmap.PAGESIZE
    _, waited_s = _scheduled_s(pid)
    return _Reading(cpu_s, waited_s, resident - shared, shared, int(stat[PARENT]), reaped_s)


def _scheduled_s(task: int | str) -> tuple[float, float]:
    """Return how long a thread has run, and how long it has waited for a CPU. Not every kernel counts that."""
    with suppress(FileNotFoundError):
        ran_ns, waited_ns, _ = map(int, _proc(task, "schedstat").split())
        return ran_ns / 1e9, waited_ns / 1e9
    return 0.0, 0.0


def unstarved_time_s() -> float:
    """Read a monotonic clock that stops while this process's main thread waits for a CPU, if that is known."""
    _, waited_s = _scheduled_s("self")
    return time.monotonic() - waited_s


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
    times = os.times()
    return times.user + times.system + times.children_user + times.children_system


def cores() -> float:
    """Return the number of CPUs that this process may use, within its container's quota."""
    cpus: float = float(os.cpu_count() or 1)
    if is_linux():
        cpus = float(len(os.sched_getaffinity(0)))
    with suppress(OSError, ValueError):
        quota, period = (CGROUP / "cpu.max").read_text().split()
        cpus = min(cpus, int(quota) / int(period))
    return cpus


def free_memory_mb() -> int:
    """Return the memory that is available, within this process's container's limit."""
    free_mb: int = psutil.virtual_memory().available // MEGABYTE
    with suppress(OSError, ValueError):
        free_mb = min(free_mb, int((CGROUP / "memory.max").read_text()) // MEGABYTE)
    return free_mb
