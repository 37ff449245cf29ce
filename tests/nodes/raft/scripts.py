"""Scripts that each use one mechanism of Raft, in a cluster whose steps the invariants check."""

from __future__ import annotations

from tests.nodes.raft.paper.members import Checked


def play(*lines, nodes=3, **settings):
    """Run commands in a cluster that n0 leads. A number lets that many ms pass."""
    cluster = Checked(nodes, **settings).boot()
    for line in lines:
        if isinstance(line, int):
            cluster.run(line)
        else:
            cluster.do(line)


def writes(count, *after_each):
    return [line for n in range(count) for line in (f"request n0 w{n}:1 write key={n} value=1", *after_each)]


def failover():
    play(*writes(1), "kill n1", "kill n2", 800, "restart n1", 600)


def requests():
    play(*writes(1), 10, "request n0 c:1 cas key=0 from=2 to=3", 10, "request n0 c:2 read key=0", 300)


def only_voter():
    play("request n0 c:1 read key=0", 300, nodes=1)


def lost_forward():
    play("request n1 c:1 read key=0", "drop n1>n0", 800, "kill n0", "request n1 c:2 read key=0", 400)


def backlog():
    limits = {"inflight_bytes_max": 50, "waiting_bytes_max": 200, "append_entries_max": 1}
    play(*writes(9), "drop n0>n2", 800, **limits)


def large_value():
    play(f"request n0 c:1 write key=x value={'x' * 70_000}", "settle")


def transfer():
    play("request n0 c:1 transfer_leadership", "drop n0>*", 800, "request n0 c:2 transfer_leadership", 10)


def replacement():
    request = "request n0 c:1 replace_member member=n2 by=n3"
    play("spare n3", "kill n3", request, 100, "restart n3", 800)


def removal_during_round():
    play(
        "request n0 r:1 read key=0",
        "deliver n0>n3",
        "deliver n3>n0",
        "request n0 c:1 remove_member member=n3",
        10,
        nodes=4,
    )


def removal_with_stalled_voter():
    cluster = Checked(3).boot()
    cluster.script(*writes(1), "settle n0 n1")
    for _ in range(20):  # n2 responds, but its disk hangs
        cluster.advance(50)
        cluster.script("deliver *>*", "deliver *>*")
    cluster.do("request n0 c:1 remove_member member=n1")


def interrupted_snapshot():
    chunk = "deliver n0>n2", "stored n2", "deliver n2>n0"
    damage = "kill n2", "rot n2", "restart n2", "request n0 r:1 read key=0"
    restart = "kill n2", "restart n2"
    play(*writes(8, 10), *damage, *chunk * 3, *restart, 900, log_entries_max=2, snapshot_piece_bytes=20)
