"""The fake clock as a program with threads and children sees it."""

from __future__ import annotations

import asyncio
import subprocess
import sys
import tempfile
import time
from contextlib import closing
from pathlib import Path

import pytest

from harness.live.faults import clock_shim
from harness.live.faults.faketime import FakeClock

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
    clock = FakeClock(tmp_path)
    try:
        asyncio.run(clock.set(int(offset_s * 1e9), 0))
        assert asyncio.run(clock.error())[0] == pytest.approx(offset_s * 1e9, abs=1e8)
    finally:
        clock.close()
    ran = subprocess.run([program, str(int(time.time() + offset_s))], env=clock.environment(), check=False)
    assert ran.returncode == 0


@pytest.mark.needs("faketime", "namespaces")
@pytest.mark.parametrize(
    ("has_compiler", "script"), [(True, 'exec "$@"'), (True, '"$@"; :'), (False, 'exec "$@"')]
)
def test_a_program_that_gives_up_root_sees_the_offset(monkeypatch, has_compiler: bool, script: str) -> None:
    if not has_compiler:
        monkeypatch.setattr(clock_shim, "compiled", bytes)
    with tempfile.TemporaryDirectory(dir="/tmp") as directory, closing(FakeClock(Path(directory))) as clock:
        clock.folder.chmod(0o755)
        asyncio.run(clock.set(3600 * 10**9, 0))
        command = [*clock.prefix, "sh", "-c", script, "sh", "setpriv", "--reuid=65534", "date", "+%s"]
        private = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs none /dev/shm && exec env "$@"', "sh"]
        variables = map("=".join, clock.environment().items())
        seen = int(subprocess.check_output([*private, *variables, *command]))
    assert seen == pytest.approx(time.time() + 3600, abs=600)


@pytest.mark.needs("faketime")
def test_a_program_keeps_its_own_semaphores(tmp_path: Path) -> None:
    code = "import os, _multiprocessing as m; print(m.SemLock(1, 3, 3, f'/s{os.getpid()}', 1)._get_value())"
    assert (
        int(subprocess.check_output([sys.executable, "-Sc", code], env=FakeClock(tmp_path).environment()))
        == 3
    )
