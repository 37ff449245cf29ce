"""A small library that keeps sleeps working under libfaketime 0.9.10.

libfaketime 0.9.10 always misinterprets monotonic deadlines as wall-clock times. As a result ``clock_nanosleep`` fails
with EINVAL, and ``time.sleep`` raises OSError on Python 3.11 and later. This library is preloaded ahead of
libfaketime and converts such deadlines to durations.
"""

from __future__ import annotations

import subprocess
import tempfile
from functools import cache
from pathlib import Path

NAME = "libsplitbrain-sleep.so"
SOURCE = b"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <time.h>

int clock_nanosleep(clockid_t id, int flags, const struct timespec *until, struct timespec *rest) {
    static __typeof__(clock_nanosleep) *next;
    struct timespec now, left;
    if (!next) next = dlsym(RTLD_NEXT, "clock_nanosleep");
    if (id != CLOCK_MONOTONIC || !(flags & TIMER_ABSTIME)) return next(id, flags, until, rest);
    clock_gettime(id, &now);
    left.tv_sec = until->tv_sec - now.tv_sec;
    left.tv_nsec = until->tv_nsec - now.tv_nsec;
    if (left.tv_nsec < 0) left.tv_sec--, left.tv_nsec += 1000000000;
    return left.tv_sec < 0 ? 0 : next(id, 0, &left, 0);
}
"""


@cache
def compiled() -> bytes:
    """Compile the library that fixes sleep under libfaketime (b"" on failure), with no libc, for any container."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, NAME)
        command = ["cc", "-shared", "-fPIC", "-nostdlib", "-s", "-o", str(path), "-x", "c", "-"]
        try:
            subprocess.run(command, input=SOURCE, capture_output=True, check=True)
        except (OSError, subprocess.CalledProcessError):
            return b""
        return path.read_bytes()
