"""Sequences of system calls whose results must be the same on the disk model and on real file systems.

    python -m tests.harness.live.faults.disk_calls DIRECTORY CASE...

As a program, it prints each event that it needs, waits for a line, and finally prints the results as JSON.
"""

import ctypes
import errno
import fcntl
import json
import mmap
import os
import platform
import struct
import sys
from functools import partial
from itertools import groupby
from pathlib import Path

PAGE = 4096
DOOMED = b"b"
"""the byte of which the writes consist that fail to reach the disk"""
libc = ctypes.CDLL(None, use_errno=True)
AIO_CALLS = {"x86_64": (206, 209, 208, 207), "aarch64": (0, 2, 4, 1)}
"""machine -> the numbers of io_setup, io_submit, io_getevents and io_destroy"""
IOCB = struct.Struct("QIiHhIQQqQII")
IOCB_CMD_PWRITE = 1
RWF_DSYNC, RWF_SYNC = 2, 4


def outcome(call, *arguments):
    try:
        call(*arguments)
    except OSError as e:
        return errno.errorcode[e.errno]
    return "ok"


def runs(data):
    return " ".join(f"{chr(byte) if byte else 0}*{len(list(run))}" for byte, run in groupby(data))


def aio_write(fd, data, flags):
    """Write at the start of a file through the kernel's AIO, and wait for the result."""
    setup, submit, get_events, destroy = AIO_CALLS[platform.machine()]
    context, one = ctypes.c_ulong(), ctypes.c_long(1)
    assert libc.syscall(setup, one, ctypes.byref(context)) == 0
    aligned = mmap.mmap(-1, len(data))
    aligned[:] = data
    address = ctypes.addressof(ctypes.c_char.from_buffer(aligned))
    request = ctypes.c_char_p(IOCB.pack(0, 0, flags, IOCB_CMD_PWRITE, 0, fd, address, len(data), 0, 0, 0, 0))
    assert libc.syscall(submit, context, one, ctypes.byref(request)) == 1
    event = (ctypes.c_int64 * 4)()
    assert libc.syscall(get_events, context, one, one, event, None) == 1
    libc.syscall(destroy, context)
    result = event[2]
    if result < 0:
        raise OSError(-result, os.strerror(-result))


def flagged_write(fd, data, flags):
    """Write at the start of a file. Some builds of Python, such as conda-forge's, take no flags in ``os.pwritev``."""
    buffer = ctypes.create_string_buffer(data)
    vector = (ctypes.c_size_t * 2)(ctypes.addressof(buffer), len(data))
    if libc.pwritev2(fd, vector, 1, ctypes.c_long(0), flags) < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))


class File:
    """A durable file of two pages. ``cause`` takes one of fail, fill, heal, reboot and power-loss."""

    def __init__(self, path, cause):
        self.path, self.cause, self._fds = path, cause, []
        self.fd = self.open(os.O_CREAT)
        os.write(self.fd, b"a" * 2 * PAGE)
        os.fsync(self.fd)

    def open(self, flags=0):
        self._fds.append(os.open(self.path, os.O_RDWR | flags))
        return self._fds[-1]

    def fail(self, offset=0, length=PAGE):
        self.cause("fail")
        os.pwrite(self.fd, DOOMED * length, offset)
        assert outcome(os.fsync, self.fd) == "EIO"
        self.cause("heal")

    def read(self):
        return runs(self.path.read_bytes())

    def after(self, event):
        while self._fds:
            os.close(self._fds.pop())
        self.cause(event)
        return self.read()


def descriptors(file):
    early = [file.open(), file.open()]
    file.fail()
    return [[outcome(sync, fd) for sync in (os.fdatasync, os.fsync)] for fd in (file.fd, *early, file.open())]


def two_failures(file):
    other = file.open()
    file.fail()
    file.fail(PAGE)
    return [outcome(os.fsync, other) for _ in range(2)]


def synchronous_descriptor(file):
    other = file.open(os.O_DSYNC)
    file.fail()
    return [outcome(os.pwrite, other, b"c" * PAGE, PAGE) for _ in range(2)], file.after("reboot")


def failed_write(offset, later, file):
    file.fail(offset)
    if later is not None:
        os.pwrite(file.fd, b"c", later)
    return outcome(os.fsync, file.fd), file.after("heal"), file.after("reboot")


def eviction(offset, length, file):
    file.fail(PAGE)
    os.posix_fadvise(file.fd, offset, length, os.POSIX_FADV_DONTNEED)
    return file.read()


def direct_read(file):
    file.fail()
    fcntl.fcntl(file.fd, fcntl.F_SETFL, os.O_DIRECT)
    with mmap.mmap(-1, 2 * PAGE) as aligned:
        os.preadv(file.fd, [aligned], 0)
        return runs(aligned[:])


def whole_sync(call, file):
    os.write(file.fd, b"c" * 50 * PAGE)
    file.path = file.path.rename(f"{file.path}.new")
    with mmap.mmap(file.fd, PAGE) as mapped:
        mapped[:] = b"m" * PAGE
        getattr(libc, call)(file.fd)
    return file.after("power-loss")


