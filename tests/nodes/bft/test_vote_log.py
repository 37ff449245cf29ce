"""A node and the checker agree on which pairs of statements prove Byzantine behavior."""

from __future__ import annotations

from itertools import product

from checkers.byzantine import statement
from nodes.bft import vote_log
from nodes.bft.messages import Statement


def test_a_member_and_the_judge_convict_by_the_same_words():
    said = [
        ("n0", kind, 1, round_, value, valid_round)
        for kind, round_, value in product(statement.KINDS, range(4), (None, "a", "b"))
        for valid_round in range(-1, round_)
    ]
    for one, other in product(said, said):
        first, second = statement.Statement(*one), statement.Statement(*other)
        guilty = statement.offence(first, second) or statement.offence(second, first)
        assert bool(guilty) == (
            one != other and vote_log.VoteLog()._contradict(Statement(*one), Statement(*other))
        ), (one, other)
