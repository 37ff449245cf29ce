"""Compares what the file system keeps after a power loss with an oracle that copies everything."""

from __future__ import annotations

import os
import tempfile
from pathlib import Path

import msgspec
import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from harness.live.faults import journal
from harness.live.faults.real_files import BLOCK, PAGE
from harness.live.faults.unsynced import FILES_MAX, PATH_MAX, Disk, Lost, LostFile
from harness.planning.random_streams import Streams
from tests.harness.live.faults.unsynced_files import fresh, put
from tests.needs.privileges import accessing_files_as
from tests.sample_size import sized

GONE, SURVIVES = 2, 0


class Fates:
    """What a power loss spares. ``names``: whether the journal survives; ``torn``: whether parts of files do."""

    def __init__(self, names: int = GONE, torn: int = 0) -> None:
        self.fates = {(0, 3): names, (0, 1): torn}

    def between(self, low: int, high: int) -> int:
        return self.fates[low, high]


@pytest.fixture
def disk(tmp_path: Path) -> Disk:
    return fresh(tmp_path)


def contents(disk: Disk) -> dict[str, bytes]:
    root = Path(disk.root)
    return {str(p.relative_to(root)): p.read_bytes() for p in sorted(root.rglob("*")) if p.is_file()}


def test_what_was_fsynced_survives_and_what_was_not_is_gone(disk: Disk) -> None:
    put(disk, "log", b"synced", sync=True)
    put(disk, "log", b"more", at=6)
    put(disk, "log", b"S")
    assert contents(disk) == {"log": b"Syncedmore"}
    lost = disk.lose(Fates())
    assert contents(disk) == {"log": b"synced"}
    assert lost == Lost(lost_bytes=5, lost_writes=2, syncs=1, lost_files=1, files=[LostFile("log", 5, 6)])


@pytest.mark.parametrize(("names", "size"), [(SURVIVES, 0), (GONE, 3)])
def test_a_file_that_was_replaced_without_a_sync_is_named(disk: Disk, names: int, size: int) -> None:
    disk.mkdir("etc", 0o755)
    put(disk, "etc/conf", b"old", sync=True)
    put(disk, "etc/next", b"newer")
    disk.rename("etc/next", "etc/conf")
    assert disk.lose(Fates(names)).files == [LostFile("etc/conf", 5, size)]


def test_few_files_are_named_and_an_emptied_one_comes_first(disk: Disk) -> None:
    for number in range(FILES_MAX):
        put(disk, f"log{number}", b"x", sync=True)
    for number in range(FILES_MAX):
        put(disk, f"log{number}", b"x" * (10 + number), at=1)
    put(disk, "state", b"x")
    lost = disk.lose(Fates(SURVIVES))
    assert (lost.lost_files, len(lost.files)) == (FILES_MAX + 1, FILES_MAX)
    assert [file.path for file in lost.files[:2]] == ["state", f"log{FILES_MAX - 1}"]


def test_any_name_of_a_lost_file_can_be_recorded(disk: Disk) -> None:
    put(disk, os.fsdecode(b"a" * 240 + b"\xff\n.db"), b"data")
    [file] = msgspec.json.decode(msgspec.json.encode(disk.lose(Fates())), type=Lost).files
    assert (len(file.path), file.path[-3:], file.size) == (PATH_MAX, ".db", None)


def test_a_file_that_was_cut_short_is_whole_again(disk: Disk) -> None:
    put(disk, "db", b"x" * 3 * PAGE, sync=True)
    fd = disk.open("db", os.O_RDWR | os.O_TRUNC)
    disk.write(fd, b"new", 5)
    disk.close(fd)
    assert disk.lose(Fates()).lost_bytes == 3 * PAGE
    assert contents(disk) == {"db": b"x" * 3 * PAGE}


