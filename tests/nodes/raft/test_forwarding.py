"""Forwarded requests end: in time, and with a response that a link can carry."""

from __future__ import annotations

import msgspec
import pytest

from fleet.system import SYSTEM as FLEET
from nodes.kernel import Receive, Request
from nodes.raft import service
from nodes.raft.messages import Forward, Forwarded
from nodes.raft.system import build_raft
from nodes.tcp.seal import PAYLOAD_MAX
from tests.nodes.raft.paper.members import Timed


class Lossy(Timed):
    """A cluster that keeps in ``lost`` what n1 sends to n0 while ``cut`` is set."""

    def __init__(self, build=build_raft, **settings):
        self.cut, self.lost = False, []
        super().__init__(build=build, **settings)
        self.boot()

    def arrive(self, src, dst, message):
        if self.cut and (src, dst) == ("n1", "n0"):
            self.lost.append(message)
        else:
            super().arrive(src, dst, message)

    def ask(self, request, ms=50):
        self.do(f"request {request}")
        self.run(ms)

    def last(self, client):
        return [reply.body for reply in self.replies if reply.client == client][-1]


@pytest.mark.parametrize("late_copy", [False, True])
def test_a_forwarded_write_is_not_executed_again_after_its_session_has_expired(late_copy):
    c = Lossy(session_ms=1500)
    c.cut = True
    for request in (
        "n1 a:1 write key=k value=old",
        "n0 a:1 write key=k value=old",
        "n0 b:1 write key=k value=new",
    ):
        c.ask(request)
    c.run(1600)
    c.ask("n0 b:2 write key=other value=1")
    assert not c.core("n0").sessions.has_seen("a", 1)
    assert c.answers("a") == ["write_ok", 0]
    assert not c.core("n1").forwarded
    c.cut = False
    if late_copy:
        c.feed(c.members["n0"], Receive("n1", next(m for m in c.lost if type(m) is Forward)))
    c.run(400)
    c.ask("n0 r:1 read key=k")
    assert c.last("r")["value"] == "new"


def test_a_forwarded_write_is_repeated_after_a_short_cut():
    c = Lossy(session_ms=3000)
    c.cut = True
    c.ask("n1 a:1 write key=k value=1", 400)
    c.cut = False
    c.run(400)
    assert c.answers("a") == ["write_ok"]


def test_a_forwarded_long_poll_waits_as_long_as_it_asks():
    c = Lossy(FLEET.build, session_ms=1500)
    c.ask("n1 a:1 claim holder=a lease_ms=1000 wait_ms=5000", 2000)
    assert c.answers("a") == []
    c.ask("n0 b:1 add name=t what=work")
    assert c.answers("a") == ["claim_ok"]


def test_a_long_poll_does_not_outlive_the_session_of_a_client_that_has_moved_on():
    c = Lossy(FLEET.build, session_ms=500)
    c.ask("n0 a:1 claim holder=a lease_ms=1000 wait_ms=5000")
    c.ask("n0 a:2 put key=k value=1", 600)
    c.ask("n0 b:1 add name=t what=work")
    assert c.answers("a") == ["put_ok", 0]
    assert c.core("n0").counts["tasks_ready"] == 1


@pytest.mark.parametrize(
    ("body", "code"),
    [({"type": "read", "key": "k"}, 11), ({"type": "txn", "txn": [["r", "k", None], ["w", "j", 1]]}, 0)],
)
def test_a_response_that_no_link_can_carry_becomes_an_error(monkeypatch, body, code):
    monkeypatch.setattr(service, "REPLY_BYTES_MAX", 500)
    c = Lossy()
    for number, (size, node) in enumerate([(400, "n1"), (600, "n1"), (600, "n0")], 1):
        c.ask(f"n0 w:{number} write key=k value={'x' * size}")
        c.feed(c.members[node], Request("r", number, body))
        c.run(50)
    assert c.answers("r") == [f"{body['type']}_ok", code, f"{body['type']}_ok"]


def test_the_largest_forwarded_response_fits_into_a_frame():
    envelope = msgspec.json.encode(Forwarded("", (1 << 64) - 1, {}))
    assert service.REPLY_BYTES_MAX + len(envelope) <= PAYLOAD_MAX


@pytest.mark.parametrize(
    ("idle_ms", "before", "after"),
    [
        (0, ("kill n1", "restart n1", "request n0 x:1 write key=x value=1", "settle"), ()),
        (4000, (), ("kill n0", "restart n0", "pass 300")),
    ],
    ids=["sent before the first heartbeat", "sent before the leader's time went back"],
)
def test_a_late_copy_expires_whatever_its_sender_knew_of_the_time(idle_ms, before, after):
    c = Lossy(session_ms=3000)
    c.run(idle_ms)
    c.script(*before)
    c.script("timer n0 heartbeat", "deliver n0>n1", "request n1 a:1 write key=k value=old")
    [late] = [sent for sent in c.flight if type(sent[2]) is Forward]
    c.flight.remove(late)
    if after:
        c.script(*after)
        c.elect("n0")
    c.script("kill n1", "restart n1")
    c.ask("n0 a:1 write key=k value=old")
    c.ask("n0 b:1 write key=k value=new", 3100)
    c.ask("n0 b:2 write key=other value=1")
    assert not c.core("n0").sessions.has_seen("a", 1)
    c.feed(c.members["n0"], Receive("n1", late[2]))
    c.run(50)
    c.ask("n0 r:1 read key=k")
    assert c.last("r")["value"] == "new"


@pytest.mark.parametrize(("src", "code"), [("n0", 11), ("n2", 0)])
def test_only_the_leaders_rejection_of_a_forwarded_write_is_definite(src, code):
    c = Lossy()
    c.run(100)
    c.cut = True
    c.ask("n1 a:1 write key=k value=1", 1)
    c.feed(c.members["n1"], Receive(src, Forwarded("a", 1, {"type": "error", "code": 11, "text": "not now"})))
    assert c.answers("a") == [code]


def test_a_copy_expires_that_was_sent_before_the_protocol_upgrade():
    c = Timed(session_ms=3000)
    c.elect("n0")
    c.do("request n1 a:1 write key=k value=old")
    [late] = [sent for sent in c.flight if type(sent[2]) is Forward]
    c.run(50)
    c.do("request n0 b:1 write key=k value=new")
    c.run(3100)
    c.script("request n0 b:2 write key=other value=1", "settle")
    assert not c.core("n0").sessions.has_seen("a", 1)
    c.arrive(*late)
    c.script("settle", "request n0 r:1 read key=k", "settle")
    assert c.replies[-1].body["value"] == "new"


def test_a_request_before_the_first_heartbeat_fails_definitely_and_succeeds_after_it():
    c = Lossy(session_ms=3000)
    c.run(1000)
    c.script("kill n1", "restart n1", "request n0 x:1 write key=x value=1", "settle")
    for _ in range(2):
        c.ask("n1 a:1 write key=k value=1", 100)
    assert c.answers("a") == [11, "write_ok"]


def test_sessions_outlive_a_protocol_upgrade_that_comes_late():
    c = Timed(session_ms=3000)
    c.core("n2").last_version, c.core("n2").fresh = 0, False
    c.elect("n0")
    c.run(3500)
    c.script("request n0 a:1 write key=k value=old", "settle")
    assert c.core("n0").version == 0
    c.core("n2").last_version = 1
    c.run(150)
    c.script("request n0 b:1 write key=k value=new", "settle")
    assert c.core("n0").version == 1
    assert c.core("n0").sessions.has_seen("a", 1)
