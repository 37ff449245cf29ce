"""The fake clock as a program with threads and children sees it."""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, closing
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.errors import UsageError
from harness.live.faults import clock_shim
from harness.live.faults.faketime import FakeClock
from harness.live.faults.shim_clock import ShimClock

PROGRAM = b"""
#include <pthread.h>
#include <stdlib.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
static long expected;
static void check(void) {
    struct timespec exact;
    struct timeval coarse;
    clock_gettime(CLOCK_REALTIME, &exact);
    gettimeofday(&coarse, 0);
    if (labs(exact.tv_sec + coarse.tv_sec + time(0) - 3 * expected) > 1800) _exit(1);
}
static void *run(void *unused) { for (int i = 0; i < 5000; i++) check(); return 0; }
int main(int count, char **arguments) {
    pthread_t threads[4];
    int status;
    expected = atol(arguments[1]);
    for (int i = 0; i < 4; i++) pthread_create(&threads[i], 0, run, 0);
    for (int i = 0; i < 10; i++) {
        if (!fork()) alarm(5), check(), _exit(0);
        if (wait(&status) < 0 || status) return 2;
    }
    for (int i = 0; i < 4; i++) pthread_join(threads[i], 0);
}
"""


@pytest.mark.nightly
@pytest.mark.needs("faketime")
@pytest.mark.parametrize("offset_s", [3600.25, -3600.25])
def test_all_threads_and_their_children_see_the_offset(tmp_path: Path, offset_s: float) -> None:
    program = tmp_path / "program"
    subprocess.run(["cc", "-pthread", "-o", program, "-x", "c", "-"], input=PROGRAM, check=True)
    clock = ShimClock(tmp_path)
    try:
        asyncio.run(clock.set(int(offset_s * 1e9), 0))
        assert asyncio.run(clock.error())[0] == pytest.approx(offset_s * 1e9, abs=1e8)
    finally:
        clock.close()
    ran = subprocess.run([program, str(int(time.time() + offset_s))], env=clock.environment(), check=False)
    assert ran.returncode == 0


@pytest.mark.nightly
@pytest.mark.needs("cc")
def test_a_program_with_address_sanitizer_sees_the_offset(tmp_path: Path) -> None:
    program = tmp_path / "program"
    flags = ("-fsanitize=address", "-pthread", "-o", program, "-x", "c", "-")
    subprocess.run(["cc", *flags], input=PROGRAM, check=True)
    with closing(ShimClock(tmp_path)) as clock:
        asyncio.run(clock.set(3600 * 10**9, 0))
        subprocess.run([program, str(int(time.time() + 3600))], env=clock.environment(), check=True)


@pytest.mark.needs("faketime", "namespaces")
@pytest.mark.parametrize(
    ("kind", "script"), [(ShimClock, 'exec "$@"'), (ShimClock, '"$@"; :'), (FakeClock, 'exec "$@"')]
)
def test_a_program_that_gives_up_root_sees_the_offset(kind: type[FakeClock], script: str) -> None:
    with tempfile.TemporaryDirectory(dir="/tmp") as directory, closing(kind(Path(directory))) as clock:
        clock.folder.chmod(0o755)
        asyncio.run(clock.set(3600 * 10**9, 0))
        command = [*clock.prefix, "sh", "-c", script, "sh", "setpriv", "--reuid=65534", "date", "+%s"]
        private = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs none /dev/shm && exec env "$@"', "sh"]
        variables = map("=".join, clock.environment().items())
        seen = int(subprocess.check_output([*private, *variables, *command]))
    assert seen == pytest.approx(time.time() + 3600, abs=600)