def no_sync(file):
    os.pwrite(file.fd, b"c" * 50 * PAGE, 0)
    return file.read() == file.after("power-loss")


def synchronous_write(write, open_flags, write_flags, file):
    """Overwrite many pages, so that a power loss would hardly spare them all."""
    os.pwrite(file.fd, b"a" * 50 * PAGE, 0)
    os.fsync(file.fd)
    write(file.open(open_flags), b"c" * 50 * PAGE, write_flags)
    return file.after("power-loss")


def failed_aio_write(file):
    direct = file.open(os.O_DIRECT)
    file.cause("fail")
    result = outcome(aio_write, direct, DOOMED * PAGE, RWF_DSYNC)
    file.cause("heal")
    return result, file.after("reboot")


def reserved_space(mode, file):
    assert libc.fallocate(file.fd, mode, ctypes.c_long(2 * PAGE), ctypes.c_long(4 * PAGE)) == 0
    os.fsync(file.fd)
    file.cause("fill")
    written = [os.pwrite(file.fd, b"c" * 100, 2 * PAGE + at) for at in (0, 100, PAGE)]
    synced = outcome(os.fsync, file.fd)
    kept = runs(os.pread(file.fd, 10 * PAGE, 0))
    appended = [outcome(os.pwrite, file.fd, b"d" * (1 << 20), at << 20) for at in (1, 2)]
    return written, synced, kept, appended[-1], outcome(os.posix_fallocate, file.fd, 0, 1 << 24)


def full_overwrite(file):
    os.write(file.fd, bytes(2 * PAGE))
    os.fsync(file.fd)
    file.cause("fill")
    written = [os.pwrite(file.fd, b"c" * PAGE, at) for at in (1, 3 * PAGE)]
    return written, outcome(os.fsync, file.fd), file.after("power-loss")


def full_reservation_of_data(file):
    file.cause("fill")
    return outcome(os.posix_fallocate, file.fd, 0, 2 * PAGE)


def full_growth(size, file):
    """Write after the data, or into a hole if ``size`` is greater. The first write may still find some space."""
    os.ftruncate(file.fd, size)
    os.fsync(file.fd)
    file.cause("fill")
    return [outcome(os.pwrite, file.fd, b"d" * (1 << 20), at << 20) for at in (1, 2)][-1]


def full_append_within_a_block(file):
    os.write(file.fd, b"c")
    os.fsync(file.fd)
    file.cause("fill")
    return outcome(os.write, file.fd, b"d")


def syncfs_after_failure(file):
    file.fail()
    return libc.syncfs(file.fd), file.after("reboot")


CASES = {
    "descriptors": descriptors,
    "two-failures": two_failures,
    "synchronous-descriptor": synchronous_descriptor,
    "overwrite": partial(failed_write, 0, None),
    "overwrite-changed-again": partial(failed_write, 0, 1),
    "append": partial(failed_write, 2 * PAGE, None),
    "append-changed-again": partial(failed_write, 2 * PAGE, 2 * PAGE),
    "append-and-more": partial(failed_write, 2 * PAGE, 3 * PAGE),
    "eviction": partial(eviction, 0, 0),
    "eviction-of-part-of-a-page": partial(eviction, 0, PAGE + 1),
    "direct-read": direct_read,
    "syncfs": partial(whole_sync, "syncfs"),
    "sync": partial(whole_sync, "sync"),
    "no-sync": no_sync,
    "O_SYNC": partial(synchronous_write, flagged_write, os.O_SYNC, 0),
    "O_DSYNC": partial(synchronous_write, flagged_write, os.O_DSYNC, 0),
    "RWF_DSYNC": partial(synchronous_write, flagged_write, 0, RWF_DSYNC),
    "aio-O_DSYNC": partial(synchronous_write, aio_write, os.O_DIRECT | os.O_DSYNC, 0),
    "aio-RWF_DSYNC": partial(synchronous_write, aio_write, os.O_DIRECT, RWF_DSYNC),
    "aio-RWF_SYNC": partial(synchronous_write, aio_write, os.O_DIRECT, RWF_SYNC),
    "aio-failure": failed_aio_write,
    "reserved-space": partial(reserved_space, 0),
    "reserved-space-beyond-the-end": partial(reserved_space, 1),
    "full-overwrite": full_overwrite,
    "full-reservation-of-data": full_reservation_of_data,
    "full-hole": partial(full_growth, 1 << 24),
    "full-append": partial(full_growth, 2 * PAGE),
    "full-append-within-a-block": full_append_within_a_block,
    "syncfs-after-failure": syncfs_after_failure,
}


def print_results(directory, cause, names):
    results = {}
    for name in names:
        file = File(directory / name, cause)
        results[name] = CASES[name](file)
        file.after("heal")
    sys.stdout.write(json.dumps(results) + "\n")


if __name__ == "__main__":
    print_results(Path(sys.argv[1]), lambda event: input(f"{event}\n"), sys.argv[2:])
