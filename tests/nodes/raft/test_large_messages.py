"""Raft on links that take many election timeouts to carry one entry, response or snapshot chunk."""

from __future__ import annotations

import pytest

from nodes.kernel import Now, Receive, Request, Send, Timer
from nodes.raft.messages import Append, Forward, Forwarded, Heartbeat, HeartbeatReply, InstallSnapshot
from nodes.raft.service import TRANSFER
from nodes.raft.system import build_raft
from tests.nodes.slow_network import MBIT, SlowNetwork

NAMES = ("n0", "n1", "n2")
SIZE = 500_000
TRANSFER_MS = SIZE / MBIT
READ = {"type": "read", "key": "k"}
WRITE = {"type": "write", "key": "k", "value": "v" * SIZE}
ADD = {"type": "add_member", "member": "n3"}


class Cluster(SlowNetwork):
    def __init__(self, *spares, **config):
        super().__init__({name: build_raft(name, NAMES, None, config) for name in (*NAMES, *spares)})
        self.run(1000)
        (self.leader,) = self.leaders()
        self.followers = [name for name in NAMES if name != self.leader]
        self.term = self.cores[self.leader].term

    def leaders(self):
        return [name for name, core in self.cores.items() if core.role == "leader"]

    def call(self, name, client, body):
        self.give(name, Request(client, 1, body))
        self.run(60_000, lambda: self.replies[client, 1])
        return self.replies[client, 1][name]

    def write(self, name, key="k"):
        return self.call(name, f"writer of {key}", {"type": "write", "key": key, "value": "v" * SIZE})

    def lose_next(self, kind):
        """Lose one message of this type. Return the list that will hold it."""
        lost = []

        def loses(message):
            if lost or type(message) is not kind:
                return False
            lost.append(message)
            return True

        self.loses = loses
        return lost

    def repeat(self, name, body, every_ms, most_ms, until):
        """Send a request of a new client at each interval. Return whether the condition came to hold."""
        for _ in range(most_ms // every_ms):
            self.give(name, Request(f"client at {self.ms}", 1, body))
            if self.run(every_ms, until) < every_ms:
                return True
        return False


@pytest.mark.parametrize("down", [0, 1])
@pytest.mark.parametrize("forwarded", [False, True])
def test_a_large_value_crosses_each_link_once_and_the_leader_stays(forwarded, down):
    cluster = Cluster()
    cluster.speeds = dict.fromkeys(NAMES, MBIT)
    cluster.away = set(cluster.followers[:down])
    node = cluster.followers[1] if forwarded else cluster.leader
    assert cluster.write(node)["type"] == "write_ok"
    assert len(cluster.call(node, "reader", {"type": "read", "key": "k"})["value"]) == SIZE
    cluster.run(2000)
    assert {core.term for core in cluster.cores.values()} == {cluster.term}
    assert cluster.leaders() == [cluster.leader]
    assert (
        max(cluster.bytes[kind, name] for kind in (Append, Forward, Forwarded) for name in NAMES) < 1.1 * SIZE
    )


def test_lost_entries_are_sent_again_once_however_many_rejections_are_on_their_way():
    cluster = Cluster(append_entries_max=1)
    late = cluster.followers[0]
    cluster.away = {late}
    for key in "abc":
        cluster.write(cluster.leader, key)
    cluster.away, cluster.speeds = set(), dict.fromkeys(NAMES, MBIT)
    cluster.give(
        late, Request("c", 1, {"type": "echo", "echo": "v" * 50_000})
    )  # its rejections queue behind this
    commit = cluster.cores[cluster.leader].commit
    assert cluster.run(60_000, lambda: cluster.cores[late].commit >= commit) < 4 * TRANSFER_MS


def test_a_dead_follower_is_not_sent_its_backlog_at_every_tick_and_catches_up_when_it_returns():
    cluster = Cluster()
    dead = cluster.followers[0]
    cluster.away = {dead}
    for number in range(20):
        cluster.call(cluster.leader, f"c{number}", {"type": "write", "key": "k", "value": "v" * 100})
    cluster.run(1000)
    leader = cluster.cores[cluster.leader]
    effects = leader.handle(Timer("heartbeat"), Now(leader.now_ns, 0))
    assert [type(e.message) for e in effects if type(e) is Send and e.to == dead] == [Heartbeat]
    cluster.away = set()
    assert cluster.run(5000, lambda: cluster.cores[dead].commit >= leader.commit) < 200


def test_the_first_response_after_a_silence_does_not_repeat_a_chunk_of_a_snapshot():
    cluster = Cluster(log_entries_max=2, log_bytes_max=1000)
    late = cluster.followers[0]
    leader = cluster.cores[cluster.leader]
    cluster.away = {late}
    for key in "abcd":
        cluster.write(cluster.leader, key)
    cluster.run(20_000)
    cluster.away = set()
    assert cluster.run(5000, lambda: leader.followers[late].transfer is not None) < 5000
    cluster.away = {late}
    cluster.run(1000)
    reply = Receive(late, HeartbeatReply(cluster.term, leader.rounds.number))
    effects = leader.handle(reply, Now(leader.now_ns, 0))
    assert leader.followers[late].transfer is not None
    assert not [e for e in effects if type(e) is Send and type(e.message) is InstallSnapshot]


def test_a_leader_without_a_majority_steps_down_although_large_writes_keep_coming():
    cluster = Cluster()
    leader = cluster.cores[cluster.leader]
    pause_ms = leader.config.transfer_ms(SIZE)
    cluster.away = set(cluster.followers)
    for number in range(6):
        cluster.give(
            cluster.leader, Request(f"c{number}", 1, {"type": "write", "key": "k", "value": "v" * SIZE})
        )
        cluster.run(pause_ms / 4)
    assert leader.role != "leader"


def test_a_leader_stays_while_entries_too_small_to_announce_follow_large_ones():
    cluster = Cluster()
    cluster.speeds = dict.fromkeys(NAMES, 2 * MBIT)
    for number, size in enumerate([66_000] * 4 + [30_000] * 8):
        cluster.give(
            cluster.leader, Request(f"c{number}", 1, {"type": "write", "key": "k", "value": "v" * size})
        )
        cluster.run(1)
    cluster.run(5000)
    assert cluster.replies["c11", 1][cluster.leader]["type"] == "write_ok"
    assert (cluster.leaders(), cluster.cores[cluster.leader].term) == ([cluster.leader], cluster.term)


def test_a_follower_that_rejects_the_large_entries_of_a_repair_gets_earlier_ones():
    cluster = Cluster()
    late = cluster.leader
    cluster.away = {late}
    for client in ("c1", "c2"):
        cluster.give(late, Request(client, 1, {"type": "write", "key": "k", "value": "uncommitted"}))
    cluster.run(5000)
    (leader,) = cluster.leaders()
    for key in "abc":
        cluster.write(leader, key)
    # The first hint is the end of the follower's log. Only the second leads to before its uncommitted entries.
    cluster.away, cluster.speeds = set(), {late: MBIT}
    commit = cluster.cores[leader].commit
    assert cluster.run(60_000, lambda: cluster.cores[late].commit >= commit) < 6 * TRANSFER_MS


def test_a_snapshot_arrives_although_a_chunk_takes_longer_than_the_leaders_patience():
    cluster = Cluster(log_entries_max=2)
    late = cluster.followers[0]
    cluster.away = {late}
    cluster.run(5000)
    for key in "abcde":
        cluster.write(cluster.leader, key)
    cluster.away, cluster.speeds = set(), {late: MBIT}
    commit = cluster.cores[cluster.leader].commit
    assert cluster.run(60_000, lambda: cluster.cores[late].commit >= commit) < 6 * TRANSFER_MS
    assert 5 * SIZE < cluster.bytes[InstallSnapshot, late] < 6 * SIZE


@pytest.mark.parametrize("has_arrived", [False, True])
def test_a_leader_that_is_cut_off_is_replaced_soon_unless_a_large_entry_is_on_its_way(has_arrived):
    cluster = Cluster()
    old = cluster.leader
    if has_arrived:
        cluster.write(old)
        cluster.run(500)
    cluster.away = {old}
    if not has_arrived:
        cluster.give(old, Request("c", 1, {"type": "write", "key": "k", "value": "v" * SIZE}))
    assert cluster.run(60_000, lambda: set(cluster.leaders()) - {old}) < 1000
    pause_ms = 0 if has_arrived else cluster.cores[old].config.transfer_ms(SIZE)
    assert cluster.run(60_000, lambda: old not in cluster.leaders()) < pause_ms + 1000


def with_conflict():
    """Return a cluster whose first leader is cut off with an entry that the second one lacks, and that second one."""
    cluster = Cluster()
    cluster.away = {cluster.leader}
    cluster.give(cluster.leader, Request("c", 1, {"type": "write", "key": "lost", "value": 1}))
    cluster.run(2000)
    (second,) = cluster.leaders()
    return cluster, second


def test_a_follower_with_a_conflicting_entry_catches_up_although_it_rejects_a_large_repair():
    cluster, second = with_conflict()
    cluster.give(second, Request("operator", 1, {"type": TRANSFER}))
    cluster.run(1000)
    (third,) = set(cluster.leaders()) - {second}
    cluster.write(third)
    cluster.away, cluster.speeds = set(), dict.fromkeys(NAMES, MBIT)
    commit = cluster.cores[third].commit
    assert cluster.run(60_000, lambda: cluster.cores[cluster.leader].commit >= commit) < 4 * TRANSFER_MS


def test_large_entries_of_earlier_terms_are_sent_only_once_the_leader_knows_where_the_logs_match():
    cluster, second = with_conflict()
    cluster.write(second)
    cluster.run(500)
    cluster.away, cluster.speeds = {second}, dict.fromkeys(NAMES, MBIT)
    commit = cluster.cores[second].commit
    assert cluster.run(60_000, lambda: cluster.cores[cluster.leader].commit >= commit) < 4 * TRANSFER_MS
    assert cluster.bytes[Append, cluster.leader] < 1.1 * SIZE


def test_a_leader_that_is_cut_off_steps_down_although_its_large_entry_is_far_below_the_batch_limit():
    cluster = Cluster(append_bytes_max=32 * SIZE)
    old = cluster.leader
    cluster.away = {old}
    cluster.give(old, Request("c", 1, {"type": "write", "key": "k", "value": "v" * SIZE}))
    pause_ms = cluster.cores[old].config.transfer_ms(SIZE)
    assert cluster.run(2 * pause_ms, lambda: old not in cluster.leaders()) < pause_ms + 1000


def with_absent_follower(**config):
    """Return a cluster, and a follower that is about to return and needs a snapshot."""
    cluster = Cluster(log_entries_max=2, **config)
    late = cluster.followers[0]
    cluster.away = {late}
    cluster.run(5000)
    for key in "abck":
        cluster.write(cluster.leader, key)
    cluster.away = set()
    return cluster, cluster.cores[late]


@pytest.mark.parametrize("arrived", [0, 1], ids=["small", "large"])
def test_a_lost_chunk_is_repeated_while_large_responses_go_to_the_follower(arrived):
    cluster, late = with_absent_follower()
    cluster.run(1000, lambda: cluster.bytes[InstallSnapshot, late.id] >= arrived)
    lost = cluster.lose_next(InstallSnapshot)
    commit = cluster.cores[cluster.leader].commit
    assert cluster.repeat(late.id, READ, 100, 1500, lambda: late.commit >= commit)
    assert lost


@pytest.mark.parametrize("kind", [Forward, Forwarded])
@pytest.mark.parametrize("load", [READ, WRITE], ids=["responses", "entries"])
def test_a_forwarded_request_is_repeated_after_a_loss_while_large_messages_reach_the_follower(kind, load):
    cluster = Cluster()
    cluster.write(cluster.leader)
    follower, lost = cluster.followers[0], cluster.lose_next(kind)
    cluster.give(follower, Request("c", 1, READ))
    node = follower if load is READ else cluster.leader
    assert cluster.repeat(node, load, 20, 1000, lambda: cluster.replies["c", 1])
    assert cluster.replies["c", 1][follower]["type"] == "read_ok"
    assert lost


@pytest.mark.parametrize("writes", [0, 2])
def test_reads_are_not_repeated_while_they_queue_behind_large_messages(writes):
    cluster = Cluster()
    cluster.write(cluster.leader)
    follower, down = cluster.followers
    cluster.away, cluster.speeds = {down}, dict.fromkeys(NAMES, MBIT)
    bodies = [READ, *[WRITE] * writes, *[READ] * 9]
    for number, body in enumerate(bodies):
        cluster.give(follower, Request(f"c{number}", 1, body))
        cluster.run(20 * number)
    cluster.run(20 * TRANSFER_MS)
    assert 10 * SIZE < cluster.bytes[Forwarded, follower] < 11 * SIZE


@pytest.mark.parametrize("log_entries_max", [2, 1000], ids=["snapshot", "entries"])
def test_a_member_is_added_over_a_slow_link(log_entries_max):
    cluster = Cluster("n3", log_entries_max=log_entries_max)
    for key in "abcde":
        cluster.write(cluster.leader, key)
    cluster.speeds = {"n3": MBIT}
    assert cluster.call(cluster.leader, "operator", ADD)["type"] == "add_member_ok"


@pytest.mark.parametrize(("is_down", "most_ms"), [(True, 3500), (False, 15_000)])
def test_a_new_member_that_stores_nothing_is_dropped_although_large_messages_keep_coming(is_down, most_ms):
    cluster = Cluster("n3", log_entries_max=1000 if is_down else 2)
    for key in "abck":
        cluster.write(cluster.leader, key)
    cluster.away = {"n3"} if is_down else set()
    cluster.loses = lambda message: type(message) is InstallSnapshot and message.piece.number > 1
    cluster.give(cluster.leader, Request("operator", 1, ADD))
    assert cluster.repeat("n3", READ, 250, most_ms, lambda: cluster.replies["operator", 1])
    assert cluster.replies["operator", 1][cluster.leader]["code"] == 11


def test_a_slow_snapshot_is_not_restarted_because_the_log_grows():
    cluster, late = with_absent_follower(log_bytes_max=1000)
    cluster.speeds = {late.id: MBIT}
    commit = cluster.cores[cluster.leader].commit
    assert cluster.repeat(cluster.leader, WRITE, 500, 30_000, lambda: late.commit >= commit)


def test_the_only_voter_stays_leader_although_a_request_takes_it_longer_than_an_election_timeout():
    network = SlowNetwork({"n0": build_raft("n0", ("n0",), None, {})})
    network.run(1000)
    network.ms += 1000
    network.give("n0", Timer("heartbeat"))
    assert network.cores["n0"].role == "leader"


@pytest.mark.parametrize(
    ("body", "load", "is_forwarded", "every_ms", "mbits", "most_ms"),
    [
        pytest.param(READ, READ, True, 600, 10, 4000, id="responses"),
        pytest.param(READ, WRITE, False, 600, 10, 4000, id="entries"),
        pytest.param(READ, WRITE, False, 301, 1000, 1000, id="in-phase"),
        pytest.param(READ, WRITE, True, 200, 1000, 1000, id="requests"),
        pytest.param(WRITE, WRITE, False, 1000, 1000, 6000, id="large-entries"),
        pytest.param(WRITE, WRITE, True, 1000, 1000, 6000, id="large-requests"),
    ],
)
def test_a_lost_request_is_repeated_under_a_steady_load(body, load, is_forwarded, every_ms, mbits, most_ms):
    cluster = Cluster()
    cluster.write(cluster.leader)
    follower, lost = cluster.followers[0], cluster.lose_next(Forward)
    cluster.speeds = {follower: mbits * MBIT}
    cluster.give(follower, Request("c", 1, body))
    node = follower if is_forwarded else cluster.leader
    assert cluster.repeat(node, load, every_ms, most_ms, lambda: cluster.replies["c", 1])
    assert cluster.replies["c", 1][follower]["type"] == body["type"] + "_ok"
    assert lost


def test_large_requests_are_not_repeated_while_they_queue_behind_each_other():
    cluster = Cluster()
    cluster.speeds = dict.fromkeys(NAMES, MBIT)
    for number in range(5):
        cluster.give(cluster.followers[0], Request(f"c{number}", 1, WRITE))
    cluster.run(10 * TRANSFER_MS)
    assert cluster.replies["c4", 1][cluster.followers[0]]["type"] == "write_ok"
    assert cluster.bytes[Forward, cluster.leader] < 6 * SIZE


def test_a_new_member_is_dropped_if_its_snapshot_keeps_starting_over():
    cluster = Cluster("n3", log_entries_max=2, log_bytes_max=1000, snapshot_piece_bytes=100)
    write = {**WRITE, "value": "v" * 2000}
    for client in "abcdef":
        cluster.call(cluster.leader, client, write)
    cluster.loses = lambda message: type(message) is InstallSnapshot and message.piece.number > 1
    cluster.give(cluster.leader, Request("operator", 1, ADD))
    cluster.run(100)
    assert cluster.repeat(cluster.leader, write, 610, 40_000, lambda: cluster.replies["operator", 1])
    assert cluster.replies["operator", 1][cluster.leader]["code"] == 11
