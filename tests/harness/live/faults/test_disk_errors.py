"""A full disk and failed syncs beneath a third-party system."""

from __future__ import annotations

import asyncio
import errno
import os
import subprocess
import sys
from pathlib import Path
from threading import Thread
from unittest.mock import AsyncMock, Mock

import pytest

from harness.hunting.recipes.long_runs import drawn
from harness.hunting.recipes.real.first_pass import fault_runs
from harness.hunting.search_space.space import search_space
from harness.live.faults.disk_errors import DiskCounts, FaultyDisk
from harness.live.faults.lazyfs import Lossy
from harness.live.faults.real_files import PAGE
from harness.live.faults.unsynced import Disk
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.running.run import execute
from nemeses.fault import Fault
from nemeses.port import DiskTrouble
from nemeses.types.disk import with_freed_space
from tests.harness.live.faults import disk_calls
from tests.harness.live.faults.unsynced_files import fresh, put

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


@pytest.mark.parametrize(("refuses", "overwrites"), [("full", True), ("full-cow", False)])
def test_a_full_disk_accepts_overwrites_unless_it_copies_on_write(
    tmp_path: Path, refuses: str, overwrites: bool
) -> None:
    disk = fresh(tmp_path)
    faulty = FaultyDisk(disk)
    fd = disk.open("f", os.O_RDWR | os.O_CREAT)
    disk.write(fd, bytes(PAGE), 0)
    disk.truncate(fd, 100 * PAGE)
    faulty.set(DiskTrouble(refuses=refuses))
    written = [
        disk_calls.outcome(faulty.write, fd, b"a", offset) for offset in (0, PAGE - 1, 50 * PAGE, 100 * PAGE)
    ]
    assert written == ["ok" if overwrites else "ENOSPC"] * 2 + ["ENOSPC"] * 2
    assert faulty.counts().refused == written.count("ENOSPC")
    assert faulty.counts().fitted == written.count("ok")
    disk.close(fd)


def spec_of(tmp_path: Path, on_error: str) -> RunSpec:
    file = tmp_path / "client.py"
    file.write_text(CLIENT.format(on_error=on_error))
    return RunSpec(system=str(file), env="process", nodes=1, workload="g-set", recovery_s=2)


@pytest.mark.needs("fuse")
def test_a_hunt_has_disk_errors_and_restarts_but_damages_no_data(tmp_path: Path) -> None:
    space = search_space(spec_of(tmp_path, "raise"), ["g-set"])
    assert {"disk:full", "disk:failed-sync", "restart:all"} <= {
        fault for run in fault_runs(space) for fault in run.faults
    }
    names = {name for number in range(100) for name in drawn(space, number, number).nemesis}
    assert {name for name in names if name.startswith("disk")} == {
        "disk:full",
        "disk:failed-sync",
        "disk:slow",
    }


@pytest.mark.needs("fuse")
@pytest.mark.parametrize("name", ["disk", "disk:full-cow"])
def test_a_hunt_fills_a_copy_on_write_disk_only_by_name(tmp_path: Path, name: str) -> None:
    space = search_space(spec_of(tmp_path, "raise"), ["g-set"], nemesis=[name])
    assert ("disk:full-cow" in space.faults["disk"]) == (name != "disk")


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


STUCK = """
    def invoke(self, op, stuck=[]):
        try:
            return False if stuck else self.serve(op)
        except OSError:
            stuck += [True] * {stays_stuck}
            raise
"""


