"""The folder of a member's data: what stays in it, and that all versions' folders open whole."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from fleet.notes import Notes
from nodes.files import RealFiles
from nodes.gossip.messages import Claim, GossipRecord, News
from nodes.kernel import Persist
from nodes.kv import NESTED_MAX
from nodes.wal import Wal
from tests.nodes.gossip.one import Few, One
from tests.nodes.malformed import nested

EARLIER = Path(__file__).parent / "earlier"
"""what a member of the first release had stored"""


def read(one, **body):
    return one.ask(type="read", **body)["value"]


@pytest.fixture
def folder(tmp_path):
    shutil.copytree(EARLIER, tmp_path / "data")
    return tmp_path / "data"


def test_what_the_first_release_stored_opens_whole_and_goes_on_in_a_compacted_log(folder):
    files = RealFiles(folder)
    wal = Wal(files, GossipRecord)
    one = One("n0", records=wal.recover())
    for _ in range(2):
        assert sorted(read(one)) == ["a"]
        assert one.ask(type="read")["messages"] == ["hello"]
        assert (read(one, key="k"), read(one, key="n"), read(one, key="m")) == (19, 7, ["x"])
        assert one.state("n2") == "left"
        wal.compact([*one.core.replica.records(), *one.core.membership.records()])
        one = One("n0", records=Wal(files, GossipRecord).recover())
    files.close()


@pytest.mark.nightly
def test_a_log_holds_little_beside_what_is_of_use():
    one = One("n0", n=1)
    compacted = 0
    for value in range(5000):
        one.ask(type="write", key=value % 10, value=value)
        if value % 100 == 0:
            compacted += any(isinstance(e, Persist) and e.compacts for e in one.timer("reconnect", 3000))
    assert 3 <= compacted <= 5
    assert len(one.disk) < 1200
    again = One("n0", n=1, records=one.disk)
    assert [read(again, key=key) for key in range(10)] == list(range(4990, 5000))


@pytest.mark.nightly
def test_one_dead_member_does_not_keep_what_the_others_overwrite():
    few = Few(3)
    few.part("n2")
    for node in ("n0", "n1"):
        few.members[node].receive(node, News((Claim("n2", "dead", 1, node),)))
    for number in range(3000):
        few.ask(f"n{number % 2}", type="write", key=number % 100, value=number)
        if number % 100 == 99:
            few.timer("gossip")
    for _ in range(3):
        few.timer("probe", 1000)
        few.timer("reconnect", 1000)
    assert few.members["n0"].core.replica.log.size <= 200


@pytest.mark.parametrize(
    ("body", "code"),
    [
        ({"type": "read", "crdt": ["or-set"]}, 12),
        ({"type": "add", "element": 1, "crdt": {}}, 12),
        ({"type": ["read"]}, 10),
        ({"type": "write", "key": "k", "value": nested(NESTED_MAX - 1)}, 12),
        ({"type": "write", "key": "k", "value": nested(980)}, 12),
        ({"type": "put", "key": "k", "value": nested(5000)}, 12),
        ({"type": "add", "element": {1: 2}}, 12),
        ({"type": "broadcast", "message": ["\ud800"]}, 12),
        ({"type": "add", "element": [1 << 64]}, 12),
    ],
)
def test_a_malformed_request_is_rejected_before_it_is_logged(body, code):
    one = One(n=1, core=Notes)
    logged = len(one.disk)
    assert one.ask(**body).get("code") == code
    assert len(one.disk) == logged


def test_the_deepest_value_that_is_accepted_can_be_read_back(tmp_path):
    one, value = One(n=1), nested(NESTED_MAX - 2)
    assert one.ask(type="write", key="k", value=value)["type"] == "write_ok"
    files = RealFiles(tmp_path)
    wal = Wal(files, GossipRecord)
    wal.recover()
    wal.append(one.disk)
    assert read(One(n=1, records=Wal(files, GossipRecord).recover()), key="k") == value
    files.close()


def test_an_emptied_set_reads_the_same_on_a_node_that_never_saw_its_elements():
    few = Few(3)
    few.ask("n0", type="add", key="s", element=1)
    few.ask("n0", type="remove", key="s", element=1)
    few.ask("n0", type="add", key="other", element=1)
    for _ in range(6):
        few.timer("gossip")
        few.timer("probe", 1000)
    assert few.members["n0"].core.replica.log.size == 1, "the tombstones are collected"
    few.members["n1"] = again = One("n1", seed=2)
    few.deliver("n1", again.started)
    assert [few.ask(node, type="read", key="s").get("code") for node in few.members] == 3 * [20]
    assert [few.ask(node, type="read", key="s", crdt="or-set")["value"] for node in few.members] == 3 * [[]]
