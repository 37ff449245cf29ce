"""A cluster whose members are upgraded one after the other (docs/raft.md)."""

from __future__ import annotations

from typing import Any

import msgspec

from nodes.kernel import Message
from nodes.raft.messages import RaftMessage
from tests.nodes.raft.paper.members import Cluster, Timed


class RequestVote(Message, frozen=True, tag="request_vote"):
    term: int
    last_index: int
    last_term: int


class Vote(Message, frozen=True, tag="vote"):
    term: int
    granted: bool


class Entry(msgspec.Struct, frozen=True, array_like=True):
    term: int
    client: str
    msg_id: int
    body: dict[str, Any] | None


class Append(Message, frozen=True, tag="append_entries"):
    term: int
    prev_index: int
    prev_term: int
    entries: tuple[Entry, ...]
    commit: int


class Appended(Message, frozen=True, tag="append_entries_ok"):
    term: int
    ok: bool
    index: int


class Heartbeat(Message, frozen=True, tag="heartbeat"):
    term: int
    round: int
    commit: int


class HeartbeatReply(Message, frozen=True, tag="heartbeat_ok"):
    term: int
    round: int


class Forward(Message, frozen=True, tag="forward"):
    client: str
    client_msg_id: int
    body: dict[str, Any]


class Forwarded(Message, frozen=True, tag="forward_ok"):
    client: str
    client_msg_id: int
    reply: dict[str, Any]


FIRST = RequestVote | Vote | Append | Appended | Heartbeat | HeartbeatReply | Forward | Forwarded
"""what members said in the first release: they hang up on other kinds, and pass over other fields"""


class Mixed(Cluster):
    """A cluster in which the members ``earlier`` understand and send only what those of the first release do."""

    def __init__(self, *earlier):
        self.earlier = set(earlier)
        super().__init__(3, log_entries_max=2)

    def arrive(self, src, dst, message):
        if self.earlier & {src, dst}:
            heard = msgspec.json.decode(msgspec.json.encode(message), type=FIRST)
            message = msgspec.json.decode(msgspec.json.encode(heard), type=RaftMessage)
        super().arrive(src, dst, message)

    def work(self, leader):
        """Make a member lead, write more than the log may hold, and replicate that."""
        self.elect(leader)
        for n in range(4):
            self.script(f"request {leader} {leader}:{n} write key=x value={n}", "settle")
        self.tick(leader)
        self.tick(leader)


def test_members_use_what_is_new_once_all_know_it():
    cluster = Mixed("n1", "n2")
    for earlier in ({"n1", "n2"}, {"n2"}, set()):
        cluster.earlier = earlier
        for leader in ("n0", "n1", "n2"):
            cluster.work(leader)
            assert len({cluster.core(n).machine.digest for n in cluster.members}) == 1
            if earlier:
                assert cluster.core(leader).sessions.now == 0, "an earlier member forgets no client"
                assert {cluster.core(n).version for n in cluster.members} == {0}
                assert cluster.core(leader).log.start == 0, "nobody could be sent a snapshot"
                refusal = 'code=11 text="some members may still run an earlier release"'
                assert refusal in cluster.script(f"request {leader} c:9 remove_member member=n0")[0]
    assert {cluster.core(n).version for n in cluster.members} == {1}
    assert cluster.core("n2").log.start > 0
    cluster.script("pass 1000", "request n2 c:1 write key=x value=1", "settle")
    assert cluster.core("n2").sessions.now >= 1000


def test_a_new_cluster_does_not_wait_for_a_founder_that_never_starts():
    cluster = Timed(3, log_entries_max=2)
    cluster.script("kill n2", "spare n3")
    cluster.elect("n0")
    cluster.script("kill n0", "kill n1", "restart n0", "restart n1")
    cluster.run(1500)
    cluster.do("request n0 c1:1 replace_member member=n2 by=n3")
    cluster.run(200)
    assert cluster.answers("c1") == ["replace_member_ok"]
    assert {cluster.core(n).version for n in ("n0", "n1", "n3")} == {1}
    assert cluster.core("n0").log.start > 0


def test_a_cluster_that_an_earlier_release_founded_waits_for_a_member_that_is_down():
    cluster = Timed(3, prepared=["n1 term=1 log=1", "n2 term=1 log=1"])
    cluster.do("kill n2")
    cluster.run(1500)
    assert cluster.leaders()
    assert {cluster.core(n).version for n in ("n0", "n1")} == {0}


def test_a_new_cluster_waits_for_a_member_that_runs_an_earlier_release():
    cluster = Mixed("n2")
    cluster.elect("n0")
    for _ in range(20):
        cluster.script("pass 50", "timer n0 heartbeat", "settle")
    assert (cluster.leaders(), cluster.core("n0").version) == (["n0"], 0)


def test_a_leader_that_missed_the_upgrade_learns_it_from_a_follower():
    cluster = Timed(3)
    cluster.elect("n0")
    cluster.script("timer n0 heartbeat", "drop n0>n1", "settle", "kill n0")
    assert (cluster.core("n1").version, cluster.core("n2").version) == (0, 1)
    cluster.do("pass 150")
    cluster.elect("n1")
    assert cluster.core("n1").version == 1
