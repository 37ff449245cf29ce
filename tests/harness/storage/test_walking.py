"""A node may rename a directory while its data are being listed, as etcd does with ``wal.tmp``."""

import os
from pathlib import Path

import pytest

from harness.live.faults.lazyfs import settle
from harness.storage.walking import paths_below


@pytest.fixture
def data(tmp_path, monkeypatch):
    """A data directory whose ``wal.tmp`` becomes ``wal`` just before it is entered."""
    temporary = tmp_path / "data" / "wal.tmp"
    temporary.mkdir(parents=True)
    (temporary / "0.wal").write_text("entry")
    (temporary.parent / "db").write_text("values")
    scandir = os.scandir

    def racing(path):
        if str(path) == str(temporary) and temporary.exists():
            temporary.rename(temporary.with_name("wal"))
        return scandir(path)

    monkeypatch.setattr(os, "scandir", racing)
    return temporary.parent


def test_a_directory_that_is_renamed_meanwhile_is_skipped(data):
    assert {path.name for path in paths_below(data)} == {"db", "wal.tmp"}


def test_the_files_of_a_renamed_directory_are_synced_before_a_power_loss(data, monkeypatch):
    synced = []
    monkeypatch.setattr(os, "fsync", lambda fd: synced.append(os.fstat(fd).st_ino))
    settle(data)
    assert sorted(synced) == sorted(
        Path(data, name).stat().st_ino for name in (".", "db", "wal", "wal/0.wal")
    )
