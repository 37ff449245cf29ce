"""After a crash at any file operation, the log holds a prefix of its writes, with all that were synced."""

from __future__ import annotations

from nodes.kernel import Record
from nodes.wal import Wal
from tests.nodes.crashing_disk import CrashingDisk, State, power_losses


class Value(Record, frozen=True):
    n: int


def opened(state: State = ()) -> tuple[CrashingDisk, Wal, tuple[int, ...]]:
    disk = CrashingDisk(state)
    wal = Wal(disk, Value)
    return disk, wal, tuple(record.n for record in wal.recover())


def acknowledge(wal: Wal, *numbers: int) -> None:
    for n in numbers:
        wal.append([Value(n)])
        wal.sync()
        wal.mark_synced()


def after_power_loss(disk: CrashingDisk) -> set[tuple[int, ...]]:
    return {opened(state)[2] for state in power_losses(disk.state, torn=False)}


def test_snapshots_that_a_kill_left_unsynced_do_not_hide_later_records() -> None:
    disk, wal, _ = opened()
    for n in (1, 2, 3):
        wal.compact([Value(n)])
    disk, wal, _ = opened(disk.state)
    acknowledge(wal, 4, 5)
    assert after_power_loss(disk) == {(3, 4, 5)}


def test_a_torn_segment_before_the_latest_snapshot_is_ignored() -> None:
    """Earlier releases could leave such a directory."""
    disk, wal, _ = opened()
    first = disk.read("wal")
    for n in (1, 2, 3):
        wal.compact([Value(n)])
    wal.append([Value(4)])
    left = {**dict(disk.state), "wal": ((first,),), "wal.1": ((b"",),)}
    assert opened(tuple(left.items()))[2] == (3, 4)


def test_a_log_whose_creation_was_killed_keeps_its_name() -> None:
    for state in opened()[0].states:
        disk, wal, _ = opened(state)
        acknowledge(wal, 1)
        assert after_power_loss(disk) == {(1,)}
