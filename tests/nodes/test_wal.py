"""The write-ahead log: nothing that was fsynced is ever lost in silence."""

import os
import struct
import zlib
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from nodes.files import DirectoryInUseError, RealFiles
from nodes.kernel import Record
from nodes.wal import Wal
from nodes.wal_files import SECTOR, WalCorruptError, frame, header, marker
from tests.nodes.memory_disk import Memory


class Term(Record, frozen=True):
    term: int
    vote: str | None


class Entry(Record, frozen=True):
    index: int
    command: bytes


Records = Term | Entry

SYNCED: list[Record] = [Term(1, "n0"), Entry(1, b"x"), Entry(2, b"y" * 40), Term(2, None)]
UNSYNCED: list[Record] = [Entry(3, b"z"), Entry(4, b"w" * 30)]


def recover(content: bytes) -> list[Record]:
    return Wal(Memory({"wal": content}), Records).recover()


def image(synced: list[Record], unsynced: list[Record]) -> tuple[bytes, int]:
    """Return the bytes of a log, and the end of its synced part."""
    files = Memory()
    wal = Wal(files, Records)
    wal.recover()
    for record in synced:
        wal.append([record])
    wal.sync()
    wal.mark_synced()
    end = wal.end
    for record in unsynced:
        wal.append([record])
    return files.files["wal"], end


def test_a_missing_file_is_an_empty_log_and_is_created_durably() -> None:
    files = Memory()
    assert Wal(files, Records).recover() == []
    assert files.calls == [
        ("append", "wal.tmp"),
        ("fdatasync", "wal.tmp"),
        ("rename", "wal.tmp", "wal"),
        ("sync_directory",),
    ]


def test_records_come_back_in_order_over_many_incarnations() -> None:
    files = Memory()
    for i in range(4):
        wal = Wal(files, Records)
        assert wal.recover() == SYNCED[:i]
        wal.append([SYNCED[i]])
        wal.sync()
        wal.mark_synced()
    assert Wal(files, Records).recover() == SYNCED


def test_a_file_cut_at_any_byte_recovers_what_was_synced_or_refuses() -> None:
    content, end = image(SYNCED, UNSYNCED)
    for cut in range(len(content)):
        if cut < end:
            with pytest.raises(
                WalCorruptError, match=rf"^wal: corrupt at byte \d+: .*{'' if cut else 'header'}"
            ):
                recover(content[:cut])
        else:
            got = recover(content[:cut])
            assert got == (SYNCED + UNSYNCED)[: len(got)]
            assert len(got) >= len(SYNCED)
    assert recover(content) == SYNCED + UNSYNCED


@pytest.mark.parametrize("mask", [0x01, 0x80, 0xFF])
def test_any_byte_flipped_recovers_what_was_synced_or_refuses(mask: int) -> None:
    content, end = image(SYNCED, UNSYNCED)
    refused = 0
    for at in range(len(content)):
        bad = bytearray(content)
        bad[at] ^= mask
        try:
            got = recover(bytes(bad))
        except WalCorruptError:
            refused += 1
            assert at < end
        else:
            assert got == (SYNCED + UNSYNCED)[: len(got)]
            assert len(got) >= len(SYNCED)
    # every byte of the header's fields and of the synced frames is covered by a checksum
    assert refused == 28 + end - SECTOR


def test_damage_to_unused_header_bytes_stays_harmless_once_a_compaction_has_begun() -> None:
    content, _ = image(SYNCED, [])
    for at in range(28, SECTOR):
        bad = bytearray(content)
        bad[at] ^= 1
        files = Memory({"wal": bytes(bad)})
        wal = Wal(files, Records)
        assert wal.recover() == SYNCED
        wal.begin()
        synced(wal)
        assert Wal(files, Records).recover() == SYNCED


def test_every_sector_of_an_unsynced_tail_may_be_missing() -> None:
    tail: list[Record] = [Entry(i, bytes([i]) * 700) for i in range(3, 6)]
    content, end = image(SYNCED, tail)
    first = end // SECTOR
    last = len(content) // SECTOR
    for lost in range(first, last + 1):
        torn = bytearray(content)
        start = max(end, lost * SECTOR)
        stop = min(len(torn), (lost + 1) * SECTOR)
        torn[start:stop] = bytes(stop - start)
        got = recover(bytes(torn))
        assert got[: len(SYNCED)] == SYNCED
        assert got == (SYNCED + tail)[: len(got)]
        assert len(got) < len(SYNCED + tail)