def outcomes(tmp_path: Path, act, count: int = 60) -> list[dict[str, bytes]]:
    """Return the different contents that power losses leave after ``act`` has used a new disk."""
    found = []
    for seed in range(count):
        (place := tmp_path / str(seed)).mkdir()
        act(disk := fresh(place))
        disk.lose(Streams(seed).stream("unsynced"))
        if contents(disk) not in found:
            found.append(contents(disk))
    return found


def test_a_rewritten_file_may_be_empty_once_the_journal_is_committed(tmp_path: Path) -> None:
    def act(disk: Disk) -> None:
        put(disk, "state", b"term=1", sync=True)
        put(disk, "state", b"term=2", flags=os.O_TRUNC)
        put(disk, "other", b"x", sync=True)

    assert {left["state"] for left in outcomes(tmp_path, act)} == {b"", b"term=2"}


def test_a_truncated_log_is_whole_or_has_nothing_of_its_old_contents(tmp_path: Path) -> None:
    def act(disk: Disk) -> None:
        put(disk, "wal", b"o" * 5000, sync=True)
        put(disk, "wal", b"n" * 1000, flags=os.O_TRUNC)

    logs = {left["wal"] for left in outcomes(tmp_path, act, 200)}
    assert logs == {b"o" * 5000, b"", b"n" * BLOCK, b"n" * 1000}


def test_a_lost_append_may_leave_zeros_up_to_the_end_of_its_first_page(tmp_path: Path) -> None:
    def act(disk: Disk) -> None:
        put(disk, "log", b"synced", sync=True)
        put(disk, "log", b"n" * 2 * PAGE, at=6)

    padded = [left["log"] for left in outcomes(tmp_path, act, 100) if b"\0" in left["log"]]
    assert padded == [b"synced".ljust(PAGE, b"\0")]


def test_small_appends_are_never_torn_within_a_block(tmp_path: Path) -> None:
    def act(disk: Disk) -> None:
        put(disk, "log", b"aa", sync=True)
        put(disk, "log", b"bb", at=2)
        put(disk, "log", b"cc", at=4)

    logs = {left["log"] for left in outcomes(tmp_path, act, 300)}
    assert logs == {b"aa", b"aabb", b"aabbcc", b"aa\0\0", b"aa\0\0\0\0", b"aabb\0\0"}


def test_any_prefix_of_the_journal_may_survive(tmp_path: Path) -> None:
    def act(disk: Disk) -> None:
        put(disk, "old", b"", sync=True)
        disk.unlink("old")
        put(disk, "new", b"")

    assert sorted(list(left) for left in outcomes(tmp_path, act)) == [[], ["new"], ["old"]]


def test_a_removal_that_fails_does_not_change_its_directory(disk: Disk) -> None:
    disk.mkdir("d", 0o755)
    put(disk, "d/a", b"", sync=True)
    put(disk, "d/b", b"")
    with pytest.raises(OSError, match="not empty"):
        disk.rmdir("d")
    disk.sync_folder("")
    disk.lose(Fates())
    assert list(contents(disk)) == ["d/a"]


