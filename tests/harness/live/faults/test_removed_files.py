"""A file that is unlinked or replaced while it is open, on the FUSE mount and in a plain directory."""

from __future__ import annotations

import asyncio
import ctypes
import errno
import fcntl
import json
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from harness.live.faults.disk_events import FILE
from harness.live.faults.lazyfs import Lossy
from harness.planning.random_streams import Streams
from tests.harness.live.faults import removed_files
from tests.harness.live.faults.unsynced_files import fresh, put

AT_FDCWD, RENAME_EXCHANGE = -100, 2


def on_mount(place: Path, act: Callable[[Path], Any]) -> Any:
    async def main() -> Any:
        disk = Lossy("n0", place / "data")
        await disk.open()
        try:
            return await asyncio.to_thread(act, place / "data")
        finally:
            await disk.close()

    (place / "data").mkdir()
    return asyncio.run(main())


def observed(folder: Path) -> Any:
    return json.loads(subprocess.check_output([sys.executable, removed_files.__file__, folder]))


@pytest.mark.needs("fuse")
def test_the_mount_shows_what_a_plain_directory_shows(tmp_path: Path) -> None:
    (tmp_path / "plain").mkdir()
    expected, found = observed(tmp_path / "plain"), on_mount(tmp_path, observed)
    for removal, seen in expected.items():
        assert found[removal] == seen, removal
    assert not (tmp_path / "mount.log").read_text()


@pytest.mark.needs("fuse")
def test_only_a_rename_is_reported_as_one(tmp_path: Path) -> None:
    def act(folder: Path) -> None:
        with (folder / "a").open("w"), (folder / "b").open("w"), (folder / "c").open("w"):
            (folder / "a").unlink()
            assert not (tmp_path / FILE).exists()
            (folder / "b").rename(folder / "c")

    on_mount(tmp_path, act)
    assert (tmp_path / FILE).read_text().count("rename") == 1


@pytest.mark.needs("fuse")
def test_an_exchange_is_rejected_instead_of_replacing_a_file(tmp_path: Path) -> None:
    def act(folder: Path) -> int:
        for name in "ab":
            (folder / name).write_text(name)
        libc = ctypes.CDLL(None, use_errno=True)
        libc.renameat2(AT_FDCWD, bytes(folder / "a"), AT_FDCWD, bytes(folder / "b"), RENAME_EXCHANGE)
        return ctypes.get_errno()

    assert on_mount(tmp_path, act) == errno.EINVAL
    assert files(tmp_path) == {"a": b"a", "b": b"b"}


def files(place: Path) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in (place / "data").iterdir()}


def test_a_power_loss_leaves_the_old_target_or_the_new_one(tmp_path: Path) -> None:
    targets = set()
    for seed in range(20):
        (place := tmp_path / str(seed)).mkdir()
        disk = fresh(place)
        put(disk, "target", b"old", sync=True)
        put(disk, "new", b"new", sync=True)
        disk.rename("new", "target")
        disk.lose(Streams(seed).stream("unsynced"))
        assert files(place) in ({"target": b"new"}, {"target": b"old", "new": b"new"})
        assert not list((place / "limbo").iterdir())
        targets.add(files(place)["target"])
    assert targets == {b"old", b"new"}


@pytest.mark.needs("fuse")
def test_the_names_of_a_file_share_its_size_and_its_locks(tmp_path: Path) -> None:
    def act(folder: Path) -> None:
        with (folder / "a").open("ab", buffering=0) as first:
            (folder / "b").hardlink_to(folder / "a")
            with (folder / "b").open("ab", buffering=0) as second:
                for file, data in ((first, b"1"), (second, b"2"), (first, b"3")):
                    file.write(data)
                fcntl.flock(first, fcntl.LOCK_EX)
                with pytest.raises(BlockingIOError):
                    fcntl.flock(second, fcntl.LOCK_EX | fcntl.LOCK_NB)
            assert (folder / "a").samefile(folder / "b")
            (folder / "a").unlink()
            first.write(b"4")
        assert ((folder / "b").read_bytes(), (folder / "b").stat().st_nlink) == (b"1234", 1)

    on_mount(tmp_path, act)


@pytest.mark.needs("fuse")
def test_a_long_listing_has_each_entry_once_although_files_are_removed_meanwhile(tmp_path: Path) -> None:
    names = sorted(f"{number:0200}" for number in range(400))

    def act(folder: Path) -> list[str]:
        for name in names:
            (folder / name).touch()
        listed = []
        for entry in os.scandir(folder):
            Path(entry).unlink()
            assert entry.is_file()  # only the listing can still say so
            listed.append(entry.name)
        return sorted(listed)

    assert on_mount(tmp_path, act) == names