def test_a_lost_marker_loses_no_record() -> None:
    """A power loss can keep the data of the last sync and lose the marker that follows it."""
    content, _ = image(SYNCED, [])
    old, _ = image([], [])
    assert recover(old[:SECTOR] + content[SECTOR:]) == SYNCED


def test_what_recovery_returns_is_durable_first() -> None:
    content, _ = image(SYNCED, UNSYNCED)
    files = Memory({"wal": content})
    Wal(files, Records).recover()
    assert files.calls == [("pwrite", "wal"), ("fdatasync", "wal"), ("sync_directory",), ("pwrite", "wal")]
    content, _ = image(SYNCED, [])
    files = Memory({"wal": content})
    Wal(files, Records).recover()
    assert files.calls == [("fdatasync", "wal"), ("sync_directory",)], "nothing is written"


def test_a_torn_tail_is_gone_for_good_and_the_log_goes_on() -> None:
    content, end = image(SYNCED, UNSYNCED)
    files = Memory({"wal": content[:-1], "wal.tmp": b"left over"})
    wal = Wal(files, Records)
    assert wal.recover() == SYNCED + UNSYNCED[:1]
    assert files.calls[1:4] == [("fdatasync", "wal.tmp"), ("rename", "wal.tmp", "wal"), ("sync_directory",)]
    wal.append([Term(9, "n2")])
    wal.sync()
    wal.mark_synced()
    assert Wal(files, Records).recover() == [*SYNCED, UNSYNCED[0], Term(9, "n2")]
    assert files.list() == ["wal"]
    assert end < wal.end


def test_the_marker_covers_what_was_appended_before_the_sync_began() -> None:
    files = Memory()
    wal = Wal(files, Records)
    wal.recover()
    wal.append(SYNCED)
    before = wal.end
    original = files.fdatasync

    def slow(name: str) -> None:
        wal.append(UNSYNCED)
        original(name)

    files.fdatasync = slow
    wal.sync()
    assert wal.synced == (0, before) < (0, wal.end)


def test_records_of_another_system_are_refused() -> None:
    content, _ = image(SYNCED, [])
    with pytest.raises(WalCorruptError, match="another system"):
        Wal(Memory({"wal": content}), Term).recover()


def test_a_record_that_is_nested_too_deeply_is_reported_as_corrupt() -> None:
    content, _ = image(SYNCED, [])
    deep = b"\x94\xa4Term\x01\xc0" + b"\x91" * 2_000_000 + b"\xc0"  # Python 3.14 follows 100,000 levels
    with pytest.raises(WalCorruptError, match="cannot be decoded"):
        recover(content + frame([msgspec.Raw(deep)]))


@settings(max_examples=60, deadline=None)
@given(
    st.lists(
        st.lists(st.builds(Entry, st.integers(0, 2**40), st.binary(max_size=600)), max_size=3), max_size=6
    ),
    st.data(),
)
def test_any_torn_tail_recovers_a_prefix_of_whole_batches(
    batches: list[list[Entry]], data: st.DataObject
) -> None:
    files = Memory()
    wal = Wal(files, Records)
    wal.recover()
    synced = data.draw(st.integers(0, len(batches)))
    ends = []
    for i, batch in enumerate(batches):
        if i == synced:
            wal.sync()
            wal.mark_synced()
        wal.append(batch)
        ends.append(wal.end)
    if synced == len(batches):
        wal.sync()
        wal.mark_synced()
    content = files.files["wal"]
    cut = data.draw(st.integers(ends[synced - 1] if synced else SECTOR, len(content)))
    whole = sum(end <= cut for end in ends)
    assert recover(content[:cut]) == [record for batch in batches[:whole] for record in batch]


def test_real_files_survive_closing_and_renaming(tmp_path: Path) -> None:
    files = RealFiles(tmp_path / "data")
    wal = Wal(files, Records)
    assert wal.recover() == []
    wal.append(SYNCED)
    wal.sync()
    wal.mark_synced()
    wal.append(UNSYNCED)
    files.close()
    path = tmp_path / "data" / "wal"
    os.truncate(path, path.stat().st_size - 3)
    again = RealFiles(tmp_path / "data")
    wal = Wal(again, Records)
    assert wal.recover() == SYNCED
    wal.append(UNSYNCED)
    wal.sync()
    wal.mark_synced()
    assert again.list() == ["wal"]
    again.close()
    assert recover(path.read_bytes()) == SYNCED + UNSYNCED


