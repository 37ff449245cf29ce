"""The export's pages and file, the log that an import writes, and what nodes do about rolled-back disks."""

from __future__ import annotations

import json
import time
from datetime import UTC, datetime

import pytest
from msgspec.structs import replace

from fleet import backup as backups
from fleet import offline, pages
from fleet.bft import importing
from fleet.board import Board
from fleet.cli.backup import _import_through_consensus
from fleet.client import Refused
from fleet.invariants import inconsistency
from fleet.notes import SYSTEM as GOSSIP
from fleet.process import HYBRID, Process
from fleet.system import SYSTEM as RAFT
from nodes.kernel import OutdatedError
from nodes.tcp.roster import Entry, Roster
from tests.fleet.export_files import decoded
from tests.fleet.hybrid.net import Net


def test_all_pages_come_from_one_moment(monkeypatch):
    monkeypatch.setattr(pages, "PAGE_BYTES", 1)
    board = Board()
    for key in "abc":
        board.apply({"type": "put", "key": key, "value": "old"})
    rows = []
    for start, key in enumerate("cba"):
        page = board.read({"type": "export", "copy": "x", "start": start})
        assert (page["version"], page["total"]) == (3, 3)
        rows += page["rows"]
        board.apply({"type": "put", "key": key, "value": None})
    assert [(key, note["value"]) for _, key, note in rows] == [(key, "old") for key in "abc"]
    assert board.read({"type": "export", "copy": "x", "start": 1})["type"] == "error"


@pytest.mark.parametrize(("strategy", "system"), [("raft", "fleet"), ("hybrid", HYBRID)])
def test_an_imported_log_has_everything_but_the_leases(tmp_path, strategy, system):
    backup = backups.converted(decoded(), strategy)
    assert backups.decode(backups.encode(backup), "file") == backup
    offline.write(tmp_path / "n1", backup, 1000, {"n1": "h:1"})
    stored = offline.read(tmp_path / "n1", Process(0, "", address="h:1", first={"n1": "h:1"}, system=system))
    expected = [replace(t, state="ready", tries=0) if t.name == "a" else t for t in backup.tasks]
    assert (stored.backup.tasks, stored.backup.leases, stored.backup.revision) == (expected, [], 1000)
    assert (stored.backup.notes, stored.backup.consistent_notes) == (backup.notes, backup.consistent_notes)


def test_each_import_starts_above_the_last_unless_the_clock_is_behind():
    first = offline.first_revision(decoded(), None)
    time.sleep(0.002)
    assert 40 < first < offline.first_revision(decoded(), None) - 1000 < 2**53
    for ahead in (decoded(revision=2 * first), decoded(exported_at="2200-01-01T00:00:00Z")):
        with pytest.raises(Refused, match="--tokens-above"):
            offline.first_revision(ahead, None)
        assert offline.first_revision(ahead, 3 * first) > 3 * first


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"format": 3, "agents": []}, "format 3"),
        ({"tasks": [{"name": "a", "state": "ready", "after": ["x"]}]}, "'x'"),
        ({"tasks": [{"name": "a", "state": "waiting", "after": ["a"]}]}, "itself"),
        ({"tasks": [{"name": "a", "state": "ready"}] * 2}, "twice"),
        ({"tasks": [{"name": "a", "state": "ready", "prio": 1}]}, "prio"),
        ({"notes": [{"key": "k", "value": None}]}, "no value"),
        ({"notes": [{"key": "k", "value": 2**70}]}, "64 bits"),
    ],
)
def test_a_bad_file_is_rejected(changes, expected):
    with pytest.raises(Refused, match=expected):
        decoded(**changes)


def test_a_truncated_file_and_a_conversion_that_loses_data_are_rejected():
    with pytest.raises(Refused, match="complete"):
        backups.decode(backups.encode(decoded())[:-4], "file")
    with pytest.raises(Refused, match="tasks"):
        backups.converted(decoded(), "gossip")
    with pytest.raises(Refused, match="'k'"):
        backups.converted(decoded(strategy="hybrid", consistent_notes=[{"key": "k", "value": 1}]), "raft")


def test_a_roster_tells_an_outdated_copy_from_a_current_one_and_from_a_new_node():
    for starts, known, outdated in [([5, 7], 7, 0), ([5, 7], 5, 0), ([5], 7, 1), ([5, 9], 7, 1), ([9], 7, 0)]:
        roster = Roster(starts=starts)
        roster.merge("n1", {"n1": Entry(known, "h:1")})
        assert bool(roster.outdated) == outdated


def test_a_follower_whose_disk_was_rolled_back_says_so():
    net = Net(RAFT).found("a", "b", "c").run(1000)
    follower = next(name for name, core in net.cores.items() if core.role == "follower")
    earlier = list(net.disks[follower].records)
    net.ask(follower, type="put", key="k", value=1)
    net.run(100).disks[follower].records = earlier
    net.start(follower)
    with pytest.raises(OutdatedError, match="acknowledged"):
        net.run(200)


