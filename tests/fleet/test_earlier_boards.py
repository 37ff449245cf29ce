"""The directories, exports and logs that earlier releases stored open whole (earlier/README.md)."""

from __future__ import annotations

import json
import lzma
import shutil
from pathlib import Path

import msgspec
import pytest

from fleet import backup as backups
from fleet.board import Board
from fleet.client import Claim, Fleet, Refused
from fleet.local import Local
from nodes.tables import Image, read
from tests.fleet.desk import copied
from tests.fleet.export_files import content

EARLIER = Path(__file__).parent / "earlier"
RELEASES = ["0.3.0", "0.4.0", "0.5.0"]


@pytest.fixture
def local(call, tmp_path, monkeypatch):
    del call  # it changes to the directory
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    yield Local(tmp_path)
    Local(tmp_path).stop()


def unpack(local, name):
    shutil.unpack_archive(EARLIER / f"{name}.tar.xz", local.root.parent)
    local.settle_here()


@pytest.mark.parametrize(
    "release", ["0.3.0", *(pytest.param(r, marks=pytest.mark.nightly) for r in RELEASES[1:])]
)
def test_a_directory_opens_whole_and_its_holders_go_on(local, call, release):
    unpack(local, release)
    tasks, (held, lock) = json.loads(Path("expected.json").read_text())
    stored = call("fleet", "export", "--local").out
    assert call("fleet", "up").code == 0
    assert content(stored) == content(call("fleet", "export").out)
    with Fleet() as fleet:
        assert [{field: task[field] for field in tasks[0]} for task in fleet.tasks().tasks] == tasks
        assert (list(fleet.keys()), fleet.get("plan").value) == (["plan"], {"step": 1})
        fleet.add("new", priority=1)
        fleet.cancel("new")
        with pytest.raises(Refused, match="old has 'main'"):
            fleet.lock("main", holder="new")
        fleet.done(Claim(*held))
        fleet.release(Claim(*lock))
        assert fleet.claim(holder="new").name == "waiting"
        assert fleet.lock("main", holder="new").token > lock[1]


@pytest.mark.nightly
@pytest.mark.parametrize("strategy", ["raft", "bft"])
def test_a_board_that_an_edited_export_crashed_opens_again(local, call, strategy):
    unpack(local, f"0.5.0-crashed-{strategy}")
    assert len(backups.decode(call("fleet", "export", "--local").out.encode(), "export").tasks) == 4
    assert call("fleet", "up").code == 0
    with Fleet(patience_s=60) as fleet:
        while claim := fleet.claim(holder="w", wait_s=3):
            fleet.done(claim)
        assert fleet.tasks().counts["done"] == 4


@pytest.mark.nightly
@pytest.mark.usefixtures("local")
@pytest.mark.parametrize("strategy", ["raft", "hybrid", "bft"])
def test_an_export_is_imported_whole(call, strategy):
    export = EARLIER / f"0.5.0-{strategy}.json"
    if strategy == "bft":
        assert call("fleet", "up", "--strategy", "bft").code == 0
    assert call("fleet", "import", str(export)).code == 0
    assert content(call("fleet", "export").out) == content(export.read_text())


def loaded(figures, snapshot):
    board = Board()
    board.figures = figures
    read(bytes.fromhex(snapshot), board.tables)
    return board


@pytest.mark.parametrize("release", RELEASES)
def test_a_log_has_the_meaning_that_it_had(release):
    for case in json.loads(lzma.decompress((EARLIER / f"{release}-logs.json.xz").read_bytes())):
        board, theirs = loaded(*case["before"]), loaded(*case["after"])
        board.loaded(case["log"][0][0])
        for now, body in case["log"]:
            board.pass_time(now)
            board.apply(body)
        assert theirs.figures == board.figures, "the digest covers every reply"
        assert msgspec.to_builtins(theirs.tables) == msgspec.to_builtins(board.tables)
        assert release == "0.3.0" or case["after"][1] == Image(board.tables).take(1 << 30).hex()
        theirs.loaded(board.now)
        theirs.start_identities("0" * 64)
        migrated = copied(theirs)
        assert (migrated.format, len(migrated.rows())) == (3, len(board.rows()) + 1)
        for kind in ("tasks", "locks", "list"):
            assert migrated.read({"type": kind}).items() >= board.read({"type": kind}).items()
