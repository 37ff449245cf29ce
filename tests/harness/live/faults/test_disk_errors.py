"""A full disk and failed syncs beneath a third-party system."""

from __future__ import annotations

import errno
import os
from pathlib import Path

import pytest

from harness.hunting.first_runs import first_runs
from harness.hunting.generate_long_run import drawn
from harness.hunting.space import search_space
from harness.live.faults.disk_errors import FaultyDisk
from harness.live.faults.unsynced import PAGE, Disk
from harness.planning.spec import RunSpec
from harness.running.run import execute
from nemeses.fault import Fault
from nemeses.port import DiskTrouble
from tests.harness.live.faults.test_unsynced import fresh, put

CLIENT = """
import os
from splitbrain.adapters import Embedded

__splitbrain__ = {{"workloads": ["g-set"]}}

class Client(Embedded):
    def open(self, directory):
        self.directory = directory

    def invoke(self, op):
        if op["type"] == "read":
            return [int(text) for file in self.directory.glob("*.done") if (text := file.read_text())]
        path = self.directory / str(op["element"])
        with path.open("wb", buffering=0) as file:
            if file.write(path.name.encode()) < len(path.name):
                return False
            try:
                os.fsync(file.fileno())
            except OSError:
                {on_error}
        path.rename(f"{{path}}.done")

    def close(self):
        pass
"""


def after_failed_sync(disk: Disk, data: bytes, offset: int) -> int:
    """Overwrite a synced page of ``a``, fail its sync, repeat the sync, and return the open file."""
    put(disk, "f", b"a" * PAGE, sync=True)
    faulty = FaultyDisk(disk)
    faulty.set(DiskTrouble(refuses="failed-sync"))
    fd = disk.open("f", os.O_RDWR)
    faulty.write(fd, data, offset)
    with pytest.raises(OSError, match=os.strerror(errno.EIO)):
        faulty.sync(fd, data_only=False)
    faulty.sync(fd, data_only=False)
    assert os.pread(fd, len(data), offset) == data
    return fd


@pytest.mark.parametrize(
    ("failed_at", "later_at", "expected"),
    [
        (0, None, b"a" * PAGE),
        (PAGE, None, b"a" * PAGE),
        (0, 1, b"bc" + b"a" * (PAGE - 2)),
        (PAGE, 0, b"c" + b"a" * (PAGE - 1)),
        (PAGE, 2 * PAGE, b"a" * PAGE + b"\0" * PAGE + b"c"),
    ],
    ids=["overwritten", "appended", "changed-again", "other-page", "hole"],
)
def test_a_failed_page_is_written_only_if_it_changes_again(
    tmp_path: Path, failed_at: int, later_at: int | None, expected: bytes
) -> None:
    disk = fresh(tmp_path)
    fd = after_failed_sync(disk, b"b", failed_at)
    if later_at is not None:
        disk.write(fd, b"c", later_at)
        disk.sync(fd)
    disk.close(fd)
    disk.drop_cache()
    assert Path(disk.at("f")).read_bytes() == expected


def test_a_full_disk_takes_part_of_one_write_and_rejects_the_rest(tmp_path: Path) -> None:
    disk = fresh(tmp_path)
    faulty = FaultyDisk(disk)
    fd = disk.open("f", os.O_RDWR | os.O_CREAT)
    faulty.set(DiskTrouble(refuses="full"))
    assert faulty.write(fd, b"abcd", 0) == 2
    with pytest.raises(OSError, match=os.strerror(errno.ENOSPC)):
        faulty.write(fd, b"cd", 2)
    faulty.set(DiskTrouble())
    assert faulty.write(fd, b"cd", 2) == 2
    disk.close(fd)


def spec_of(tmp_path: Path, on_error: str) -> RunSpec:
    file = tmp_path / "client.py"
    file.write_text(CLIENT.format(on_error=on_error))
    return RunSpec(system=str(file), env="process", nodes=1, workload="g-set", recovery_s=2)


@pytest.mark.needs("fuse")
def test_a_hunt_has_disk_errors_and_restarts_but_damages_no_data(tmp_path: Path) -> None:
    space = search_space(spec_of(tmp_path, "raise"), ["g-set"])
    assert {"disk:full", "disk:failed-sync", "restart:all"} <= {fault for _, fault in first_runs(space)}
    names = {name for number in range(100) for name in drawn(space, number, (), number).nemesis}
    assert {name for name in names if name.startswith("disk")} == {"disk:full", "disk:failed-sync"}


@pytest.mark.nightly
@pytest.mark.needs("fuse")
@pytest.mark.parametrize(
    ("shape", "on_error", "verdict"),
    [
        ("failed-sync", "os.fsync(file.fileno())", "invalid"),
        ("failed-sync", "os._exit(1)", "valid"),
        ("failed-sync", "return False", "valid"),
        ("full", "raise", "valid"),
    ],
)
def test_only_a_loss_of_acknowledged_data_fails(
    tmp_path: Path, shape: str, on_error: str, verdict: str
) -> None:
    spec = spec_of(tmp_path, on_error)
    spec.faults = [Fault(start_ms=1000, stop_ms=2500, family="disk", shape=shape, target="one")]
    spec.time_limit = 5
    outcome = execute(spec, tmp_path / "run", report=False)
    assert outcome.verdict == verdict, [(result.checker, result.why) for result in outcome.results]
