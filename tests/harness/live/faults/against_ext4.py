"""Runs random file operations on Splitbrain's disk and on ext4 on a loop device, and compares them.

    unshare --mount python -m tests.harness.live.faults.against_ext4 power-loss|full EMPTY_DIRECTORY COUNT [SEED]

The operations and the FUSE server run as an ordinary user. ext4 is mounted with ``noauto_da_alloc``, since the manual
follows XFS there, and its journal commits only when the test wants it to.
"""

import ctypes
import fcntl
import multiprocessing
import os
import shutil
import struct
import subprocess
import sys
from contextlib import chdir, contextmanager
from pathlib import Path
from threading import Thread

from hypothesis import HealthCheck, given, seed, settings
from hypothesis import strategies as st

from harness.live.faults.disk_errors import FaultyDisk
from harness.live.faults.fuse import Session
from harness.live.faults.operations import Operations
from harness.live.faults.unsynced import Disk
from harness.planning.random_streams import Streams
from nemeses.port import DiskTrouble
from tests.harness.live.faults import file_operations
from tests.harness.live.faults.disk_calls import PAGE, libc, outcome
from tests.harness.live.faults.file_operations import SETUP, Program, changes, syncs, tree
from tests.harness.live.faults.loop_disk import fill
from tests.harness.live.faults.manual_model import Model

USER = 65534
EXT4_IOC_SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2
WRITE_AND_WAIT = 7
forking = multiprocessing.get_context("fork")


def run(*command):
    subprocess.run(command, check=True)


def new_directory(path):
    shutil.rmtree(path, ignore_errors=True)
    path.mkdir()
    os.chown(path, USER, USER)


@contextmanager
def as_user(directory):
    with chdir(directory):
        os.setegid(USER)
        os.seteuid(USER)
        try:
            yield
        finally:
            os.seteuid(0)
            os.setegid(0)


class Script:
    """Random numbers that are given in advance."""

    def __init__(self, numbers):
        self._numbers = iter(numbers)

    def between(self, low, high):
        number = next(self._numbers)
        assert low <= number <= high
        return number


class Ext4:
    def __init__(self, top):
        self._image, self._top = top / "image", top / "ext4"
        self.data = self._top / "data"
        self._top.mkdir()
        self._image.touch()
        os.truncate(self._image, 16 << 20)
        run("mkfs.ext4", "-q", "-b", str(PAGE), "-m", "0", "-O", "^fast_commit,^inline_data", self._image)
        self._mount()

    def _mount(self):
        run("mount", "-o", "loop,noauto_da_alloc,commit=3600", self._image, self._top)

    def reset(self):
        (self._top / "filler").write_bytes(b"")
        new_directory(self.data)
        self._call_on_root(libc.syncfs)

    def _call_on_root(self, call, *arguments):
        fd = os.open(self._top, os.O_RDONLY)
        call(fd, *arguments)
        os.close(fd)

    def commit(self):
        """Commit the journal, as its timer does."""
        os.utime(self._top)
        self._call_on_root(os.fsync)

    def fill(self):
        self._call_on_root(libc.syncfs)
        fill(self._top / "filler")

    def cut_power(self):
        self._call_on_root(fcntl.ioctl, EXT4_IOC_SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))

    def reboot(self):
        run("umount", self._top)
        self._mount()


class Ours:
    """A new disk whose server is a child process. When the block ends, it loses power if there are ``draws``."""

    def __init__(self, top, draws=None):
        self._top, self._draws = top / "ours", draws
        self.data = self._top / "data"

    def __enter__(self):
        new_directory(self._top)
        new_directory(self.data)
        self._pipe, theirs = forking.Pipe()
        self._server = forking.Process(target=self._serve, args=(theirs,), daemon=True)
        self._server.start()
        theirs.close()
        self._pipe.recv()
        return self

    def _serve(self, pipe):
        top, below = (f"/proc/self/fd/{os.open(path, os.O_RDONLY)}" for path in (self._top, self.data))
        session = Session(self.data, "test")
        os.setgid(USER)
        os.setuid(USER)
        disk = Disk(below, Path(top, "limbo"))
        faulty = FaultyDisk(disk)

        def obey():
            pipe.send("mounted")
            faulty.set(pipe.recv())
            pipe.send("set")

        Thread(target=obey, daemon=True).start()
        Operations(session, disk, faulty, harness=os.getpid()).serve()
        if self._draws:
            disk.lose(self._draws)

    def fill(self):
        """Fill the disk. The write that does so is a short one, and is not compared."""
        with as_user(self.data), Path("filler").open("wb", buffering=0) as filler:
            self._pipe.send(DiskTrouble(refuses="full"))
            self._pipe.recv()
            outcome(filler.write, b"..")
        (self.data / "filler").unlink()

    def __exit__(self, *_):
        run("umount", "--no-canonicalize", self.data)
        self._server.join()
        self._pipe.close()
        assert self._server.exitcode == 0


