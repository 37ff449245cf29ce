"""Counts the votes of one height and detects quorums."""

from __future__ import annotations

from collections import Counter

from nodes.bft.messages import Batch, Certificate, Kind, Stamp, Statement


class Tally:
    """The votes of one height. The caller adds at most one per member, round and kind."""

    __slots__ = ("_said", "agreed", "quorum")

    def __init__(self, quorum: int) -> None:
        self.quorum = quorum
        self.agreed: dict[tuple[int, Kind], Statement] = {}
        """(round, kind) for which a quorum made the same statement -> that statement of one member"""
        self._said: dict[tuple[int, Kind], list[Statement]] = {}

    def said(self, round_: int, kind: Kind) -> list[Statement]:
        """Return the votes of this round and kind, in arrival order."""
        return self._said.get((round_, kind), [])

    def most_for_a_value(self, round_: int, kind: Kind) -> int:
        """Return the most votes of this round and kind that agree on a value other than nil."""
        votes = Counter((s.value, s.valid_round) for s in self.said(round_, kind) if s.value is not None)
        return max(votes.values(), default=0)

    def add(self, new: Statement) -> bool:
        """Add a vote. Return whether it completes a quorum, or adds to a split one, which affects a timeout."""
        place = (new.round, new.kind)
        said = self._said.setdefault(place, [])
        said.append(new)
        if len(said) < self.quorum:
            return False
        if place not in self.agreed and len(self._like(said, new)) >= self.quorum:
            self.agreed[place] = new
            return True
        return place not in self.agreed

    def certificate(self, one: Statement, batch: Batch, state: str, time: Stamp = None) -> Certificate:
        """Build a quorum certificate from all votes that match the vote ``one``."""
        assert one.value is not None
        signatures = {s.by: s.signature for s in self._like(self.said(one.round, one.kind), one)}
        return Certificate(
            one.kind, one.height, one.round, one.value, one.valid_round, signatures, batch, state, time
        )

    @staticmethod
    def _like(said: list[Statement], one: Statement) -> list[Statement]:
        return [s for s in said if s.value == one.value and s.valid_round == one.valid_round]
