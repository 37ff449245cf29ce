"""A board without a cluster."""

from __future__ import annotations

from fleet.board import Board
from nodes.tables import Image, read


class Desk:
    """A board and its clock."""

    def __init__(self) -> None:
        self.board = Board()

    def at(self, now_ms):
        self.board.pass_time(now_ms)
        return self

    def __call__(self, kind, **fields):
        body = {"type": kind, **fields}
        refusal = self.board.refuse(body)
        if refusal is not None:
            return refusal
        return self.board.read(body) if self.board.is_read(body) else self.board.apply(body)

    def claim(self, holder="a", lease_ms=1000, **fields):
        return self("claim", holder=holder, lease_ms=lease_ms, **fields)

    def states(self):
        return {task["name"]: task["state"] for task in self("tasks")["tasks"]}


def copied(board):
    """Return what a member has that got the board as a snapshot."""
    copy, image = Board(), Image(board.tables)
    copy.figures = board.figures
    while not image.done:
        read(image.take(50), copy.tables)
    copy.loaded(board.now)
    return copy
