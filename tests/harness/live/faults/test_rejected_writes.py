"""The kernel copies a write into its cache before the FUSE server can reject it."""

import asyncio
import subprocess
import sys

import pytest

from harness.live.faults.lazyfs import Lossy
from nemeses.port import DiskTrouble

PROGRAM = """
import mmap, os, sys
fd = os.open(sys.argv[1], os.O_RDWR)
view = mmap.mmap(fd, 0, prot=mmap.PROT_READ)
for offset, length in [(8, 1), (8192, 4096), (20000, 16384), (65530, 100)]:
    expected = bytearray(view[:])
    try:
        written = os.pwrite(fd, b"x" * length, offset)
    except OSError:
        written = 0
    expected[offset : offset + written] = b"x" * written
    print(written < length, view[:] == expected[: len(view)], os.pread(fd, 1 << 17, 0) == expected)
"""


@pytest.mark.needs("fuse")
@pytest.mark.parametrize("refuses", ["full", "full-cow", "read-only"])
def test_a_mapping_and_a_read_show_only_the_bytes_that_were_accepted(tmp_path, refuses):
    file = tmp_path / "data" / "file"
    file.parent.mkdir()
    with file.open("wb") as sparse:
        sparse.truncate(1 << 16)

    async def main():
        disk = Lossy("n0", file.parent, may_fail=True)
        try:
            await disk.set_trouble(DiskTrouble(refuses=refuses))
            command = [sys.executable, "-IS", "-c", PROGRAM, file]
            return await asyncio.to_thread(subprocess.check_output, command, text=True)
        finally:
            await disk.close()

    assert asyncio.run(main()).splitlines() == ["True True True"] * 4