@pytest.mark.nightly_except("stuck")
@pytest.mark.needs("fuse")
@pytest.mark.parametrize(
    ("on_error", "stays_stuck", "is_promised", "verdict", "listed"),
    [
        ("raise", True, False, "valid", ["restart-after-disk-error"]),
        ("raise", True, True, "invalid", []),
        ("raise", False, True, "valid", []),
        ("os._exit(1)", False, True, "valid", ["exit-in-fault"]),
    ],
    ids=["restarted", "stuck", "recovers", "exits"],
)
@pytest.mark.nightly_except("restarted", "recovers", "exits")
def test_a_restart_after_a_disk_error_is_listed_or_left_out(
    tmp_path, on_error, stays_stuck, is_promised, verdict, listed
):
    spec = spec_of(tmp_path, on_error)
    client = Path(spec.system)
    client.write_text(
        client.read_text().replace("def invoke", "def serve") + STUCK.format(stays_stuck=stays_stuck)
    )
    spec.faults = [Fault(start_ms=1000, stop_ms=2000, family="disk", shape="failed-sync", target="one")]
    spec.time_limit, spec.recovery_s = 4, 0.5
    spec.promises = {"recovers_from_disk_errors": is_promised}
    outcome = execute(spec, tmp_path / "run", report=False)
    [startup] = [result for result in outcome.results if result.checker == "startup"]
    assert outcome.verdict == verdict, [(result.checker, result.why) for result in outcome.results]
    assert sorted(one.type for one in startup.tolerated)[:1] == listed
    assert (startup.coverage["starts"] > 1) == bool(listed)
    assert is_promised or "EIO" in startup.tolerated[0].example


def test_each_open_descriptor_reports_a_failed_sync_once(tmp_path: Path) -> None:
    disk = fresh(tmp_path)
    other, closed, unrelated = (disk.open(name, os.O_RDWR | os.O_CREAT) for name in "ffg")
    first = after_failed_sync(disk, b"b", 0)
    disk.close(closed)
    later = disk.open("f", os.O_RDWR)
    with pytest.raises(OSError, match=os.strerror(errno.EIO)):
        disk.sync(other)
    for fd in (first, other, unrelated, later):
        disk.sync(fd)
        disk.close(fd)


def test_a_full_disk_accepts_writes_into_reserved_space_until_it_is_freed(tmp_path: Path) -> None:
    disk = fresh(tmp_path)
    faulty = FaultyDisk(disk)
    fd = disk.open("f", os.O_RDWR | os.O_CREAT)
    disk.allocate(fd, PAGE, PAGE, keeps_size=True)
    disk.allocate(fd, 0, PAGE)
    faulty.set(DiskTrouble(refuses="full"))
    assert faulty.write(fd, bytes(PAGE), 1) == PAGE
    assert faulty.counts().refused == 0
    assert faulty.write(fd, b"abcd", 2 * PAGE - 1) == 1
    disk.truncate(fd, PAGE)
    assert faulty.write(fd, b"abcd", 0) == 4
    with pytest.raises(OSError, match=os.strerror(errno.ENOSPC)):
        faulty.write(fd, b"a", PAGE)
    disk.close(fd)


@pytest.mark.parametrize("was_killed", [False, True])
def test_the_faults_of_a_node_alternate_between_reboots_and_restarts(
    tmp_path: Path, was_killed: bool
) -> None:
    disk = Lossy("n0", tmp_path, may_fail=True)
    disk.open = AsyncMock()
    disk._counts = AsyncMock(return_value=DiskCounts(has_stale_cache=True))
    for is_reboot in (was_killed, not was_killed, was_killed):
        for refuses in ("failed-sync", ""):
            asyncio.run(disk.set_trouble(DiskTrouble(refuses=refuses)))
            assert asyncio.run(disk.prepare_start(was_killed=was_killed)) == is_reboot


LOG = """
import os, threading
from splitbrain.adapters import Embedded

__splitbrain__ = {{"workloads": ["g-set"]}}
lock, elements, fd = threading.Lock(), [], None

def store(position):
    os.pwrite(fd, b"%4096d" % elements[position], 4096 * position)
    try:
        os.fsync(fd)
    except OSError:
        os._exit(1)

class Client(Embedded):
    def open(self, directory):
        global fd
        with lock:
            if fd is None:
                fd = os.open(directory / "log", os.O_RDWR | os.O_CREAT)
                {before}
                while (record := os.read(fd, 4096)).startswith(b" "):
                    elements.append(int(record))
                {after}

    def invoke(self, op):
        with lock:
            if op["type"] == "read":
                return list(elements)
            elements.append(op["element"])
            store(len(elements) - 1)

    def close(self):
        pass
"""


