"""Section 7: log compaction."""

from __future__ import annotations

from tests.nodes.raft.paper.members import Cluster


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
