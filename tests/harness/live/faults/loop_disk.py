"""Prints the results of disk_calls.py on a real file system. Its loop device is backed by a file that FUSE serves.

unshare --mount python -m tests.harness.live.faults.loop_disk ext4|xfs EMPTY_DIRECTORY
"""

import errno
import multiprocessing
import os
import subprocess
import sys
from pathlib import Path

from harness.live.faults import fuse
from tests.harness.live.faults.disk_calls import CASES, DOOMED, PAGE, outcome, print_results

SIZE = 300 << 20  # the least for XFS
FOPEN_DIRECT_IO = 1
FORMATS = {"ext4": ("-b", str(PAGE), "-m", "0"), "xfs": ()}
forking = multiprocessing.get_context("fork")


class Medium:
    """One file. It rejects the doomed data while it is ``failing``, and ignores all writes while it is ``off``."""

    def __init__(self, image):
        self._fd = os.open(image, os.O_RDWR)
        self.failing, self.off = forking.Event(), forking.Event()
        handlers = {
            fuse.Opcode.GETATTR: self._getattr,
            fuse.Opcode.OPEN: lambda _: fuse.OPEN_OUT.pack(0, FOPEN_DIRECT_IO),
            fuse.Opcode.READ: self._read,
            fuse.Opcode.WRITE: self._write,
        }
        forking.Process(target=fuse.Session(image, "medium").serve, args=(handlers,), daemon=True).start()

    def _getattr(self, _request):
        return fuse.ATTR_OUT.pack(fuse.CACHE_S) + fuse.pack_attributes(os.fstat(self._fd), 1)

    def _read(self, request):
        _, offset, size, _, _ = fuse.TRANSFER_IN.unpack(request.body)
        return os.pread(self._fd, size, offset)

    def _write(self, request):
        _, offset, size, _, _ = fuse.TRANSFER_IN.unpack_from(request.body)
        data = request.body[fuse.TRANSFER_IN.size :]
        if self.failing.is_set() and DOOMED * 512 in data:
            raise OSError(errno.EIO, "the medium fails")
        return fuse.WRITE_OUT.pack(size if self.off.is_set() else os.pwrite(self._fd, data, offset))


def run(*command):
    subprocess.run(command, check=True)


def fill(path):
    with path.open("ab") as file:
        for shift in range(16, -1, -1):
            while outcome(os.posix_fallocate, file.fileno(), path.stat().st_size, PAGE << shift) == "ok":
                pass


def main(kind, top):
    image, data = top / "image", top / "data"
    data.mkdir()
    image.touch()
    os.truncate(image, SIZE)
    run(f"mkfs.{kind}", "-q", *FORMATS[kind], image)
    medium = Medium(image)

    def cause(event):
        if event == "fail":
            medium.failing.set()
        elif event == "fill":
            fill(data / "filler")
        elif event == "heal":
            medium.failing.clear()
            (data / "filler").write_bytes(b"")
        else:
            if event == "power-loss":
                medium.off.set()
            run("umount", data)
            medium.off.clear()
            run("mount", "-o", "loop", image, data)

    run("mount", "-o", "loop", image, data)
    try:
        print_results(data, cause, CASES)
    finally:
        run("umount", "--lazy", data, image)
        image.unlink()


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
