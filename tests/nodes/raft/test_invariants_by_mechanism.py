"""Each script uses one mechanism. The invariants accept it with Raft, and reject it once one method is broken."""

from __future__ import annotations

import pytest

from nodes import kernel
from nodes.kv import KeyValue
from nodes.raft import changes, service
from nodes.raft.core import Raft
from nodes.raft.invariants import ViolationError
from nodes.raft.log import Log
from nodes.raft.messages import HardState
from nodes.raft.progress import HandOver
from nodes.raft.reads import Rounds
from nodes.raft.snapshots import Outgoing, Snapshots, Transfer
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


@pytest.mark.parametrize(
    ("script", "owner", "method", "result", "invariant"),
    [
        (failover, Raft, "_count_pre_votes", None, "ElectionAdvances"),
        (failover, Raft, "_lost_majority", False, "LeaderYields"),
        (failover, Raft, "_fail_clients", None, "WorkFinished"),
        (failover, Raft, "_heard_of_removal", True, "RemovalIsTrue"),
        (failover, Raft, "_removal_of", 1, "RemovalIsTrue"),
        (requests, Raft, "_accept_leader", None, "LeaderFollowed"),
        (requests, Raft, "_is_new_cluster", True, "VersionAgreed"),
        (requests, Raft, "_may_commit", False, "CommitAdvances"),
        (requests, Raft, "_counted", ("n0", "n0"), "MatchIsTrue"),
        (requests, Raft, "_finish_reads", None, "WorkFinished"),
        (requests, Raft, "_has_capacity", False, "RefusalHasReason"),
        (requests, KeyValue, "_cas", kernel.error(kernel.KEY_DOES_NOT_EXIST, ""), "RefusalHasReason"),
        (requests, Log, "has", False, "RepairAdvances"),
        (only_voter, Raft, "_finish_reads", None, "WorkFinished"),
        (lost_forward, Raft, "_forward", None, "WorkFinished"),
        (lost_forward, Raft, "_ask_again", None, "WorkFinished"),
        (lost_forward, Raft, "_on_forwarded", None, "WorkFinished"),
        (lost_forward, Raft, "_fail_clients", None, "WorkFinished"),
        (backlog, Raft, "_may_send", True, "FlowLimited"),
        (backlog, Raft, "_has_capacity", True, "FlowLimited"),
        (backlog, Raft, "_resend", None, "RepairAdvances"),
        (large_value, Raft, "_announce", None, "LargeAnnounced"),
        (transfer, Raft, "_send_take_over", None, "HandOverEnds"),
        (transfer, Raft, "_on_take_over", None, "HandOverEnds"),
        (transfer, HandOver, "expire", None, "HandOverEnds"),
        (transfer, Raft, "_hand_over", False, "RefusalHasReason"),
        (transfer, service, "refuse", kernel.error(kernel.MALFORMED_REQUEST, ""), "RefusalHasReason"),
        (replacement, Raft, "_has_caught_up", True, "ChangeInSteps"),
        (replacement, Raft, "_has_caught_up", False, "ChangeInSteps"),
        (replacement, Raft, "_has_caught_up", None, "WorkFinished"),
        (replacement, changes, "impossible", "no", "ChangeInSteps"),
        (replacement, Raft, "_may_change_members", False, "RefusalHasReason"),
        (removal_during_round, Rounds, "answered_by", 99, "ReadConfirmed"),
        (removal_with_stalled_voter, Raft, "_has_stored", True, "QuorumKept"),
        (interrupted_snapshot, Snapshots, "is_due", False, "LogBounded"),
        (interrupted_snapshot, Outgoing, "close", None, "LogBounded"),
        (interrupted_snapshot, Raft, "_save_next_piece", None, "WorkFinished"),
        (interrupted_snapshot, Raft, "_essentials", (HardState(1, None),), "LogKept"),
        (interrupted_snapshot, Transfer, "is_lost", False, "RepairAdvances"),
        (interrupted_snapshot, Snapshots, "add", None, "RepairAdvances"),
        (interrupted_snapshot, Snapshots, "chunks_of", 9, "SameState"),
    ],
)
def test_a_method_that_only_returns_a_constant_is_caught(
    monkeypatch, script, owner, method, result, invariant
):
    script()
    monkeypatch.setattr(owner, method, lambda *_: result)
    with pytest.raises(ViolationError, match=invariant):
        script()


def test_a_leader_may_not_step_down_while_a_majority_responds(monkeypatch):
    cluster = Checked(3).boot()
    monkeypatch.setattr(Raft, "_lost_majority", lambda _: True)
    with pytest.raises(ViolationError, match="LeaderYields"):
        cluster.run(100)
