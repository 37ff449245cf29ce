"""Invariants of leadership transfers (thesis 3.10)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import Now, Request, Send
from nodes.raft.config import MS
from nodes.raft.core import Raft
from nodes.raft.invariants import leases, versions
from nodes.raft.invariants.copies import copy_of, may_copy
from nodes.raft.invariants.observed import Node, Reign, timeouts_since
from nodes.raft.invariants.violation import departs, supposing
from nodes.raft.messages import RequestVote, TakeOver


def chosen(core: Raft, reign: Reign, alone: bool) -> None:
    """Check a leader's new successor, if it has one."""
    earlier, successor = reign.successor, core.successor
    reign.successor = successor
    delays_shutdown(core, is_expected=bool(successor))
    if not successor:
        is_early = 2 * (core.now_ns - reign.chosen_ns) < core.config.election_ms_min * MS
        if is_early and reign.is_healthy(core, earlier):
            departs("HandOverEnds", f"{core.id} gave up its transfer to {earlier} too early")
        return
    reign.chosen_ns = core.now_ns
    versions.uses(core, "a leadership transfer")
    if alone and (
        successor == core.id or successor not in core.members.voters or not reign.is_healthy(core, successor)
    ):
        why = (
            f"{core.id} chose the successor {successor}, which was not another voter, had not responded "
            "recently or needed a snapshot"
        )
        departs("QuorumKept", why)


def try_write(node: Node, now: Now) -> None:
    """Send a write to a copy of the leader in a run's first transfer. Most transfers end before a client does."""
    core = node.core
    if not may_copy(core) or node.cluster.count("transfer") > 1 or (trial := copy_of(core)) is None:
        return
    with supposing(f"{core.id} got a write now"):
        trial.handle(Request("trial", 1, {"type": "write", "key": 0, "value": 0}), now)
        appended = trial.log.slice(core.log.last_index + 1)
        if trial.successor and any(entry.client == "trial" for entry in appended):
            departs("HandOverEnds", f"it would accept that write during its transfer to {trial.successor}")


def retires(core: Raft, reign: Reign) -> None:
    """Check that a graceful shutdown begins a transfer."""
    reign.asked_ns = core.now_ns
    if type(core) is Raft and not core.lacks_state:
        for name in core.peers:
            passes_on(core, reign, name)


def passes_on(core: Raft, reign: Reign, peer: str) -> None:
    """Check that a leader that cannot go on has a successor, if this peer could be one."""
    is_able = core.version and peer in core.members.voters and reign.keeps_up(core, peer)
    if is_able and not core.successor and core.followers[peer].match == core.log.last_index:
        departs("HandOverEnds", f"{core.id} had to stop leading, but did not let {peer} take over")


def delays_shutdown(core: Raft, *, is_expected: bool) -> None:
    """Check that a graceful shutdown would wait for a transfer, and for nothing else."""
    if core.retired == is_expected:
        does = "not wait for its transfer" if is_expected else "wait, although no transfer is in progress"
        departs("HandOverEnds", f"a shutdown of {core.id} would {does}")


def sent_take_over(node: Node, send: Send, events: Sequence[Any]) -> None:
    core, reign = node.core, node.reign
    if reign is None:
        return
    reign.handed_over, reign.told_ns = True, core.now_ns
    leases.confirmed(node, reign)
    if len(events) == 1 and reign.peers[send.to].acknowledged < node.last_index:
        departs("HandOverEnds", f"{core.id} told {send.to} to take over before it had the whole log")


def got_take_over(node: Node, src: str, m: TakeOver, effects: Sequence[Any], alone: bool) -> None:
    core = node.core
    if not alone or m.term != node.term or src != node.leader:
        return
    requests = [e.message for e in effects if type(e) is Send and type(e.message) is RequestVote]
    if (core.term > m.term and all(request.asked for request in requests)) == core.lacks_state:
        does = "campaigned without a state" if core.lacks_state else "did not campaign as its successor"
        departs("HandOverEnds", f"{core.id} was told by {src} to take over, and {does}")


def ticked(core: Raft, reign: Reign) -> None:
    """Check that a transfer, during which the leader accepts no writes, is carried out or given up."""
    successor, last = reign.successor, core.log.last_index
    is_ready = (
        reign.peers[successor].acknowledged == last == core.commit and reign.peers[successor].chunk is None
    )
    if is_ready and reign.told_ns < reign.chosen_ns:
        departs(
            "HandOverEnds", f"{core.id} did not tell {successor} to take over, although it had the whole log"
        )
    can_go_on = core.id in core.members.voters and not core.lacks_state and reign.stored == last
    if not can_go_on:
        reign.asked_ns = core.now_ns  # it may try again and again
    elif timeouts_since(core, max(reign.chosen_ns, reign.asked_ns)) > 2:
        departs(
            "HandOverEnds", f"{core.id} did not give up its transfer to {successor} in two election timeouts"
        )
