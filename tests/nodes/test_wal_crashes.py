"""After a crash at any file operation, the log holds a prefix of its writes, with all that were synced.

The tests crash up to three times in a row, and assume only that a write within one sector is atomic.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import product

import pytest

from nodes.kernel import Record
from nodes.wal import Wal
from nodes.wal_files import SECTOR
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


def test_records_after_a_torn_snapshot_are_dropped_with_it() -> None:
    disk, wal, _ = opened()
    acknowledge(wal, 1)
    wal.compact([Value(20)])
    wal.append([Value(21)])
    assert after_power_loss(disk) == {(1,), (20, 21)}


@pytest.mark.parametrize("history", ["aas", "awsaws"])
def test_a_node_that_filled_its_disk_restarts_without_free_space(history: str) -> None:
    life = Life((), ((),))
    life.follow(history)
    life.disk.append("wal.tmp", bytes(5000))
    life.disk.free = 5
    with pytest.raises(OSError, match="No space left"):
        life.wal.append([Value(99)])
    wal = Wal(life.disk, Value)
    assert tuple(record.n for record in wal.recover()) == life.log
    assert not life.disk.exists("wal.tmp")
    life.disk.free = 100
    acknowledge(wal, 100)
    assert after_power_loss(life.disk) == {(*life.log, 100)}


def test_recovery_keeps_the_complete_snapshot_as_the_fallback_and_not_an_abandoned_one() -> None:
    life = Life((), ((),))
    life.follow("wswssbsw")
    disk, wal, log = opened(life.disk.state)
    acknowledge(wal, 5)
    assert [name for name in disk.list() if name.startswith("summary")] == ["summary.2", "summary.4"]
    disk.truncate("summary.4", SECTOR + 1)
    assert (log, opened(disk.state)[2]) == ((4,), (2, 3, 5))


Allowed = tuple[tuple[int, ...], ...]
"""the results that recovery may give: the log after the last synced write, and after each later one"""


class Life:
    """One process: it recovers the log and follows a history, in which each letter is a step.

    ``a`` appends a record, ``w`` writes a whole snapshot, ``b`` begins one in pieces and ``e`` ends it. ``s`` syncs.
    A capital letter is a sync, during which another thread takes that step.
    """

    def __init__(self, state: State, allowed: Allowed) -> None:
        self.disk, self.wal, self.log = opened(state)
        assert self.log in allowed
        self.moments = [(state, allowed) for state in self.disk.states]
        """each state that the disk went through, with what recovery may find after a crash in it"""
        self.disk.states.clear()
        self.allowed: Allowed = (self.log,)
        self.number = max((n for log in allowed for n in log), default=0)
        self.begun: tuple[int, int] | None = None
        """the record of the unfinished snapshot, and the length of the log when it began"""

    def follow(self, history: str) -> None:
        for step in history:
            if step == "s" or step.isupper():
                self.sync(step.lower().strip("s"))
            else:
                self.write(step)

    def write(self, step: str) -> None:
        self.number += 1
        records = [Value(self.number)]
        if step == "a":
            self.wal.append(records)
            self.log += (self.number,)
        elif step == "w":
            self.wal.compact(records)
            self.log, self.begun = (self.number,), None
        elif step == "b":
            self.wal.begin(records)
            self.begun = (-self.number, len(self.log))
            self.log += (self.number,)
        elif self.begun is not None:
            (summary, since), self.begun = self.begun, None
            self.wal.add([Value(summary)])
            self.wal.finish(records)
            self.log = (summary, *self.log[since:], self.number)
        self.allowed += (self.log,)
        self.note()

    def sync(self, meanwhile: str) -> None:
        covered = len(self.allowed) - 1

        def overtaken(name: str) -> None:
            del self.disk.fdatasync
            self.disk.fdatasync(name)
            self.note()
            self.write(meanwhile)

        if meanwhile:
            self.disk.fdatasync = overtaken
        self.wal.sync()
        vars(self.disk).pop("fdatasync", None)
        self.note()
        self.allowed = self.allowed[covered:]
        self.moments.append((self.disk.state, self.allowed))
        self.wal.mark_synced()
        self.note()

    def note(self) -> None:
        self.moments += [(state, self.allowed) for state in self.disk.states]
        self.disk.states.clear()


class Search:
    """Crashes a process at every moment, in every way. Each successor follows the next history and is crashed too."""

    def __init__(self, *, torn: bool) -> None:
        self.torn = torn
        self.seen: set[tuple[State, Allowed, tuple[str, ...]]] = set()

    def run(self, state: State, allowed: Allowed, histories: tuple[str, ...]) -> None:
        if (state, allowed, histories) in self.seen:
            return
        self.seen.add((state, allowed, histories))
        life = Life(state, allowed)
        if histories:
            life.follow(histories[0])
            for moment, possible in dict.fromkeys(life.moments):
                for left in (moment, *power_losses(moment, torn=self.torn)):
                    self.run(left, possible, histories[1:])


def histories(steps: str, length: int) -> Iterator[str]:
    return map("".join, product(steps, repeat=length))


def survives(*lives: tuple[str, ...], torn: bool) -> None:
    search = Search(torn=torn)
    for each in lives:
        search.run((), ((),), each)


def test_one_crash_in_any_history_of_two_steps() -> None:
    survives(*((history + "s",) for history in histories("awbesAW", 2)), torn=False)


@pytest.mark.parametrize("history", ["aasaa", "awas", "baeas", "wsaswsswss", "bsbesWss"])
def test_one_crash_with_torn_files(history: str) -> None:
    survives((history,), torn=True)


@pytest.mark.parametrize("history", ["asas", "was", "wswss"])
def test_a_second_crash_during_recovery_or_after_it(history: str) -> None:
    survives((history, "as"), torn=False)


def test_one_crash_in_three_snapshots_within_one_sync() -> None:
    survives(("wwwss",), torn=False)


@pytest.mark.nightly
@pytest.mark.parametrize("start", list(histories("awbsAW", 1)))
def test_one_crash_with_torn_files_in_any_history_of_three_steps(start: str) -> None:
    survives(*((start + rest + "ss",) for rest in histories("awbesAW", 2)), torn=True)


@pytest.mark.nightly
@pytest.mark.parametrize("start", list(histories("awbsW", 1)))
def test_two_crashes_in_any_history_of_three_steps(start: str) -> None:
    survives(*((start + rest + "ss", "as") for rest in histories("awbes", 2)), torn=False)


@pytest.mark.nightly
@pytest.mark.parametrize(
    "lives", [("asa", "a", "as"), ("was", "ws", "as"), ("wsws", "s", "ws")], ids="-".join
)
def test_three_crashes_with_torn_files(lives: tuple[str, ...]) -> None:
    survives(lives, torn=True)
