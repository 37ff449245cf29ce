"""Section 7: log compaction."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from nodes.raft.configurations import Configuration
from nodes.raft.messages import Append, Heartbeat, InstallSnapshot, Snapshot, SnapshotArrived, TakeOver
from tests.nodes.raft.paper.members import Cluster, Timed


def state(cluster, name):
    core = cluster.core(name)
    return core.commit, core.machine.digest


def test_7_who_got_a_snapshot_while_clients_write_gets_what_follows_it_too():
    cluster = Cluster(3, log_entries_max=2, log_bytes_max=100, snapshot_piece_bytes=1000)
    cluster.elect("n0")
    cluster.tick("n0")
    for n in range(20):
        cluster.script(f"request n0 c1:{n + 1} write key=k{n % 3} value={n}", "settle n0 n1")
    assert cluster.core("n0").log.start > cluster.core("n2").log.last_index
    cluster.tick("n0", "n0", "n1")
    cluster.script("timer n0 heartbeat")
    while not cluster.core("n2").commit > 1:
        cluster.script("deliver n0>n2", "stored n2", "deliver n2>n0")
    for n in range(20, 24):
        cluster.script(f"request n0 c1:{n + 1} write key=k{n % 3} value={n}", "stored n0")
        cluster.script("deliver n0>n1", "stored n1", "deliver n1>n0")
    assert cluster.core("n0").commit == 25
    lines = cluster.script("drop n0>n2", *("timer n0 heartbeat", "settle") * 3)
    assert not [line for line in lines if "-> n2 install_snapshot" in line]
    assert state(cluster, "n2") == state(cluster, "n1") == state(cluster, "n0")


def write(cluster, count, *group):
    for n in range(count):
        cluster.do(f"request n0 w{cluster.now.monotonic_ns}:1 write key=k{n % 20} value={n}")
        cluster.run(10, *group)


def behind(**settings):
    """Return a cluster in which n2 has just restarted, and needs a snapshot of many chunks."""
    cluster = Timed(3, log_entries_max=4, snapshot_piece_bytes=100, **settings).boot()
    cluster.do("kill n2")
    cluster.run(3100)
    write(cluster, 20)
    cluster.do("restart n2")
    return cluster


def chunk(cluster, number):
    """Run until this chunk of a snapshot is in flight, and return it as (sender, receiver, message)."""
    for _ in range(1000):
        for item in cluster.flight:
            if isinstance(item[2], InstallSnapshot) and item[2].piece.number == number:
                return item
        cluster.hop()
    raise AssertionError(f"chunk {number} is never sent")


def files_begun(cluster, name):
    return sum(node == name and effect.compacts == "begins" for node, effect in cluster.writes)


@pytest.mark.parametrize("restarts", [False, True])
def test_7_a_late_copy_of_the_first_chunk_does_not_stall_the_transfer(restarts):
    cluster = behind()
    first = chunk(cluster, 1)
    chunk(cluster, 4)
    if restarts:
        cluster.script("kill n2", "restart n2")
    cluster.arrive(*first)
    cluster.run(1000)
    assert state(cluster, "n2") == state(cluster, "n0")
    assert files_begun(cluster, "n2") == 1 + restarts


def test_7_chunks_of_two_leaders_are_never_mixed():
    cluster = behind()
    _, _, first = chunk(cluster, 1)
    chunk(cluster, 4)
    cluster.arrive("n1", "n2", InstallSnapshot(first.term + 1, first.piece, last=False))
    assert cluster.core("n2").snapshots.incoming.number == 1


def damaged():
    """Return a cluster in which n2 has just restarted with its log, but without a readable snapshot."""
    cluster = Timed(3, log_entries_max=10, snapshot_piece_bytes=100).boot()
    write(cluster, 25)
    cluster.script("kill n2", "rot n2", "restart n2")
    assert cluster.core("n2").lacks_state
    cluster.writes.clear()
    return cluster


@pytest.mark.parametrize("loses", [0, 1, 3])
def test_7_a_node_with_damaged_snapshots_gets_a_state_while_clients_write(loses):
    cluster = damaged()
    if loses:
        cluster.flight.remove(chunk(cluster, loses))
    for n in range(200):
        cluster.do(f"request n0 c1:{n} write key=x value={n}")
        cluster.hop(5)
        if not cluster.core("n2").lacks_state:
            break
    assert not cluster.core("n2").lacks_state
    assert files_begun(cluster, "n2") <= 2, "the leader's snapshot, and its own of what it has applied since"
    cluster.run(100)
    assert state(cluster, "n2") == state(cluster, "n0")


def test_7_a_slow_disk_does_not_make_the_leader_begin_one_snapshot_after_another():
    cluster = behind()
    chunk(cluster, 1)
    for n in range(20):
        cluster.advance(50)
        cluster.do(f"request n0 c1:{n} write key=x value={n}")
        cluster.script("deliver *>*", "stored n0", "stored n1", "deliver *>*")
    assert files_begun(cluster, "n2") == 1


def test_7_a_node_that_dies_while_it_gets_a_state_does_not_keep_the_leader_from_compacting():
    cluster = damaged()
    _, _, message = chunk(cluster, 2)
    cluster.script("drop n0>n2", "kill n2")
    cluster.run(3100)
    write(cluster, 20)
    assert cluster.core("n0").log.start > message.piece.index


def test_7_an_unfinished_snapshot_does_not_lend_its_configuration_to_earlier_entries():
    cluster = Timed(3, log_entries_max=8).boot()
    cluster.script("spare n3")
    write(cluster, 2)
    cluster.do("request n0 c1:1 add_member member=n3")
    cluster.run(200)
    while not files_begun(cluster, "n1"):
        cluster.do(f"request n0 c2:{cluster.now.monotonic_ns} write key=x value=1")
        cluster.hop()
    cluster.config["log_entries_max"] = 2
    cluster.writes.clear()
    cluster.script("kill n1", "restart n1", "drop *>*")
    cluster.arrive("n0", "n1", Heartbeat(1, 1, commit=2, version=1))
    cluster.script("stored n1", "stored n1")
    records = [record for node, effect in cluster.writes if node == "n1" for record in effect.records]
    (first,) = [record for record in records if isinstance(record, Snapshot) and record.number == 1]
    assert (first.index, list(first.members.voters)) == (2, ["n0", "n1", "n2"])


def pair_with_damaged_follower():
    cluster = Timed(2, log_entries_max=10, snapshot_piece_bytes=100).boot()
    write(cluster, 25)
    cluster.script("kill n1", "rot n1", "restart n1")
    return cluster


def test_7_a_removal_is_rejected_while_the_remaining_voter_waits_for_a_snapshot():
    cluster = pair_with_damaged_follower()
    cluster.arrive("n1", "n0", SnapshotArrived(1, 0, 0))
    cluster.do("request n0 c9:1 remove_member member=n0")
    assert cluster.replies[-1].body["code"] == 11
    assert list(cluster.core("n0").members.voters) == ["n0", "n1"]


@pytest.mark.parametrize("outage_ms", [0, 3000])
def test_7_a_leader_that_removes_itself_first_repairs_the_remaining_voter(outage_ms):
    cluster = pair_with_damaged_follower()
    cluster.do("request n0 c9:1 remove_member member=n0")
    while not cluster.answers("c9"):
        cluster.hop()
    assert cluster.core("n1").lacks_state
    if outage_ms:
        cluster.script("drop *>*", "kill n1")
        cluster.run(outage_ms)
        assert cluster.leaders() == []
        cluster.do("restart n1")
    cluster.run(3000)
    assert cluster.leaders() == ["n1"]
    assert cluster.core("n1").machine.digest == cluster.core("n0").machine.digest


def damaged_leader_with_the_longest_log(n):
    """Return a cluster in which only n0 has the last entry, and has restarted without a readable snapshot."""
    cluster = Timed(n, log_entries_max=10, snapshot_piece_bytes=100).boot()
    write(cluster, 25)
    cluster.script("request n0 c8:1 write key=last value=1", "stored n0", "drop *>*", "kill n0", "rot n0")
    cluster.do("restart n0")
    assert cluster.core("n0").lacks_state
    return cluster


@pytest.mark.parametrize("n", [2, 3])
def test_7_a_damaged_node_with_the_longest_log_does_not_block_the_election(n):
    cluster = damaged_leader_with_the_longest_log(n)
    if n == 3:
        cluster.do("kill n2")
    cluster.run(2000)
    assert cluster.leaders() == ["n1"]
    assert not cluster.core("n0").lacks_state
    assert state(cluster, "n0") == state(cluster, "n1")
    assert cluster.core("n1").sessions.has_seen("c8", 1)


def test_7_a_leader_without_a_state_serves_nothing_and_steps_down_if_nobody_takes_over():
    cluster = damaged_leader_with_the_longest_log(2)
    core = cluster.core("n0")
    last = core.log.last_index
    while cluster.leaders() != ["n0"]:
        cluster.hop()
    term = core.term
    cluster.script("request n0 c9:1 write key=x value=1", "request n0 c9:2 read key=x")
    assert cluster.answers("c9") == [11, 11]
    for _ in range(5000):
        cluster.flight[:] = [item for item in cluster.flight if not isinstance(item[2], TakeOver)]
        cluster.hop()
        if not cluster.leaders():
            break
    assert (cluster.leaders(), core.term, core.log.last_index) == ([], term, last)


def test_7_a_removed_member_that_asks_for_a_state_gets_none():
    cluster = damaged()
    cluster.script("request n0 c1:1 remove_member member=n2", "settle n0 n1")
    cluster.arrive("n2", "n0", SnapshotArrived(1, 0, 0))
    assert cluster.flight == [], "nobody would finish or abort this transfer"


def test_7_a_new_member_stores_no_empty_configuration_for_the_time_before_it_joined():
    cluster = Timed(3, log_entries_max=2).boot()
    cluster.do("spare n3")
    entries = (cluster.core("n0").log[1],) * 3
    cluster.arrive("n0", "n3", Heartbeat(1, 1, commit=0, version=1))
    cluster.arrive("n0", "n3", Append(1, 0, 0, entries, commit=3))
    cluster.do("settle n3")
    records = [record for node, effect in cluster.writes if node == "n3" for record in effect.records]
    assert any(isinstance(record, Snapshot) for record in records)
    assert [record for record in records if getattr(record, "members", None) is not None] == []


def test_7_an_empty_configuration_from_an_earlier_release_stands_for_the_founders():
    cluster = behind()
    src, dst, first = item = chunk(cluster, 1)
    cluster.flight.remove(item)
    cluster.arrive(src, dst, replace(first, piece=replace(first.piece, members=Configuration({}))))
    cluster.run(200)
    assert state(cluster, "n2") == state(cluster, "n0")
    assert list(cluster.core("n2").members.voters) == ["n0", "n1", "n2"]
    cluster.script("kill n2", "restart n2")
    assert list(cluster.core("n2").members.voters) == ["n0", "n1", "n2"]


def test_7_the_limit_in_bytes_holds_however_many_entries_are_allowed():
    cluster = Timed(1, log_bytes_max=800).boot()
    write(cluster, 100)
    log = cluster.core("n0").log
    assert 700 < log.bytes_between(log.start, log.last_index) <= 850


@pytest.mark.parametrize(("log_bytes_max", "starts_over"), [(100, True), (1_000_000, False)])
def test_7_a_follower_whose_disk_hangs_pins_no_more_log_than_the_limit(log_bytes_max, starts_over):
    cluster = behind(log_bytes_max=log_bytes_max)
    _, _, first = chunk(cluster, 1)
    for n in range(70):
        cluster.advance(50)
        cluster.do(f"request n0 c1:{n} write key=x value={n}")
        cluster.script("deliver *>*", "stored n0", "stored n1", "deliver *>*")
    assert (cluster.core("n0").log.start > first.piece.index) == starts_over
    cluster.run(1000)
    assert state(cluster, "n2") == state(cluster, "n0")


def test_7_a_chunk_is_not_repeated_while_the_heartbeats_behind_it_are_on_their_way():
    cluster = behind()
    chunk(cluster, 2)
    for _ in range(20):
        cluster.advance(50)
        cluster.script("deliver n0>n1", "deliver n1>n0")
    assert sum(isinstance(message, InstallSnapshot) for _, _, message in cluster.flight) == 1


def test_7_an_item_that_is_larger_than_a_chunk_is_cut():
    cluster = behind()
    cluster.script("kill n2", f"request n0 c1:1 write key=large value={'v' * 2000}", "settle")
    write(cluster, 10)
    cluster.do("restart n2")
    sizes = []
    while cluster.core("n2").commit < cluster.core("n0").commit:
        sizes += [len(m.piece.state) for _, _, m in cluster.flight if isinstance(m, InstallSnapshot)]
        cluster.hop()
    assert max(sizes) <= 200
    cluster.script("kill n2", "restart n2")
    assert cluster.core("n2").machine.dump() == cluster.core("n0").machine.dump()