@contextmanager
def program_in(directory):
    program = Program()

    def step(operation):
        with as_user(directory):
            result = program.run(*operation)
        return result, *program.observe(directory)

    try:
        yield program, step
    finally:
        program.close_all()


def check_power_loss(top, ext4, early, late, commit_at, written_back, loss_seed):
    """``late`` has no syncs. ext4 commits after ``commit_at`` of them, or else writes some pages and then commits."""
    operations = [*SETUP, *early, *late]
    ext4.reset()
    model, expected = Model(), []
    with program_in(ext4.data) as (program, step):
        for left, operation in zip(range(len(operations), 0, -1), operations, strict=True):
            if left == len(late) - commit_at:
                ext4.commit()
            expected.append(step(operation))
            model.follow(expected[-1][0], *operation)
        for slot, pages in written_back:
            length = ctypes.c_long(pages * PAGE)
            assert libc.sync_file_range(program.fds[slot], ctypes.c_long(0), length, WRITE_AND_WAIT) == 0
            ext4.commit()
        ext4.cut_power()
    ext4.reboot()
    real = tree(ext4.data)

    def ours_after(draws):
        with Ours(top, draws) as ours, program_in(ours.data) as (_, step):
            for operation, on_ext4 in zip(operations, expected, strict=True):
                seen = step(operation)
                assert seen == on_ext4, f"{operation}\nours {seen}\next4 {on_ext4}"
        return tree(ours.data)

    left = ours_after(Streams(loss_seed).stream("unsynced"))
    assert list(model.explanations(left)), f"the manual does not allow {left}"
    numbers = next(model.explanations(real), None)
    if numbers is None and any(inode.is_rewritten for inode in model.inodes):
        return  # as the manual says, the disk forgets the versions between a block's synced and latest one
    assert numbers is not None, f"the manual does not allow what ext4 left: {real}"
    left = ours_after(Script(numbers))
    assert left == real, f"\nours {left}\next4 {real}"


def is_comparable_when_full(program, name, *arguments):
    """Leave out the deliberate differences: stores, and growth that begins in the file's last page.

    ext4 accepts an append there. Its ``fallocate`` extends the file to the end of that page even if it then fails.
    """
    if name not in ("write", "allocate"):
        return name != "store"
    slot, offset, length, *_ = arguments
    size = os.fstat(program.fds[slot]).st_size
    offset = size if offset is None else offset
    page_end = -(-size // PAGE) * PAGE
    return (
        size == page_end or offset >= page_end or offset + length <= (size if name == "write" else page_end)
    )


def check_full(top, ext4, early, late):
    ext4.reset()
    with Ours(top) as ours, program_in(ours.data) as (program, step), program_in(ext4.data) as (_, real_step):
        for operation in [*SETUP, *early]:
            assert step(operation) == real_step(operation)
        ours.fill()
        for operation in late:
            if is_comparable_when_full(program, *operation):
                ext4.fill()  # the last operation may have freed space
                seen, on_ext4 = step(operation), real_step(operation)
                assert seen == on_ext4, f"{operation}\nours {seen}\next4 {on_ext4}"


def twice(check, *arguments):
    """Count only a failure that repeats, because any program's ``sync`` makes ext4 write at a time of its own."""
    try:
        check(*arguments)
    except AssertionError:
        check(*arguments)


def main(check, top, count, first_seed="0"):
    os.umask(0)
    top = Path(top).resolve()
    ext4 = Ext4(top)
    any_operations = st.lists(changes | syncs, min_size=4, max_size=16)

    @given(
        any_operations,
        st.lists(changes, min_size=2, max_size=8),
        st.integers(0, 8),
        st.just([]) | st.lists(st.tuples(file_operations.slots, st.integers(0, 3)), max_size=3),
        st.integers(0, 1000),
    )
    def power_loss(early, late, commit_at, written_back, loss_seed):
        twice(check_power_loss, top, ext4, early, late, commit_at, written_back, loss_seed)

    @given(any_operations, any_operations)
    def full(early, late):
        twice(check_full, top, ext4, early, late)

    options = settings(
        max_examples=int(count),
        deadline=None,
        database=None,
        report_multiple_bugs=False,
        suppress_health_check=list(HealthCheck),
    )
    seed(int(first_seed))(options({"power-loss": power_loss, "full": full}[check]))()


if __name__ == "__main__":
    main(*sys.argv[1:])
