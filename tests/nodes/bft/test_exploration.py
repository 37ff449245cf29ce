"""Tendermint at n = 4 with one member that lies in any way: all schedules of a few rounds.

Two things are looked for in every state: two values that can both be decided, and an honest member that has said what
proves a lie.
"""

from __future__ import annotations

from itertools import product

import pytest

from checkers.byzantine import statement
from nodes.bft import vote_log
from nodes.bft.messages import Statement
from tests.nodes.bft.explorer import MEMBERS, Explorer


@pytest.mark.parametrize("liar", ["n0", "n1", "n3"])
def test_two_rounds_hold(liar):
    states, wrong = Explorer(liar, rounds=2).explore()
    assert not wrong
    assert states > 4_000


@pytest.mark.nightly
@pytest.mark.parametrize("liar", MEMBERS)
def test_three_rounds_hold(liar):
    states, wrong = Explorer(liar, rounds=3).explore()
    assert not wrong
    assert states > 300_000


@pytest.mark.parametrize(
    ("bug", "liar", "found"),
    [
        ("short-quorum", "n1", "fork"),
        ("lock-ignored", "n1", "framed"),
        ("unproved-valid-round", "n2", "fork"),
    ],
)
def test_rules_that_are_weakened_do_not_hold(bug, liar, found):
    _, wrong = Explorer(liar, rounds=2, bug=bug).explore()
    assert wrong.startswith(found)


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
