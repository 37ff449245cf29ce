"""Invariants of leadership transfers (thesis 3.10)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.kernel import Send
from nodes.raft.core import Raft
from nodes.raft.invariants import leases
from nodes.raft.invariants.observed import Node, Reign, timeouts_since
from nodes.raft.invariants.violation import departs


def passes_on(core: Raft, reign: Reign, peer: str) -> None:
    """Check that a leader that cannot go on has a successor, if this peer could be one."""
    is_able = core.version and peer in core.members.voters and reign.keeps_up(core, peer)
    if is_able and not core.successor and core.followers[peer].match == core.log.last_index:
        departs("HandOverEnds", f"{core.id} had to stop leading, but did not let {peer} take over")


def sent_take_over(node: Node, _send: Send, _events: Sequence[Any]) -> None:
    core, reign = node.core, node.reign
    if reign is None:
        return
    reign.handed_over, reign.told_ns = True, core.now_ns
    leases.confirmed(node, reign)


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
