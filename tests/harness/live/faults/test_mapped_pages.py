"""A store into a mapped file has already succeeded when the kernel writes its page back."""

import asyncio
import errno
import subprocess
import sys

import pytest

from harness.live.faults.lazyfs import Lossy
from nemeses.port import DiskTrouble

PROGRAM = """
import mmap, os, sys
fd = os.open(sys.argv[1], os.O_RDWR | {flags})
pages = mmap.mmap(fd, 0)
pages[:6] = b"stored"
try:
    {call}
except OSError as e:
    print(e.errno)
"""


def after_store(tmp_path, refuses, call, flags="0"):
    """Store into a hole during a fault and make the call. Return its errno or 0, and what a reboot leaves."""
    file = tmp_path / "data" / "file"
    file.parent.mkdir()
    with file.open("wb") as sparse:
        sparse.truncate(1 << 20)
    command = [sys.executable, "-IS", "-c", PROGRAM.format(call=call, flags=flags), file]

    async def main():
        disk = Lossy("n0", file.parent, may_fail=True)
        try:
            await disk.set_trouble(DiskTrouble(refuses=refuses))
            printed = await asyncio.to_thread(subprocess.check_output, command)
            await disk.drop_cache()
        finally:
            await disk.close()
        return int(printed or 0)

    return asyncio.run(main()), file.read_bytes()[:6]


@pytest.mark.needs("fuse")
@pytest.mark.parametrize("call", ["pages.close()", "pages.flush()"])
@pytest.mark.parametrize("refuses", ["full", "full-cow", "read-only"])
def test_a_disk_that_rejects_writes_keeps_a_store(tmp_path, refuses, call):
    assert after_store(tmp_path, refuses, call) == (0, b"stored")


@pytest.mark.needs("fuse")
@pytest.mark.parametrize("flags", ["0", "os.O_DSYNC"])
@pytest.mark.parametrize(
    ("call", "expected"), [("pages.close()", (0, b"stored")), ("pages.flush()", (errno.EIO, bytes(6)))]
)
def test_a_failed_sync_loses_a_store_only_if_it_reports_the_error(tmp_path, flags, call, expected):
    assert after_store(tmp_path, "failed-sync", call, flags) == expected


@pytest.mark.needs("fuse")
def test_a_full_disk_still_rejects_a_write_call_to_a_mapped_file(tmp_path):
    assert after_store(tmp_path, "full", "os.pwrite(fd, b'a', 1 << 19)") == (errno.ENOSPC, b"stored")
