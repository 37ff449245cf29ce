"""The fake clock as programs of all kinds see it, without a cluster."""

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
from harness.live.faults import clock_build
from harness.live.faults.vdso_clock import VdsoClock
from harness.live.processes.breakpoints import tracing
from tests.text import mentions

HOUR_S = 3600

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


@pytest.fixture
def clock(tmp_path):
    with closing(VdsoClock(tmp_path / "clock")) as made:
        yield made


def skew(clock, wall_s=0, monotonic_s=0, rate_ppm=0):
    clock._monotonic = (0, monotonic_s * 10**9, 0)
    asyncio.run(clock.set(wall_s * 10**9, rate_ppm))


def launched(clock, *command):
    """Return the arguments of Popen for a command under the tracer that containers get."""
    variables = {**os.environ, **clock.environment()}
    return {"args": [clock.programs / clock_build.TRACER, *command], "env": variables}


def output(clock, *command):
    return subprocess.check_output(**launched(clock, *command), timeout=120)


def built(tmp_path, source, *flags):
    subprocess.run(
        ["cc", *flags, "-pthread", "-o", tmp_path / "program", "-x", "c", "-"], input=source, check=True
    )
    return tmp_path / "program"


@pytest.mark.needs("clocks")
@pytest.mark.nightly_except("-static")
@pytest.mark.parametrize("flag", ["-pie", "-static", "-static-pie", "-fsanitize=address"])
def test_all_threads_and_their_children_see_the_offset(tmp_path, clock, flag):
    program = built(tmp_path, PROGRAM, flag)
    for offset_s in (HOUR_S, -HOUR_S):
        skew(clock, offset_s)
        command = ["sh", "-c", '"$@" && echo right', "sh", program, str(int(time.time() + offset_s))]
        assert output(clock, *command) == b"right\n"
        with tracing(None, clocks=True) as trace:
            seen = subprocess.check_output(command, env=clock.environment(), preexec_fn=trace)
        assert seen == b"right\n"


MONOTONIC = b"""
#include <stdio.h>
#include <time.h>
int main(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    now.tv_sec--;
    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &now, 0);
    printf("%ld", now.tv_sec);
}
"""


@pytest.mark.needs("clocks")
def test_a_static_program_keeps_its_monotonic_clock_and_does_not_claim_it(tmp_path, clock):
    """Nothing translates its deadline, so it would sleep for an hour."""
    skew(clock, monotonic_s=HOUR_S, rate_ppm=500_000)
    assert int(output(clock, built(tmp_path, MONOTONIC, "-static"))) == pytest.approx(
        time.monotonic(), abs=600
    )
    assert clock.monotonic_reads() == 0


GO = """
package main

import ("fmt"; "os"; "os/exec"; "time"; _ "unsafe")

//go:linkname nanotime runtime.nanotime
func nanotime() int64

func main() {
    time.Sleep(20 * time.Millisecond)
    fmt.Println(time.Now().Unix(), nanotime() / 1e9)
    if len(os.Args) == 1 {
        self, _ := os.Executable()
        said, _ := exec.Command(self, "child").Output()
        os.Stdout.Write(said)
    }
}
"""
JAVA = """
public class Clocks {
    public static void main(String[] arguments) throws Exception {
        Thread.sleep(20);
        System.out.println(System.currentTimeMillis() / 1000 + " " + System.nanoTime() / 1000000000);
    }
}
"""
LOOKED_UP = """
import ctypes
for clock in (0, 1):
    now = (ctypes.c_long * 2)()
    ctypes.CDLL("libc.so.6").clock_gettime(clock, now)
    print(now[0])
"""


def assert_sees_both_clocks(clock, *command, processes=1):
    skew(clock, HOUR_S, 2 * HOUR_S)
    seen = [int(word) for word in output(clock, *command).split()]
    expected = [time.time() + HOUR_S, time.monotonic() + 2 * HOUR_S]
    assert seen == pytest.approx(expected * processes, abs=600)


@pytest.mark.nightly
@pytest.mark.needs("clocks", "go")
@pytest.mark.parametrize("flag", ["-ldflags=-s", "-buildmode=pie", "-ldflags=-linkmode=external"])
def test_a_go_program_and_its_child_see_both_clocks(tmp_path, clock, flag):
    (tmp_path / "main.go").write_text(GO)
    subprocess.run(["go", "build", flag, "main.go"], cwd=tmp_path, check=True)
    assert_sees_both_clocks(clock, tmp_path / "main", processes=2)


@pytest.mark.needs("clocks")
def test_a_program_that_looks_up_the_c_librarys_function_sees_both_clocks(clock):
    """That is how Java 8 and 11 read the monotonic clock."""
    assert_sees_both_clocks(clock, sys.executable, "-Sc", LOOKED_UP)


