"""A small library that is preloaded ahead of libfaketime. It notes who reads a shifted clock, and avoids defects.

A launcher may see a clock fault although its program does not. So a reading is noted only for a process that serves
requests: one that has a socket or, if the node speaks over standard input, one that has no child. The process must
also have seen the true time, or be half a second old, which rules out tools such as ``date`` or a health check.

libfaketime has three defects:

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
READS, STDIO = "SPLITBRAIN_CLOCK_READS", "SPLITBRAIN_CLOCK_STDIO"
"""The variables that name the file which grows with noted readings, and say that the node uses standard input."""
SOURCE = b"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <semaphore.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define NOTE_GAP_NS 10000000
#define YOUNG_NS 500000000
#define DESCRIPTORS 1024

static char path[4096], reads[4096];
static int uses_stdio, has_seen_true_time;
static long long started_ns;

/* Read the offset, which is a sign, seconds, a point and nine digits. Return whether that succeeded. */
static int read_offset(long long *seconds, long long *ns) {
    char text[48] = "";
    long long *part = seconds;
    long fd = *path ? syscall(SYS_openat, AT_FDCWD, path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0) return 0;
    syscall(SYS_read, fd, text, sizeof text - 1);
    syscall(SYS_close, fd);
    *seconds = *ns = 0;
    for (char *at = text + 1; *at >= '.'; at++)
        if (*at == '.') part = ns; else *part = *part * 10 + *at - '0';
    if (!*seconds && !*ns) has_seen_true_time = 1;
    else if (*text == '-') *seconds = -*seconds - 1, *ns = 1000000000 - *ns;
    return 1;
}

/* Some programs clear their environment. */
__attribute__((constructor)) static void keep_environment(void) {
    long long seconds, ns;
    struct timespec real;
    const char *named = getenv("FAKETIME_TIMESTAMP_FILE");
    syscall(SYS_clock_gettime, CLOCK_REALTIME, &real);
    started_ns = real.tv_sec * 1000000000LL + real.tv_nsec;
    if (named) strncpy(path, named, sizeof path - 1);
    named = getenv("SPLITBRAIN_CLOCK_READS");
    if (named) strncpy(reads, named, sizeof reads - 1);
    uses_stdio = getenv("SPLITBRAIN_CLOCK_STDIO") != 0;
    read_offset(&seconds, &ns);
}

static int serves_requests(void) {
    siginfo_t child;
    int type;
    socklen_t size = sizeof type;
    if (uses_stdio) return syscall(SYS_waitid, P_ALL, 0, &child, WEXITED | WNOHANG | WNOWAIT, 0) < 0;
    for (int fd = 3; fd < DESCRIPTORS; fd++)
        if (!syscall(SYS_getsockopt, fd, SOL_SOCKET, SO_TYPE, &type, &size)) return 1;
    return 0;
}

static void note_reading(const struct timespec *real) {
    static long long noted_ns;
    long long real_ns = real->tv_sec * 1000000000LL + real->tv_nsec;
    int saved = errno;
    if (!has_seen_true_time && real_ns - started_ns < YOUNG_NS) return;
    if (!*reads || llabs(real_ns - noted_ns) < NOTE_GAP_NS) return;
    noted_ns = real_ns;
    long fd = serves_requests() ? syscall(SYS_openat, AT_FDCWD, reads, O_WRONLY | O_APPEND | O_CLOEXEC) : -1;
    if (fd >= 0) {
        syscall(SYS_write, fd, ".", 1);
        syscall(SYS_close, fd);
    }
    errno = saved;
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
    long long seconds, ns;
    int is_wall = id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE;
    if (!is_wall || !read_offset(&seconds, &ns)) {
        if (!next) next = dlsym(RTLD_NEXT, "clock_gettime");
        return next(id, now);
    }
    syscall(SYS_clock_gettime, id, now);
    if (seconds || ns) note_reading(now);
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