@pytest.mark.nightly
@pytest.mark.needs("fuse", "seccomp")
@pytest.mark.parametrize(
    ("before", "after", "verdict"),
    [
        ("", "os.fsync(fd)", "invalid"),
        ("", "elements and store(len(elements) - 1)", "valid"),
        ("os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)", "", "valid"),
    ],
    ids=["trusts-the-cache", "rewrites", "evicts"],
)
def test_a_recovery_from_the_cache_loses_data_at_a_later_reboot(
    tmp_path: Path, before: str, after: str, verdict: str
) -> None:
    spec = spec_of(tmp_path, "")
    Path(spec.system).write_text(LOG.format(before=before, after=after))
    spec.faults = [Fault(start_ms=1000, stop_ms=2500, family="disk", shape="failed-sync", target="one")]
    spec.time_limit = 8
    outcome = execute(spec, tmp_path / "run", report=False)
    found = {anomaly.type for result in outcome.results for anomaly in result.anomalies}
    assert (outcome.verdict, "lost" in found) == (verdict, verdict == "invalid"), found


def test_a_stalled_sync_ends_with_its_fault():
    disk = FaultyDisk(Mock())
    disk.set(DiskTrouble(delay_us=3600 * 10**6))
    syncing = Thread(target=disk.sync, args=(0,), kwargs={"data_only": False}, daemon=True)
    syncing.start()
    syncing.join(0.05)
    assert disk.counts().syncs == 0
    disk.set(DiskTrouble())
    syncing.join(30)
    assert disk.counts().syncs == 1


@pytest.mark.parametrize("full_ms", [0, 50])
def test_space_is_freed_only_after_an_error_and_only_if_the_fault_says_so(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, full_ms: int
) -> None:
    clock = Mock(return_value=0.0)
    monkeypatch.setattr("harness.live.faults.disk_errors.time", Mock(monotonic=clock))
    faulty = FaultyDisk(fresh(tmp_path))
    faulty.set(DiskTrouble(refuses="full", full_ms=full_ms))
    for now_s in (10.0, 10.04):
        clock.return_value = now_s
        with pytest.raises(OSError, match=os.strerror(errno.ENOSPC)):
            faulty.check_writable(needs_space=True)
    clock.return_value = 10.06
    assert faulty.is_full == (not full_ms)
    faulty.set(DiskTrouble(refuses="full", full_ms=full_ms))
    assert faulty.is_full


@pytest.mark.parametrize(("shape", "expected"), [("full", {True, False}), ("read-only", {False})])
def test_some_generated_full_disks_get_space_again(shape: str, expected: set[bool]) -> None:
    fault = Fault(start_ms=0, stop_ms=1000, family="disk", shape=shape, target="one")
    stream = Streams(1).stream("space")
    assert {"full_ms" in with_freed_space(fault, stream).parameters for _ in range(20)} == expected


RETRYING_WRITER = """
import os, sys
fd, errors = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT), 0
while True:
    try:
        os.write(fd, b"x")
        sys.exit(not errors)
    except OSError:
        errors += 1
"""


@pytest.mark.needs("fuse")
def test_a_node_that_wrote_again_after_an_error_is_still_due_for_a_restart(tmp_path: Path) -> None:
    async def main() -> tuple[int, str]:
        disk = Lossy("n0", tmp_path / "data", may_fail=True)
        try:
            await disk.set_trouble(DiskTrouble(refuses="full", full_ms=10))
            command = [sys.executable, "-c", RETRYING_WRITER, str(tmp_path / "data" / "f")]
            writer = await asyncio.to_thread(subprocess.run, command, timeout=60)
            return writer.returncode, await disk.set_trouble(DiskTrouble())
        finally:
            await disk.close()

    (tmp_path / "data").mkdir()
    assert asyncio.run(main()) == (0, "full")
