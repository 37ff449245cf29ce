"""Prints the results of disk_calls.py on a real file system. Its loop device is backed by a file that FUSE serves.

unshare --mount python -m tests.harness.live.faults.loop_disk ext4|xfs EMPTY_DIRECTORY
"""

import errno
import multiprocessing
import os
import stat
import subprocess
import sys
from pathlib import Path

import mfusepy

from tests.harness.live.faults.disk_calls import CASES, DOOMED, PAGE, outcome, print_results

SIZE = 300 << 20  # the least for XFS
FORMATS = {"ext4": ("-b", str(PAGE), "-m", "0"), "xfs": ()}
forking = multiprocessing.get_context("fork")


class Medium(mfusepy.Operations):
    """One file. It rejects the doomed data while it is ``failing``, and ignores all writes while it is ``off``."""

    use_ns = True

    def __init__(self, image):
        self._fd = os.open(image, os.O_RDWR)
        self.ready, self.failing, self.off = (forking.Event() for _ in range(3))

    def init(self, _path):
        self.ready.set()

    def getattr(self, _path, _fh=None):
        return {"st_mode": stat.S_IFREG | 0o600, "st_nlink": 1, "st_size": SIZE}

    def read(self, _path, size, offset, _fh):
        return os.pread(self._fd, size, offset)

    def write(self, _path, data, offset, _fh):
        if self.failing.is_set() and DOOMED * 512 in data:
            raise mfusepy.FuseOSError(errno.EIO)
        return len(data) if self.off.is_set() else os.pwrite(self._fd, data, offset)


def run(*command):
    subprocess.run(command, check=True)


def fill(path):
    with path.open("wb") as file:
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
    options = {"foreground": True, "nothreads": True, "direct_io": True}
    forking.Process(target=mfusepy.FUSE, args=(medium, str(image)), kwargs=options, daemon=True).start()
    assert medium.ready.wait(60)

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
