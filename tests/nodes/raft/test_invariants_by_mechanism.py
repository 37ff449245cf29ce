"""Each script uses one mechanism. The invariants accept it with Raft, and reject it once one method is broken."""

from __future__ import annotations

import pytest

from nodes.raft import changes
from nodes.raft.core import Raft
from nodes.raft.invariants import ViolationError
from nodes.raft.messages import HardState
from nodes.raft.progress import HandOver
from nodes.raft.reads import Rounds
from nodes.raft.snapshots import Outgoing, Snapshots, Transfer
from tests.nodes.raft.paper.members import Checked
from tests.nodes.raft.scripts import (
    backlog,
    failover,
    interrupted_snapshot,
    lost_forward,
    only_voter,
    removal_during_round,
    replacement,
    requests,
    transfer,
)


@pytest.mark.parametrize(
    ("script", "owner", "method", "result", "invariant"),
    [
        (failover, Raft, "_fail_clients", None, "WorkFinished"),
        (failover, Raft, "_heard_of_removal", True, "RemovalIsTrue"),
        (failover, Raft, "_removal_of", 1, "RemovalIsTrue"),
        (requests, Raft, "_accept_leader", None, "LeaderFollowed"),
        (requests, Raft, "_may_commit", False, "CommitAdvances"),
        (requests, Raft, "_counted", ("n0", "n0"), "MatchIsTrue"),
        (requests, Raft, "_finish_reads", None, "WorkFinished"),
        (only_voter, Raft, "_finish_reads", None, "WorkFinished"),
        (lost_forward, Raft, "_ask_again", None, "WorkFinished"),
        (backlog, Raft, "_may_send", True, "FlowLimited"),
        (transfer, Raft, "_send_take_over", None, "HandOverEnds"),
        (transfer, HandOver, "expire", None, "HandOverEnds"),
        (replacement, Raft, "_has_caught_up", None, "WorkFinished"),
        (replacement, changes, "impossible", "no", "ChangeInSteps"),
        (removal_during_round, Rounds, "answered_by", 99, "ReadConfirmed"),
        (interrupted_snapshot, Snapshots, "is_due", False, "LogBounded"),
        (interrupted_snapshot, Outgoing, "close", None, "LogBounded"),
        (interrupted_snapshot, Raft, "_essentials", (HardState(1, None),), "LogKept"),
        (interrupted_snapshot, Transfer, "is_lost", False, "RepairAdvances"),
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
