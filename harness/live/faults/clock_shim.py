"""A small library that is preloaded ahead of libfaketime, to avoid three of its defects.

- Version 0.9.10 misinterprets monotonic deadlines as wall-clock times. As a result ``clock_nanosleep`` fails with
  EINVAL, and ``time.sleep`` raises OSError on Python 3.11 and later. This library converts them to durations.
- It reads the offset file into a buffer that all threads share, so a thread sometimes sees the real time. Its variant
  libfaketimeMT has a lock, on which a child that is forked meanwhile hangs. This library answers readings of the wall
  clock itself, without shared state.
- The first process creates a semaphore that only its user may open, and a later program exits if it cannot. So no
  server could give up root. An offset needs no semaphore, and libfaketime does without if this library denies it one.
"""

from __future__ import annotations

import subprocess
import tempfile
from functools import cache
from pathlib import Path

NAME = "libsplitbrain-clock.so"
SOURCE = b"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <semaphore.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static char path[4096];

/* Some programs clear their environment. */
__attribute__((constructor)) static void keep_path(void) {
    const char *named = getenv("FAKETIME_TIMESTAMP_FILE");
    if (named) strncpy(path, named, sizeof path - 1);
}

sem_t *sem_open(const char *name, int flags, ...) {
    __typeof__(sem_open) *next;
    unsigned mode = 0, value = 0;
    va_list rest;
    if (flags & O_CREAT) {
        if (strstr(name, "/faketime_sem_") == name) return SEM_FAILED;
        va_start(rest, flags);
        mode = va_arg(rest, unsigned);
        value = va_arg(rest, unsigned);
        va_end(rest);
    }
    next = dlsym(RTLD_NEXT, "sem_open");
    return next(name, flags, mode, value);
}

int clock_gettime(clockid_t id, struct timespec *now) {
    static __typeof__(clock_gettime) *next;
    char text[48] = "";
    long long seconds = 0, ns = 0, *part = &seconds;
    int is_wall = id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE;
    long fd = is_wall && *path ? syscall(SYS_openat, AT_FDCWD, path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0) {
        if (!next) next = dlsym(RTLD_NEXT, "clock_gettime");
        return next(id, now);
    }
    syscall(SYS_read, fd, text, sizeof text - 1); /* a sign, seconds, a point and nine digits */
    syscall(SYS_close, fd);
    for (char *at = text + 1; *at >= '.'; at++)
        if (*at == '.') part = &ns; else *part = *part * 10 + *at - '0';
    if (*text == '-') seconds = -seconds - 1, ns = 1000000000 - ns;
    syscall(SYS_clock_gettime, id, now);
    ns += now->tv_nsec;
    now->tv_sec += seconds + ns / 1000000000;
    now->tv_nsec = ns % 1000000000;
    return 0;
}

int gettimeofday(struct timeval *now, void *zone) {
    struct timespec exact;
    struct timeval *volatile given = now; /* may be null, although its declaration denies it */
    if (zone) syscall(SYS_gettimeofday, 0, zone);
    clock_gettime(CLOCK_REALTIME, &exact);
    if (given) now->tv_sec = exact.tv_sec, now->tv_usec = exact.tv_nsec / 1000;
    return 0;
}

time_t time(time_t *now) {
    struct timespec exact;
    clock_gettime(CLOCK_REALTIME, &exact);
    return now ? *now = exact.tv_sec : exact.tv_sec;
}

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
    """Compile the library (b"" on failure), with no libc, for any container."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, NAME)
        command = ["cc", "-shared", "-fPIC", "-nostdlib", "-s", "-o", str(path), "-x", "c", "-"]
        try:
            subprocess.run(command, input=SOURCE, capture_output=True, check=True)
        except (OSError, subprocess.CalledProcessError):
            return b""
        return path.read_bytes()
