"""A request is either rejected or logged in a form that can be read back. None raises in a node."""

from __future__ import annotations

import msgspec
import pytest

from fleet.system import SYSTEM as BOARD
from nodes.kernel import Request
from nodes.raft.messages import RaftMessage, RaftRecord
from nodes.raft.system import SYSTEM as RAFT
from tests.nodes.raft.paper.members import Timed


def nested(depth):
    value = []
    for _ in range(depth):
        value = [value]
    return value


ODD = [
    None, True, -1, 0, 1.5, (1 << 64) - 1, 1 << 64, -(1 << 63) - 1, "", "n0", "n9", "\ud800", "h:" + "9" * 5000,
    [], [[]], {}, {"k": []}, {"k": 1 << 63}, [["append", "k"]], [[[], "k", 1]], nested(190), nested(300),
    nested(5000), [nested(5000)],
]  # fmt: skip
ADMIN = [
    {"type": "members"},
    {"type": "transfer_leadership"},
    {"type": "add_member", "member": "n1", "address": "h:1"},
    {"type": "remove_member", "member": "n9"},
    {"type": "replace_member", "member": "n9", "by": "n8", "address": "h:1"},
]
VALID = {
    "raft": [
        {"type": "write", "key": "k", "value": 1},
        {"type": "read", "key": "k"},
        {"type": "cas", "key": "k", "from": 1, "to": 2},
        {"type": "txn", "txn": [["append", "k", 1]]},
        {"type": "transfer", "from": "k", "to": "k", "amount": 1},
        {"type": "add", "delta": 1},
        {"type": "add", "element": 1},
        {"type": "send", "key": "k", "msg": 1},
        {"type": "poll", "offsets": {"k": 0}},
        {"type": "commit_offsets", "offsets": {"k": 0}},
        {"type": "list_committed_offsets", "keys": ["k"]},
    ],
    "fleet": [
        {"type": "put", "key": "k", "value": 1, "if_revision": 0},
        {"type": "list", "prefix": "", "after": "", "limit": 1},
        {"type": "add", "name": "t", "what": "", "after": []},
        {"type": "claim", "holder": "a", "lease_ms": 1, "name": "t", "wait_ms": 1},
        {"type": "done", "name": "t", "token": 1, "result": 1},
        {"type": "tasks", "state": "ready", "after": "t"},
        {"type": "since", "revision": 0, "wait_ms": 1},
        {"type": "create", "tasks": [{"name": "u", "after": ["t"]}]},
        {"type": "edit", "name": "u", "not_after": ["t"], "priority": 1},
        {"type": "lock", "name": "t", "holder": "a", "lease_ms": 1},
    ],
}


def variants(body):
    """Yield the request with each field left out or replaced, and with fields that it should not have."""
    for field in dict.fromkeys([*body, "wait_ms"]):
        yield {name: value for name, value in body.items() if name != field}
        for value in ODD:
            yield {**body, field: value}


def through_msgpack(value, kind):
    return msgspec.msgpack.decode(msgspec.msgpack.encode(value), type=kind)


class Encoding(Timed):
    """A cluster of two whose messages and records go through their encoding."""

    def __init__(self, system):
        super().__init__(0)
        self.build = system.build
        self.script("nodes 2 log_entries_max=50")

    def perform(self, member, effects):
        for effect in effects:
            if hasattr(effect, "records"):
                through_msgpack(effect.records, list[RaftRecord])
            elif hasattr(effect, "message"):
                through_msgpack(effect.message, RaftMessage)
            elif hasattr(effect, "body"):
                msgspec.json.encode(effect.body)
        super().perform(member, effects)


@pytest.mark.parametrize("admin", [False, True], ids=["data", "admin"])
@pytest.mark.parametrize("system", [RAFT, BOARD], ids=lambda system: system.name)
def test_every_request_is_answered_and_the_nodes_can_restart(system, admin):
    cluster = Encoding(system).boot()
    bodies = [variant for body in (ADMIN if admin else VALID[system.name]) for variant in variants(body)]
    for number, body in enumerate(bodies):
        cluster.feed(cluster.members[f"n{cluster.draws.below(2)}"], Request("c1", number, body))
        cluster.do("settle")
        for _ in range(100):
            if len(cluster.replies) > number:
                break
            cluster.advance(50)
            cluster.do("settle")
        assert len(cluster.replies) == number + 1
    cluster.run(100)
    digest = cluster.core("n0").machine.digest
    cluster.script("kill n0", "kill n1", "restart n0", "restart n1")
    cluster.run(1000)
    assert cluster.core("n0").machine.digest == cluster.core("n1").machine.digest == digest