@pytest.mark.parametrize("created", ["", "a/b/data"], ids=["new", "left by a kill"])
def test_the_path_to_a_new_log_is_durable(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, created: str
) -> None:
    (tmp_path / created).mkdir(parents=True, exist_ok=True)
    directories = set()
    monkeypatch.setattr(os, "fsync", lambda fd: directories.add(os.fstat(fd).st_ino))
    RealFiles(tmp_path / "a/b/data").close()
    assert directories >= {(tmp_path / parent).stat().st_ino for parent in ("", "a", "a/b")}


def test_a_directory_has_one_owner(tmp_path: Path) -> None:
    files = RealFiles(tmp_path)
    with pytest.raises(DirectoryInUseError, match="in use"):
        RealFiles(tmp_path)
    files.close()
    RealFiles(tmp_path).close()


def compacted(records: list[Record]) -> tuple[Memory, Wal]:
    """Return a log of SYNCED that was compacted to ``records``."""
    files = Memory()
    wal = Wal(files, Records)
    wal.recover()
    wal.append(SYNCED)
    wal.compact(records)
    synced(wal)
    return files, wal


def synced(wal: Wal) -> None:
    wal.sync()
    wal.mark_synced()


def test_a_summary_stands_for_all_before_it() -> None:
    files, wal = compacted([Term(7, "n1")])
    assert files.list() == ["summary.1", "wal", "wal.1"]
    wal.append([Term(8, None)])
    synced(wal)
    assert Wal(files, Records).recover() == [Term(7, "n1"), Term(8, None)]
    again = Wal(files, Records)
    again.recover()
    again.compact([Term(9, None)])
    synced(again)
    assert Wal(files, Records).recover() == [Term(9, None)]
    again.append([Term(10, None)])
    files.files["wal.2"] = files.files["wal.2"][:-1]
    assert Wal(files, Records).recover() == [Term(9, None)], "a torn tail goes, the summary stays"
    assert Wal(files, Records).recover() == [Term(9, None)]


def test_the_last_two_summaries_are_kept_and_the_log_since_the_older_one() -> None:
    files, wal = compacted([Term(7, "n1")])
    for n in range(2, 5):
        wal.append([Term(n, None)])
        wal.compact([Term(70 + n, None)])
        synced(wal)
        wal.append([Term(80 + n, None)])
        synced(wal)
        assert files.list() == [f"summary.{n - 1}", f"summary.{n}", "wal", f"wal.{n - 1}", f"wal.{n}"]
        assert len(files.files["wal"]) == SECTOR, "for earlier versions, which refuse it"
    again = Wal(files, Records)
    assert again.recover() == [Term(74, None), Term(84, None)]
    again.compact([Term(9, None)])
    synced(again)
    synced(again)
    assert files.list() == ["summary.4", "summary.5", "wal", "wal.4", "wal.5"]
    for name in ("summary.4", "summary.5"):
        del files.files[name]
    with pytest.raises(WalCorruptError, match=r"^summary\.5: .*byte 0: .*missing"):
        Wal(files, Records).recover()


def piecewise() -> tuple[Memory, Wal]:
    """Write a summary in pieces while the log goes on."""
    files = Memory()
    wal = Wal(files, Records)
    wal.recover()
    wal.append(SYNCED)
    synced(wal)
    wal.write([Term(2, None)], "begins")
    for n in range(3):
        wal.write([Entry(n, b"piece")], "goes on")
        wal.write([Entry(10 + n, b"new")], "")
        synced(wal)
    return files, wal


def test_a_summary_in_pieces_counts_once_it_is_whole() -> None:
    files, wal = piecewise()
    new = [Entry(10 + n, b"new") for n in range(3)]
    copy = Memory(files.files)
    assert Wal(copy, Records).recover() == [*SYNCED, Term(2, None), *new]
    assert copy.list() == ["wal", "wal.1"], "what was left unfinished is removed"
    wal.write([Term(3, None)], "ends")
    synced(wal)
    wal.write([Term(4, None)], "")
    synced(wal)
    pieces = [Entry(n, b"piece") for n in range(3)]
    assert Wal(files, Records).recover() == [*pieces, Term(2, None), *new, Term(3, None), Term(4, None)]


