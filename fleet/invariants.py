"""Invariants of the board, which the simulator checks: its indexes agree with its tasks and claims."""

from __future__ import annotations

from collections import Counter
from typing import Any

from fleet.board import Board
from nodes.raft.invariants import ViolationError

RECORDS_PER_ENTRY = 1
"""the next check is one log entry later for this many tasks and claims, which bounds the cost per entry"""


class BoardState:
    """Checks a board when it was loaded from a snapshot, and as it changes."""

    def __init__(self) -> None:
        self._due: dict[str, tuple[Board, int]] = {}
        """node -> its board, and the commit index at which to check it next"""

    def __call__(self, name: str, core: Any, *_: object) -> None:
        board, due = core.machine, self._due.get(name)
        if due is None or due[0] is not board or core.commit >= due[1]:
            size = len(board._tasks) + len(board._claims)
            self._due[name] = board, core.commit + 1 + size // RECORDS_PER_ENTRY
            if size and (why := _wrong_claim(board) or _wrong_task(board) or _wrong_index(board)):
                raise ViolationError("BoardConsistent", f"on {name} at index {core.commit}, {why}")


def _wrong_claim(board: Board) -> str:
    leases = set(board._leases)
    for name, claim in board._claims.items():
        if claim.until <= board.now:
            return f"the claim on {name!r} has outlived its lease"
        if claim.token > board._revision:
            return f"the token of {name!r} is ahead of the revision"
        if (claim.until, name) not in leases:
            return f"the lease on {name!r} is not in the index, so it never expires"
    return ""


def _wrong_task(board: Board) -> str:
    tasks, ready = board._tasks, set(board._ready)
    for name, task in tasks.items():
        if (task.state == "claimed") != (name in board._claims):
            return f"task {name!r} is {task.state}, which does not agree with the claims"
        if not task.added <= task.revision <= board._revision:
            return f"the revision of task {name!r} is out of order"
        if task.state == "ready" and (task.added, name) not in ready:
            return f"the ready task {name!r} is not in the index, so nobody gets it"
        blocked = False
        for other in task.after:
            blocked |= tasks[other].state != "done"
            if name not in board._dependents.get(other, ()):
                return f"task {name!r} is not among the dependents of {other!r}"
        if blocked != (task.state == "waiting"):
            return f"task {name!r} is {task.state}, which does not agree with the tasks before it"
    return ""


def _wrong_index(board: Board) -> str:
    for what, heap in (("ready tasks", board._ready), ("leases", board._leases)):
        for at in range(1, len(heap)):
            if heap[at] < heap[(at - 1) // 2]:
                return f"the index of {what} is out of order"
    states = Counter([task.state for task in board._tasks.values()])
    if dict(states) != {state: count for state, count in board._counts.items() if count}:
        return "the counts do not agree with the tasks"
    if board._revision not in board._changes or board._revision + 1 in board._changes:
        return f"the last change is not that of revision {board._revision}"
    return ""