@pytest.mark.nightly
@pytest.mark.external
@pytest.mark.needs("clocks", "older-java")
def test_an_older_jvm_sees_both_clocks(tmp_path, clock):
    programs = Path(os.environ["OLDER_JAVA_HOME"], "bin")
    (tmp_path / "Clocks.java").write_text(JAVA)
    subprocess.run([programs / "javac", "Clocks.java"], cwd=tmp_path, check=True)
    assert_sees_both_clocks(clock, programs / "java", "-cp", tmp_path, "Clocks")


@pytest.mark.needs("clocks", "root")
@pytest.mark.parametrize("script", ['exec "$@"', '"$@"; :'])
def test_a_program_that_gives_up_root_sees_the_offset(script):
    with tempfile.TemporaryDirectory(dir="/tmp") as directory, closing(VdsoClock(Path(directory))) as clock:
        Path(directory).chmod(0o755)
        skew(clock, HOUR_S)
        seen = int(output(clock, "sh", "-c", script, "sh", "setpriv", "--reuid=65534", "date", "+%s"))
    assert seen == pytest.approx(time.time() + HOUR_S, abs=600)


@pytest.mark.needs("clocks")
def test_a_command_that_does_not_exist_is_named(clock):
    ran = subprocess.run(**launched(clock, "no-such-server"), capture_output=True, text=True, check=False)
    assert ran.returncode == 127
    assert mentions(ran.stderr, "no-such-server")


WAITS = """
import ctypes, os, select, signal, threading, time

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


def interval_timer():
    signal.setitimer(signal.ITIMER_REAL, 0.02)
    signal.sigwait([signal.SIGALRM])


signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGALRM])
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
    "interval_timer": interval_timer,
    "signal": lambda: signal.sigtimedwait([signal.SIGALRM], 0.02),
    "c11_sleep": lambda: libc.thrd_sleep(Time(0, 20_000_000), None),
}
for name, wait in waits.items():
    began = time.monotonic()
    wait()
    assert time.monotonic() - began > 0.0199, name
print(time.monotonic())
"""


@pytest.mark.needs("clocks")
@pytest.mark.parametrize("gained_s", [HOUR_S, -1])
@pytest.mark.parametrize("rate_ppm", [0, -500_000, 500_000])
def test_waits_follow_the_skewed_clocks(clock, gained_s, rate_ppm):
    """A deadline that was not translated would end at once, or in an hour."""
    skew(clock, gained_s, gained_s, rate_ppm)
    began = time.monotonic()
    assert float(output(clock, sys.executable, "-Sc", WAITS)) == pytest.approx(began + gained_s, abs=120)


@pytest.mark.needs("clocks")
def test_a_sleep_does_not_end_early_if_its_clock_slows_down(clock):
    code = (
        "from time import *; began = monotonic(); print(flush=True); sleep(0.4); print(monotonic() - began)"
    )
    with subprocess.Popen(**launched(clock, sys.executable, "-Sc", code), stdout=subprocess.PIPE) as sleeper:
        sleeper.stdout.readline()
        skew(clock, rate_ppm=-500_000)
        assert float(sleeper.stdout.readline()) >= 0.4


@pytest.mark.needs("cc")
def test_the_library_brings_dlsym_to_an_older_c_library():
    assert b"libdl.so.2" in clock_build.compiled()[clock_build.SHIM]


@pytest.mark.needs("clocks")
def test_the_monotonic_clock_keeps_what_it_has_gained(clock):
    async def main():
        await clock.set(0, 900_000)
        await asyncio.sleep(0.2)
        await clock.set(0, 0)

    asyncio.run(main())
    ahead = float(output(clock, sys.executable, "-Sc", "import time; print(time.monotonic() - time.time())"))
    assert ahead - (time.monotonic() - time.time()) > 0.1


@pytest.mark.needs("clocks")
@pytest.mark.parametrize("name", ["12:00", "a b", "noexec"])
def test_the_programs_are_loaded_from_a_place_that_works(tmp_path, monkeypatch, name):
    real = os.statvfs
    noexec = SimpleNamespace(f_flag=os.ST_NOEXEC)
    monkeypatch.setattr(os, "statvfs", lambda path: noexec if path.name == "noexec" else real(path))
    with closing(VdsoClock(tmp_path / name)) as clock:
        skew(clock, HOUR_S)
        seen = int(output(clock, "date", "+%s"))
        assert not clock.programs.is_relative_to(tmp_path / name)
    assert seen == pytest.approx(time.time() + HOUR_S, abs=600)
    assert not clock.programs.exists()


def test_a_machine_without_such_a_place_is_told_what_to_set(tmp_path, monkeypatch):
    monkeypatch.setattr(os, "statvfs", lambda _: SimpleNamespace(f_flag=os.ST_NOEXEC))
    with pytest.raises(UsageError, match="TMPDIR"):
        clock_build.install(ExitStack(), tmp_path)


@pytest.mark.needs("clocks")
def test_a_harness_that_cannot_trace_says_so(clock):
    """A process can have only one tracer."""
    code = "from harness.live.faults import clock_build; print(clock_build.obstacle_for_processes())"
    assert mentions(output(clock, sys.executable, "-c", code).decode(), "ptrace")
    assert clock_build.obstacle_for_processes() == ""
