"""Final balances: lost transfers among those of unknown outcome, and replicas that stay behind."""

from __future__ import annotations

from itertools import product

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from checkers.consistency import subsets
from checkers.consistency.bank import Bank
from tests.checkers.histories import History, types

TRANSFER = st.tuples(st.sampled_from("abcd"), st.sampled_from("abcd"), st.integers(1, 3))


def changes(transfers):
    return {x: sum(n * ((b == x) - (a == x)) for a, b, n in transfers) for x in "abcd"}


@settings(max_examples=60, deadline=None)
@given(st.lists(TRANSFER, max_size=6), st.lists(TRANSFER, max_size=1))
def test_the_search_agrees_with_trying_all_subsets(transfers, more):
    wanted = changes(transfers[::2] + more)
    each = product(*((one, ("a", "a", 0)) for one in transfers))
    assert subsets.Subsets(transfers).reach(wanted) == any(changes(some) == wanted for some in each)


def judged(*reads, **options):
    """Judge an acknowledged transfer of 1 and an unknown one of 4, then reads: (node, balance of a), or "final"."""
    h = History()
    h.done(0, "transfer", {"from": "b", "to": "a", "amount": 1})
    h.invoke(9, "transfer", {"from": "a", "to": "b", "amount": 4})
    h.op(9, "info", "transfer")
    for read in reads:
        if read == "final":
            h.phase("final")
        else:
            h.done(read[0], "read", result={"a": read[1], "b": 20 - read[1]})
    return h.judge(Bank(), balance=10, **options)


@pytest.mark.parametrize(
    ("reads", "found"),
    [
        ([(0, 11)], []),
        ([(0, 7)], []),
        ([(0, 10)], ["lost-transfer"]),
        ([(0, 11), "final", (0, 10)], ["lost-transfer"]),
        ([(0, 11), (1, 10), "final", (0, 11), (1, 11)], []),
        (["final", (0, 11), (1, 10)], ["divergence"]),
        (["final", (0, 11), (1, 7)], []),  # the unknown transfer may have come between the reads
        ([(0, 11), (1, 7), "final", (0, 11), (1, 7)], ["divergence"]),
    ],
)
def test_final_balances(reads, found):
    result = judged(*reads)
    assert (types(result), result.coverage["final_balances"]) == (found, "exact")


def test_a_loss_names_the_expected_balances():
    assert "imply {a: 11, b: 9}" in judged((0, 10)).anomalies[0].explanation


def test_beyond_the_limit_ranges_are_checked(monkeypatch):
    monkeypatch.setattr(subsets, "STEPS_MAX", 1)
    result = judged((0, 10))
    assert (result.verdict, result.coverage["final_balances"]) == ("valid", "ranges")
    assert types(judged((0, 12))) == ["lost-transfer"]
    assert [one.type for one in result.tolerated] == ["bounds-only"]


def test_a_disagreement_on_an_unacknowledged_transfer_is_mentioned_if_it_is_allowed():
    reads = [(0, 11), (1, 7), "final", (0, 11), (1, 7)]
    result = judged(*reads, unacknowledged_converge=False)
    [tolerated] = result.tolerated
    assert result.verdict == "valid"
    assert types(judged(*reads, **tolerated.options)) == ["divergence"]
    assert not judged("final", (0, 11), (1, 11), unacknowledged_converge=False).tolerated