WAITS = """
import ctypes, os, select, threading, time

libc = ctypes.CDLL(None)
Time = ctypes.c_long * 2


def soon(clock):
    return Time(*divmod(time.clock_gettime_ns(clock) + 20_000_000, 10**9))


def condition():
    waited, lock = ctypes.create_string_buffer(64), ctypes.create_string_buffer(64)
    libc.pthread_mutex_lock(lock)
    libc.pthread_cond_timedwait(waited, lock, soon(time.CLOCK_REALTIME))


def c11_condition():
    waited, lock = ctypes.create_string_buffer(64), ctypes.create_string_buffer(64)
    libc.mtx_lock(lock)
    libc.cnd_timedwait(waited, lock, soon(time.CLOCK_REALTIME))


def timer():
    fd = libc.timerfd_create(time.CLOCK_MONOTONIC, 0)
    libc.timerfd_settime(fd, 1, (Time * 2)(Time(), soon(time.CLOCK_MONOTONIC)), None)
    os.read(fd, 8)


def futex():
    number = {"x86_64": 202, "aarch64": 98}[os.uname().machine]
    words = map(ctypes.c_long, (9, 0))  # FUTEX_WAIT_BITSET, while the word is 0
    libc.syscall(number, ctypes.byref(ctypes.c_int(0)), *words, soon(time.CLOCK_MONOTONIC), None, -1)


waits = {
    "sleep": lambda: time.sleep(0.02),
    "usleep": lambda: libc.usleep(20_000),
    "lock": lambda: threading.Event().wait(0.02),
    "select": lambda: select.select([], [], [], 0.02),
    "poll": lambda: select.poll().poll(20),
    "epoll": lambda: select.epoll().poll(0.02),
    "condition": condition,
    "c11_condition": c11_condition,
    "timer": timer,
    "futex": futex,
}
for name, wait in waits.items():
    began = time.monotonic()
    wait()
    assert time.monotonic() - began > 0.0199, name
print(time.monotonic())
"""


@pytest.mark.needs("cc")
@pytest.mark.parametrize("gained_s", [3600, -1])
@pytest.mark.parametrize("rate_ppm", [0, -500_000, 500_000])
def test_waits_follow_the_skewed_clocks(tmp_path: Path, gained_s: int, rate_ppm: int) -> None:
    """A deadline that was not translated would end at once, or in an hour."""
    with closing(ShimClock(tmp_path)) as clock:
        clock._monotonic = (0, gained_s * 10**9, 0)
        asyncio.run(clock.set(gained_s * 10**9, rate_ppm))
        began = time.monotonic()
        seen = float(
            subprocess.check_output([sys.executable, "-Sc", WAITS], env=clock.environment(), timeout=120)
        )
    assert seen == pytest.approx(began + gained_s, abs=120)


@pytest.mark.needs("cc")
def test_a_sleep_does_not_end_early_if_its_clock_slows_down(tmp_path: Path) -> None:
    code = (
        "from time import *; began = monotonic(); print(flush=True); sleep(0.4); print(monotonic() - began)"
    )
    with (
        closing(ShimClock(tmp_path)) as clock,
        subprocess.Popen(
            [sys.executable, "-Sc", code], env=clock.environment(), stdout=subprocess.PIPE
        ) as sleeper,
    ):
        sleeper.stdout.readline()
        asyncio.run(clock.set(0, -500_000))
        assert float(sleeper.stdout.readline()) >= 0.4


@pytest.mark.needs("cc")
def test_the_library_brings_dlsym_to_an_older_c_library() -> None:
    assert b"libdl.so.2" in clock_shim.compiled()


@pytest.mark.needs("cc")
def test_the_monotonic_clock_keeps_what_it_has_gained(tmp_path: Path) -> None:
    async def main(clock: ShimClock) -> None:
        await clock.set(0, 900_000)
        await asyncio.sleep(0.2)
        await clock.set(0, 0)

    code = "import time; print(time.monotonic() - time.time())"
    with closing(ShimClock(tmp_path)) as clock:
        asyncio.run(main(clock))
        ahead = float(subprocess.check_output([sys.executable, "-Sc", code], env=clock.environment()))
    assert ahead - (time.monotonic() - time.time()) > 0.1


@pytest.mark.needs("cc")
@pytest.mark.parametrize("name", ["12:00", "a b", "noexec"])
def test_the_library_is_loaded_from_a_place_that_works(tmp_path: Path, monkeypatch, name: str) -> None:
    real = os.statvfs
    noexec = SimpleNamespace(f_flag=os.ST_NOEXEC)
    monkeypatch.setattr(os, "statvfs", lambda path: noexec if path.name == "noexec" else real(path))
    with closing(ShimClock(tmp_path / name)) as clock:
        asyncio.run(clock.set(3600 * 10**9, 0))
        seen = int(subprocess.check_output(["/bin/date", "+%s"], env=clock.environment()))
        assert not clock.library.is_relative_to(clock.folder)
    assert seen == pytest.approx(time.time() + 3600, abs=600)
    assert not clock.library.exists()


def test_a_machine_without_such_a_place_is_told_what_to_set(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(os, "statvfs", lambda _: SimpleNamespace(f_flag=os.ST_NOEXEC))
    with pytest.raises(UsageError, match="TMPDIR"):
        clock_shim.install(tmp_path, ExitStack())
