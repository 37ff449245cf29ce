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
from tests.nodes.raft.scripts import (
    backlog,
    failover,
    interrupted_snapshot,
    large_value,
    lost_forward,
    only_voter,
    removal_during_round,
    removal_with_stalled_voter,
    replacement,
    requests,
    transfer,
)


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