def test_a_full_journal_commits(disk: Disk, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(journal, "SAVED_BYTES_MAX", PAGE)
    put(disk, "file", b"x" * 2 * PAGE, sync=True)
    put(disk, "file", b"", flags=os.O_TRUNC)
    put(disk, "next", b"")
    disk.lose(Fates())
    assert contents(disk) == {"file": b""}


@pytest.mark.needs("root")
@pytest.mark.parametrize("mode", [0o444, 0o200, 0])
def test_an_ordinary_user_can_lose_a_protected_file(tmp_path: Path, mode: int) -> None:
    top = os.open(tmp_path, os.O_RDONLY)
    tmp_path.chmod(0o777)
    with accessing_files_as(65534):
        disk = fresh(Path(f"/proc/self/fd/{top}"))
        disk.mkdir("objects", 0o755)
        fd = disk.open("objects/segment", os.O_WRONLY | os.O_CREAT, mode)
        disk.chmod("objects", 0o500)
        with pytest.raises(PermissionError):
            Path(f"/proc/self/fd/{top}/data/objects/other").touch()
        disk.sync_folder("objects")
        disk.write(fd, b"data", 0)
        disk.close(fd)
        assert disk.lose(Fates()).files == [LostFile("objects/segment", 4, 0)]
    os.close(top)
    modes = [(tmp_path / "data" / path).stat().st_mode & 0o777 for path in ("objects", "objects/segment")]
    assert modes == [0o500, mode]


def test_what_was_reserved_and_not_written_is_no_loss(disk: Disk) -> None:
    for name in ("wal", "next"):
        put(disk, name, b"log", sync=name == "wal")
        fd = disk.open(name, os.O_RDWR)
        disk.truncate(fd, 64 << 20)
        disk.write(fd, b"more", 1 << 20)
        disk.close(fd)
    assert disk.lose(Fates()).lost_bytes == 4 + 3 + 4


def test_a_truncated_sparse_file_gets_its_data_and_holes_back(disk: Disk) -> None:
    put(disk, "log", b"head", sync=True)
    put(disk, "log", b"tail", at=1 << 20, sync=True)
    before = contents(disk)
    put(disk, "log", b"in a hole", at=1 << 16, flags=os.O_TRUNC)
    disk.lose(Fates())
    assert contents(disk) == before


def test_a_failed_sync_of_an_append_keeps_the_synced_part_of_its_page(disk: Disk) -> None:
    put(disk, "log", b"synced", sync=True)
    fd = disk.open("log", os.O_RDWR)
    disk.write(fd, b"failed", 6)
    assert disk.fail_sync(fd)
    disk.write(fd, b"later", 4096)
    disk.sync(fd)
    disk.close(fd)
    disk.drop_cache()
    assert contents(disk) == {"log": b"synced".ljust(4096, b"\0") + b"later"}


class Clock:
    def __init__(self) -> None:
        self.s = 0.0

    def __call__(self) -> float:
        return self.s


def test_a_kernel_writes_back_what_is_half_a_minute_old(tmp_path: Path) -> None:
    (tmp_path / "data").mkdir()
    clock = Clock()
    disk = Disk(str(tmp_path / "data"), tmp_path / "limbo", 30, clock)
    put(disk, "log", b"old")
    clock.s = 20
    put(disk, "log", b"er", at=3)  # goes with the older change
    clock.s = 31
    put(disk, "log", b"new", at=5)
    put(disk, "young", b"")
    clock.s = 60
    assert disk.lose(Fates()).lost_bytes == 3
    assert contents(disk) == {"log": b"older"}
    put(disk, "late", b"late")
    clock.s = 91
    assert disk.lose(Fates()) == Lost()
    assert contents(disk) == {"log": b"older", "late": b"late"}


def test_a_new_file_is_gone_with_its_name_or_empty_if_that_survives(tmp_path: Path) -> None:
    for names, left in ((GONE, {}), (SURVIVES, {"new": b""})):
        place = tmp_path / str(names)
        place.mkdir()
        disk = fresh(place)
        put(disk, "new", b"unsynced")
        lost = disk.lose(Fates(names))
        assert contents(disk) == left
        assert lost.lost_bytes == 8
        assert lost.lost_names == (names == GONE)


def test_a_rename_is_durable_with_its_folder_and_undone_without(disk: Disk) -> None:
    put(disk, "current", b"old", sync=True)
    put(disk, "next", b"new", sync=True)
    disk.rename("next", "current")
    assert contents(disk) == {"current": b"new"}
    disk.lose(Fates())
    assert contents(disk) == {"current": b"old", "next": b"new"}
    disk.rename("next", "current")
    disk.sync_folder("")
    disk.lose(Fates())
    assert contents(disk) == {"current": b"new"}


def test_fsync_of_a_renamed_file_writes_its_name(disk: Disk) -> None:
    put(disk, "next", b"new", sync=True)
    disk.rename("next", "current")
    fd = disk.open("current", os.O_RDONLY)
    disk.sync(fd, data_only=True)
    disk.close(fd)
    disk.lose(Fates())
    assert contents(disk) == {"next": b"new"}
    disk.rename("next", "current")
    fd = disk.open("current", os.O_RDONLY)
    disk.sync(fd)
    disk.close(fd)
    disk.lose(Fates())
    assert contents(disk) == {"current": b"new"}


def test_an_unlinked_file_comes_back_and_a_removed_folder_too(disk: Disk) -> None:
    disk.mkdir("snap", 0o755)
    put(disk, "snap/0", b"zero", sync=True)
    disk.unlink("snap/0")
    disk.rmdir("snap")
    assert contents(disk) == {}
    disk.lose(Fates())
    assert contents(disk) == {"snap/0": b"zero"}


def test_fdatasync_of_an_overwrite_writes_no_names(disk: Disk) -> None:
    put(disk, "db", b"page", sync=True)
    put(disk, "other", b"")
    fd = disk.open("db", os.O_RDWR)
    disk.write(fd, b"PAGE", 0)
    disk.sync(fd, data_only=True)
    disk.close(fd)
    disk.lose(Fates())
    assert contents(disk) == {"db": b"PAGE"}


def test_a_torn_append_ends_at_a_block_and_a_torn_overwrite_changes_blocks(disk: Disk) -> None:
    old, new = b"o" * PAGE, b"n" * 20 * BLOCK
    torn = 0
    for seed in range(40):
        put(disk, f"f{seed}", old, sync=True)
        put(disk, f"f{seed}", new)
        torn += disk.lose(Streams(seed).stream("test")).torn
        left = contents(disk)[f"f{seed}"]
        assert len(old) <= len(left) <= len(new)
        assert len(left) % BLOCK == 0
        blocks = [left[at : at + BLOCK] for at in range(0, len(left), BLOCK)]
        assert all(b in (old[:BLOCK], new[:BLOCK]) for b in blocks)
        assert all(b == new[:BLOCK] for b in blocks[PAGE // BLOCK :])
    assert 5 < torn < 35


def test_a_loss_that_may_not_tear_leaves_exactly_the_synced_data(disk: Disk) -> None:
    for seed in range(20):
        put(disk, f"f{seed}", b"old", sync=True)
        put(disk, f"f{seed}", b"n" * 20 * BLOCK)
        assert not disk.lose(Streams(seed).stream("test"), may_tear=False).torn
        assert contents(disk)[f"f{seed}"] == b"old"


NAMES = st.sampled_from(["a", "b", "d/a", "e/a"])
FOLDERS = st.sampled_from(["d", "e", "d/c"])


class Oracle(RuleBasedStateMachine):
    """The folder, and a copy of all that is durable: paths with their inodes, and the inodes' contents."""

    def __init__(self) -> None:
        super().__init__()
        self.place = tempfile.TemporaryDirectory()
        self.disk = fresh(Path(self.place.name))
        self.count = 0
        self.tree: dict[str, int | None] = {}
        """as seen: path -> inode, None of a folder"""
        self.data: dict[int, bytes] = {}
        self.durable_tree: dict[str, int | None] = {}
        self.durable_data: dict[int, bytes] = {}
        self.part: set[int | str] = set()
        """inodes and folders with a part in the journal"""

    @initialize()
    def begin(self) -> None:
        """Create files, most of them with something durable in them, as those are the interesting ones."""
        self.mkdir("d")
        for path in ("a", "b", "d/a"):
            self.write(path, 0, 9000, 1)
            self.sync(path)

    def teardown(self) -> None:
        self.place.cleanup()

    def parent(self, path: str) -> str:
        return path.rpartition("/")[0]

    def there(self, path: str) -> bool:
        return self.parent(path) in ("", *(p for p, inode in self.tree.items() if inode is None))

    def commit(self) -> None:
        self.durable_tree = dict(self.tree)
        self.part.clear()

    @rule(path=NAMES, at=st.integers(0, 9000), size=st.integers(1, 6000), byte=st.integers(1, 255))
    def write(self, path: str, at: int, size: int, byte: int) -> None:
        if not self.there(path):
            return
        put(self.disk, path, bytes([byte]) * size, at=at)
        if path not in self.tree:
            self.count += 1
            self.tree[path] = self.count
            self.data[self.count] = self.durable_data[self.count] = b""
            self.part |= {self.count, self.parent(path)}
        inode = self.tree[path]
        assert inode is not None
        before = self.data[inode].ljust(at, b"\0")
        self.data[inode] = before[:at] + bytes([byte]) * size + before[at + size :]

    @rule(path=NAMES)
    def sync(self, path: str) -> None:
        inode = self.tree.get(path)
        if inode is None:
            return
        # whether contents changed to what they were is nothing that the oracle can see: it asks for a change
        fd = self.disk.open(path, os.O_RDWR)
        self.disk.write(fd, b"!", 0)
        self.disk.sync(fd)
        self.disk.close(fd)
        self.data[inode] = self.durable_data[inode] = b"!" + self.data[inode][1:]
        self.commit()

    @rule(folder=FOLDERS)
    def mkdir(self, folder: str) -> None:
        if folder in self.tree or not self.there(folder):
            return
        self.disk.mkdir(folder, 0o755)
        self.tree[folder] = None
        self.part |= {folder, self.parent(folder)}

    @rule(folder=st.sampled_from(["", "d", "e", "d/c"]))
    def sync_folder(self, folder: str) -> None:
        if folder and folder not in self.tree:
            return
        self.disk.sync_folder(folder)
        if folder in self.part:
            self.commit()

    @rule(path=NAMES)
    def unlink(self, path: str) -> None:
        if self.tree.get(path) is not None:
            self.disk.unlink(path)
            del self.tree[path]
            self.part.add(self.parent(path))

    @rule(folder=FOLDERS)
    def rmdir(self, folder: str) -> None:
        if folder in self.tree and not any(p.startswith(folder + "/") for p in self.tree):
            self.disk.rmdir(folder)
            del self.tree[folder]
            self.part.discard(folder)
            self.part.add(self.parent(folder))

    @rule(old=NAMES, new=NAMES)
    def rename(self, old: str, new: str) -> None:
        inode = self.tree.get(old)
        if inode is None or not self.there(new) or inode == self.tree.get(new):
            return
        self.disk.rename(old, new)
        del self.tree[old]
        self.tree[new] = inode
        self.part |= {inode, self.parent(old), self.parent(new)}

    @rule(old=NAMES, new=NAMES)
    def link(self, old: str, new: str) -> None:
        inode = self.tree.get(old)
        if inode is None or not self.there(new) or new in self.tree:
            return
        self.disk.link(new, old)
        self.tree[new] = inode
        self.part |= {inode, self.parent(new)}

    @rule(names=st.sampled_from([GONE, SURVIVES]))
    def lose(self, names: int) -> None:
        self.disk.lose(Fates(names))
        if names == SURVIVES:
            self.commit()
        self.tree = dict(self.durable_tree)
        self.data = dict(self.durable_data)
        self.part.clear()

    @invariant()
    def what_is_seen_is_there(self) -> None:
        expected = {path: self.data[inode] for path, inode in self.tree.items() if inode is not None}
        assert contents(self.disk) == expected
        root = Path(self.disk.root)
        folders = {str(p.relative_to(root)) for p in root.rglob("*") if p.is_dir()}
        assert folders == {path for path, inode in self.tree.items() if inode is None}


Oracle.TestCase.settings = settings(max_examples=sized(15, 150), stateful_step_count=30, deadline=None)
TestOracle = Oracle.TestCase