@pytest.mark.parametrize("hybrid", [True, False])
@pytest.mark.parametrize("restarts", [False, True])
def test_notes_of_a_rolled_back_node_spread_under_a_new_writer_id(hybrid, restarts):
    net = (Net() if hybrid else Net(GOSSIP, discover=True)).found(*"abcd").run(2000)
    earlier = list(net.disks["d"].records)
    net.ask("d", type="put", key="lost", value=1)
    net.run(500).disks["d"].records = earlier
    net.apart, net.config["new_writer"] = {"d"}, True
    net.start("d")
    if restarts:
        net.run(10).config["new_writer"] = False
        net.start("d")
    net.ask("d", type="put", key="new", value=2)
    net.apart = set()
    net.run(3000)
    assert [net.ask(node, type="list")["total"] for node in "abcd"] == [2] * 4


def test_voters_keep_everything_when_they_take_new_writer_ids():
    net = Net(new_writer=True).found(*"abc").run(1000)
    for count, name in enumerate("abc", 1):
        net.ask(name, type="add", name=name)
        net.ask(name, type="put", key=name, value=1)
        for node in "abcabc":
            net.start(node)
        net.run(2000)
        assert [net.ask("a", type=kind)["total"] for kind in ("find", "list")] == [count] * 2


@pytest.mark.parametrize("hybrid", [True, False])
def test_a_node_retires_only_once_a_peer_has_its_notes(hybrid):
    net = (Net() if hybrid else Net(GOSSIP, discover=True)).found("a", "b", "c").run(3000)
    net.apart = {"a"}
    net.ask("a", type="put", key="k", value=1)
    net.retire("a")
    assert not net.run(100).cores["a"].retired
    net.apart = set()
    while not net.run(1).cores["a"].retired:
        assert net.now < 5e9
    net.kill("a")
    assert [net.run(3000).ask(node, type="get", key="k")["value"] for node in "bc"] == [1, 1]


@pytest.mark.parametrize("hybrid", [True, False])
@pytest.mark.parametrize("fault", ["dead", "hung"])
def test_a_node_is_unavailable_without_a_working_majority(hybrid, fault):
    net = (Net() if hybrid else Net(RAFT)).found("a", "b", "c").run(3000)
    assert not any(core.unavailable for core in net.cores.values())
    (leader,) = (
        name for name, core in net.cores.items() if (core.raft.core if hybrid else core).role == "leader"
    )
    others = set("abc") - {leader}
    net.kill(*others) if fault == "dead" else net.hung.update(others)
    net.send(leader, {"type": "add", "name": "job"})
    assert net.run(4000).cores[leader].unavailable


def test_an_import_through_consensus_takes_parts_only_from_the_operator_into_an_empty_board(monkeypatch):
    def send(part, by="o" * 64):
        body = json.loads(json.dumps({"type": "import", "by": by, **part}))
        return (importing.refuse(body) or importing.apply(board, body)).get("code")

    monkeypatch.setattr(importing, "PART_BYTES", 1)
    board, operator, agent = Board(), "o" * 64, "a" * 64
    board.start_identities(operator)
    board.apply({"type": "issue", "by": operator, "name": "alice", "key": agent})
    tasks = [
        backups.SavedTask("last", after=("middle",), state="waiting"),
        backups.SavedTask("middle", after=("first",), state="claimed", tries=1, added_by="alice"),
        backups.SavedTask("first", state="done", result=1),
    ]
    saved = backups.Backup(2, "bft", datetime.now(UTC), 70, tasks=tasks, notes=[backups.SavedNote("k", "v")])
    parts = list(importing.parts(saved, 1000))
    assert [send(parts[0], agent), send(parts[1]), send({**parts[0], "tasks": [1]})] == [14, 22, 12]
    assert [send(part) for part in (*parts[:2], *parts)] == [None] * 6
    assert not inconsistency(board, 0)
    assert [task.state for task in board.graph.tasks.values()] == ["done", "ready", "waiting"]
    assert send({**parts[0], "export": "another"}) == 22
    claim = board.apply({"type": "claim", "by": agent, "holder": "alice", "lease_ms": 1000})
    assert (claim["name"], claim["tries"], claim["token"]) == ("middle", 1, 1001)
    assert send(parts[0]) == 22
    assert board.apply({"type": "cancel", "by": agent, "name": "middle"})["type"] == "cancel_ok"
    assert board.identities.rejected["alice"] == 1


@pytest.mark.parametrize("levels", [1, 199])
def test_an_import_through_consensus_first_names_what_no_request_can_carry(levels):
    value = json.loads("[" * levels + "]" * levels) if levels > 1 else "x" * (8 << 20)
    rows = [("notes", key, {"value": each}) for key, each in (("fine", 1), ("culprit", value))]
    with pytest.raises(Refused, match="culprit"):
        _import_through_consensus(None, backups.assemble("bft", 1, rows, [], {}), None)
