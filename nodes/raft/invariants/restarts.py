"""Trial restarts: a new core starts from all that a node has written, and must have the node's state (thesis 3.8).

A real crash seldom hits the moment at which the disk is wrong. A trial costs as much as a restart, so it follows only
some steps in each set of circumstances.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from nodes.kernel import Now, Receive, Start
from nodes.raft.core import Raft
from nodes.raft.invariants import membership, snapshots
from nodes.raft.invariants.observed import Node, names, sent
from nodes.raft.invariants.violation import ViolationError, supposing
from nodes.raft.messages import RequestVote, Vote


def try_out(node: Node, restart: Callable[[list[Any]], Raft], now: Now) -> None:
    """Restart with an intact disk, without the last snapshot, and without any."""
    core, records = node.core, node.disk.records
    node.needs_restart = False
    if records is None:
        return
    if records.before is not None:
        with supposing(f"{core.id} restarted now"):
            trial = restart(records.before + records.since)
            _compare(node, trial, now)
            if trial.lacks_state and not core.lacks_state:
                raise ViolationError("SameState", "it would find no snapshot that its log continues")
    for before in records.after_damage:
        with supposing(f"{core.id} restarted now with damaged snapshots"):
            _compare(node, restart(before + records.since), now)
    records.after_damage = []


def plain_raft(node: Node, now: Now, records: list[Any]) -> Raft:
    """Start a ``Raft`` in place of a node's own class, whose arguments only its host knows."""
    core = node.core
    trial = Raft(core.id, node.founders, core.config)
    for name in ("machine_type", "first_version", "last_version"):
        setattr(trial, name, getattr(core, name))
    trial.handle(Start(tuple(records), None, core.configurations.book), now)
    return trial


def _compare(node: Node, trial: Raft, now: Now) -> None:
    core = node.core
    _same_log(node, trial)
    _same_members(core, trial)
    snapshots.same_state(node.cluster, trial)
    if core.config.reads == "lease" and core.now_ns < node.bound_ns:
        _keeps_promise(trial, Now(node.bound_ns - 1, now.wall_ns))


def _same_log(node: Node, trial: Raft) -> None:
    core, disk, log = node.core, node.disk, trial.log
    has = trial.term, trial.vote, trial.version, log.last_index
    had = *disk.hard, disk.version, disk.last_index
    if has != had:
        raise ViolationError(
            "LogKept", f"it would have (term, vote, version, last index) = {has}; expected {had}"
        )
    start = max(log.start, core.log.start)
    count = min(log.last_index, core.log.last_index) - start
    if count >= 0 and (
        log[start].term != core.log[start].term
        or log.slice(start + 1, count) != core.log.slice(start + 1, count)
    ):
        raise ViolationError("LogKept", f"it would have other entries from index {start} on")
    if not log.start <= trial.commit <= max(core.commit, node.cluster.commit):
        raise ViolationError(
            "LogKept", f"its commit index {trial.commit} would be before its log, or not committed"
        )


def _same_members(core: Raft, trial: Raft) -> None:
    membership.latest_members(trial)
    if trial.configurations.at(trial.commit)[0] > trial.commit:
        raise ViolationError("LatestMembers", f"it would lack the members at index {trial.commit}")
    if core.members.change and trial.log.last_index == core.log.last_index:
        has, had = ((m.voters, m.learners, m.under_way) for m in (trial.members, core.members))
        if has != had:
            why = f"its configuration of {names(trial.members)} would have other members, addresses or steps to take"
            raise ViolationError("LatestMembers", why)


def _keeps_promise(trial: Raft, now: Now) -> None:
    request = RequestVote(trial.term + 1, trial.log.last_index, trial.log.last_term)
    for candidate in trial.peers[:1]:
        vote = sent(trial.handle(Receive(candidate, request), now), candidate, Vote)
        if vote is not None and vote.granted:
            raise ViolationError(
                "LeaseRespected", "it would vote within one election timeout of responding to a heartbeat"
            )