@pytest.mark.parametrize("mask", [0x01, 0xFF])
def test_a_damaged_summary_is_replaced_by_the_one_before_it_and_the_log_since_that(mask: int) -> None:
    files, wal = compacted([Term(7, "n1")])
    wal.append([Term(8, None)])
    wal.compact([Term(9, None)])
    wal.append([Term(10, None)])
    synced(wal)
    for at in [*range(28), *range(SECTOR, len(files.files["summary.2"]))]:
        bad = Memory(files.files)
        bad.pwrite("summary.2", at, bytes([files.files["summary.2"][at] ^ mask]))
        assert Wal(bad, Records).recover() == [Term(7, "n1"), Term(8, None), Term(10, None)]
        assert Wal(bad, Records).recover() == [Term(7, "n1"), Term(8, None), Term(10, None)]
    both = Memory({name: data for name, data in files.files.items() if not name.startswith("summary")})
    del both.files["wal"]
    with pytest.raises(WalCorruptError, match=r"^summary\.2: .*byte 0: .*missing"):
        Wal(both, Records).recover()


def test_without_a_summary_the_log_goes_on_if_it_can_do_alone() -> None:
    files, wal = piecewise()
    wal.write([Term(3, None)], "ends")
    synced(wal)
    new = [Entry(10 + n, b"new") for n in range(3)]
    bad = Memory({"wal.1": files.files["wal.1"]})
    assert Wal(bad, Records).recover() == [Term(2, None), *new, Term(3, None)]


def test_a_log_that_goes_on_in_a_file_that_is_gone_is_refused() -> None:
    files, _ = compacted([Term(7, "n1")])
    for damage in (None, b"", bytes(SECTOR)):
        bad = Memory({"wal": files.files["wal"], **({} if damage is None else {"wal.1": damage})})
        with pytest.raises(WalCorruptError, match=r"^wal\.1: corrupt at byte \d+: "):
            Wal(bad, Records).recover()


class Dying(Memory):
    """A disk whose process is killed after ``left`` more operations."""

    left = 1 << 30

    def __getattribute__(self, name: str) -> Any:
        if name in ("append", "fdatasync", "rename", "sync_directory", "pwrite", "remove"):
            if self.left == 0:
                raise KeyboardInterrupt
            self.left -= 1
        return super().__getattribute__(name)


def test_a_node_that_dies_while_it_compacts_has_the_old_log_or_the_new_one() -> None:
    new: list[Record] = [Term(7, "n1")]
    outcomes = []
    for operations in range(16):
        files = Dying()
        wal = Wal(files, Records)
        wal.recover()
        wal.append(SYNCED)
        files.left = operations
        with suppress(KeyboardInterrupt):
            wal.compact(new)
            synced(wal)
            synced(wal)
        copy = Memory(files.files)
        outcomes.append(Wal(copy, Records).recover())
        assert Wal(copy, Records).recover() == outcomes[-1]
    whole = outcomes.index(new)
    assert outcomes == [SYNCED] * whole + [new] * (16 - whole)


def test_a_log_of_a_later_version_is_left_alone() -> None:
    content, _ = image(SYNCED, [])
    later = struct.pack("<8sI", b"splitwal", 4)
    files = Memory({"wal": later + struct.pack("<I", zlib.crc32(later)) + content[16:]})
    with pytest.raises(
        WalCorruptError,
        match=r"^wal: .*later version.*format 4.*1 to 3$",
    ):
        Wal(files, Records).recover()
    assert files.calls == []


def test_a_last_segment_of_a_later_version_is_not_taken_for_a_torn_one() -> None:
    content, _ = image(SYNCED, [])
    files = Memory({"wal": content, "wal.1": header(4, SECTOR).ljust(SECTOR, b"\0")})
    with pytest.raises(WalCorruptError, match=r"^wal\.1: .*later version.*format 4"):
        Wal(files, Records).recover()
    assert files.list() == ["wal", "wal.1"]


def test_a_snapshot_without_any_segment_is_not_an_empty_log() -> None:
    files, _ = compacted([Term(7, "n1")])
    with pytest.raises(WalCorruptError, match=r"^wal: .*byte 0: .*missing"):
        Wal(Memory({"summary.1": files.files["summary.1"]}), Records).recover()


def test_a_log_of_format_2_whose_snapshot_ends_beyond_the_file_is_corrupt() -> None:
    """What is appended to it would count as a part of the snapshot."""
    content, end = image(SYNCED[:1], [])
    fields = header(2, end) + marker(end + 3)
    with pytest.raises(WalCorruptError, match="format 2 log"):
        recover(fields + content[len(fields) :])
