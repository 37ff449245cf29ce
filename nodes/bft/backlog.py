"""Buffers votes and proposals for rounds and heights that this member has not reached yet."""

from __future__ import annotations

from nodes.bft.messages import Kind, Proposal, Statement


def statement_of(m: Statement | Proposal) -> Statement:
    return m.statement if isinstance(m, Proposal) else m


class Backlog:
    """A buffer of future votes and proposals. It keeps only the latest per sender and kind, to bound memory."""

    __slots__ = ("_kept",)

    def __init__(self) -> None:
        self._kept: dict[tuple[str, Kind], Statement | Proposal] = {}

    def keep(self, m: Statement | Proposal) -> None:
        said = statement_of(m)
        place = (said.by, said.kind)
        if place in self._kept:
            kept = statement_of(self._kept[place])
            if (kept.height, kept.round) >= (said.height, said.round):
                return
        self._kept[place] = m

    def due(self, height: int, round_: int) -> list[Statement | Proposal]:
        """Remove and return the buffered messages up to the given height and round, in arrival order."""
        due = {
            place: m
            for place, m in self._kept.items()
            if (statement_of(m).height, statement_of(m).round) <= (height, round_)
        }
        for place in due:
            del self._kept[place]
        return list(due.values())

    def round_of(self, height: int, members: int) -> int | None:
        """Return the highest round at ``height`` reached by at least ``members`` senders in the buffer, or None."""
        rounds: dict[str, int] = {}
        for m in self._kept.values():
            said = statement_of(m)
            if said.height == height:
                rounds[said.by] = max(said.round, rounds.get(said.by, 0))
        return sorted(rounds.values(), reverse=True)[members - 1] if len(rounds) >= members else None
