"""A fleet and its directory: copies, moves, deletion, lost files, a full disk, and two starts at once."""

from __future__ import annotations

import json
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from fleet.cli.up import up
from fleet.client import Refused, Unknown
from fleet.home import data_directory
from fleet.local import Local
from tests.command_line import refused
from tests.fleet.directories import at
from tests.fleet.processes import until

__all__ = ["at"]  # fixtures


@pytest.mark.nightly
@pytest.mark.parametrize("recorded", [True, False])
def test_a_copy_never_reaches_the_original_and_becomes_a_separate_board(at, tmp_path, recorded):
    at("a", "up")
    at("a", "note", "k", "original")
    if not recorded:
        (tmp_path / "a/.fleet/home.json").unlink()
    shutil.copytree(tmp_path / "a", tmp_path / "b")
    refused(at("b", "note", "k", "copy"), f"is a copy of {tmp_path}/a/.fleet")
    assert at("b", "down", "--all").out == "no node was running\n"
    refused(at("b", "up", "--moved"), "still run")
    assert "now a separate board" in at("b", "up").out
    assert at("b", "note", "k").out == "original\n"
    at("b", "note", "k", "copy")
    at("b", "down")
    assert at("a", "note", "k").out == "original\n"


@pytest.mark.nightly
def test_a_copy_of_three_founders_is_separated_and_one_of_a_grown_fleet_is_rejected(at, tmp_path):
    at("a", "up", "--members", "3")
    shutil.copytree(tmp_path / "a", tmp_path / "b")
    assert "now a separate board" in at("b", "up").out
    assert at("b", "replace", "n1").code == 0
    assert at("b", "up").code == 0
    at("b", "note", "k", "copy")
    assert at("a", "note").out == ""
    at("b", "down")
    shutil.copytree(tmp_path / "b", tmp_path / "c")
    refused(at("c", "up"), "--moved", "backup")
    assert at("c", "up", "--moved").code == 0
    assert at("c", "note", "k").out == "copy\n"


@pytest.mark.parametrize("snapshot", [False, pytest.param(True, marks=pytest.mark.nightly)])
def test_a_moved_fleet_goes_on_and_a_deleted_one_acknowledges_nothing(at, tmp_path, snapshot):
    at("a", "up")
    (tmp_path / "a").rename(tmp_path / "b")
    local = Local(tmp_path / "b")
    node = local.processes["n1"]
    assert Path(f"/proc/{node.pid}/cwd", data_directory(node.pid)).samefile(local.root / "n1")
    with local.client(0.2) as fleet, local.client() as patient:
        while snapshot and not any(local.root.glob("n1/summary.*")):
            patient.put("large", "x" * 4_000_000)
        patient.put("k", 1)
        assert at("b", "note", "k").out == "1\n"
        until(lambda: serves(fleet))
        shutil.rmtree(local.root)
        with pytest.raises((Refused, Unknown)):
            fleet.put("k", 2)
    until(lambda: not node.up)


def serves(fleet):
    try:
        return fleet.get("k")
    except Refused, Unknown:
        return None


@pytest.mark.nightly
def test_two_first_starts_make_one_fleet_which_exits_when_it_is_deleted(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    local, together = Local(tmp_path), threading.Barrier(2)

    def start(_):
        together.wait()
        return up()

    try:
        with ThreadPoolExecutor(2) as pool:
            assert list(pool.map(start, range(2))) == [0, 0]
        assert (local.root / "n1/stderr.log").read_text().count('"listening"') == 1
        node = local.processes["n1"]
        shutil.rmtree(local.root)
        until(lambda: not node.up)
    finally:
        local.stop()


@pytest.mark.nightly
def test_a_member_restarts_after_what_a_full_disk_leaves_and_without_its_record(at, tmp_path):
    at("a", "up")
    at("a", "note", "k", "kept")
    member = tmp_path / "a/.fleet/n1"
    (member / "process.json").unlink()
    assert at("a", "down").out.startswith("stopped: n1")
    (member / "process.json").touch()
    (member / "wal.tmp").write_bytes(b"half a copy")
    with (member / "wal").open("ab") as log:
        log.write(b"half a record")
    inode = (member / "wal").stat().st_ino
    status = at("a", "status")
    assert (status.code, status.out.partition(":")[0]) == (1, "NOT SERVING")
    assert at("a", "up").code == 0
    assert at("a", "note", "k").out == "kept\n"
    assert (member / "wal").stat().st_ino == inode, "a copy of the log would need as much space again"
    assert not (member / "wal.tmp").exists()


@pytest.mark.nightly
def test_a_lost_list_of_members_is_restored(at, tmp_path):
    at("a", "up")
    at("a", "note", "k", "kept")
    path = Path(tmp_path, "a/.fleet/fleet.json")
    before = json.loads(path.read_text())
    path.unlink()
    assert at("a", "up").code == 0
    assert (json.loads(path.read_text()), at("a", "note", "k").out) == (before, "kept\n")
