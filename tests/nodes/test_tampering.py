"""Lies that are derived from the types of messages."""

from __future__ import annotations

from itertools import islice
from typing import Annotated, Literal

import msgspec
import pytest

from harness.hunting.recipes.recipe import Draft, generate
from harness.hunting.recipes.simulated.recipe_chances import RECIPES
from harness.hunting.recipes.simulated.short_runs import usual_short_run
from harness.hunting.search_space.space import search_space
from harness.hunting.simulating.execute_short_runs import batch
from harness.planning.random_streams import Stream, Streams
from harness.planning.spec import RunSpec
from nodes.bft.member import Member, statements
from nodes.kernel import Message
from nodes.rewriting import renamed
from nodes.tampering import tampered
from tests.sample_size import sized


class Proof(Message, frozen=True, tag="proof"):
    kind: Literal["yes", "no"]
    term: Annotated[int, msgspec.Meta(ge=1)]
    signatures: dict[str, bytes]
    short: bool = False


class Empty(Message, frozen=True, tag="empty"):
    pass


def test_one_or_two_fields_are_forged_swapped_or_replayed_within_its_type():
    true, earlier = Proof("yes", 1, {"a": b"12", "b": b"34"}), Proof("yes", 77, {"a": b"56"})
    lies = [tampered(true, [earlier], Stream(seed)) for seed in range(500)]
    assert true == Proof("yes", 1, {"a": b"12", "b": b"34"})
    counts = [(lie.kind != "yes") + (lie.term != 1) + (lie.signatures != true.signatures) for lie in lies]
    assert max(counts) == 2
    assert counts.count(1) > 3 * counts.count(2)
    assert {lie.kind for lie in lies} == {"yes", "no"}
    assert {lie.term for lie in lies} >= {1, 2, 77, 1001}
    assert min(lie.term for lie in lies) == 1
    for a, b in ((b"21", b"34"), (b"34", b"12"), (b"56", b"34")):
        assert {"a": a, "b": b} in [lie.signatures for lie in lies]
    assert any(lie.short and lie.signatures != true.signatures for lie in lies)


class Claim(Message, frozen=True, tag="claim"):
    proof: Proof


def test_a_whole_message_can_be_spliced_into_another():
    other = Proof("no", 77, {"c": b"56"})
    assert Claim(other) in (tampered(Claim(Proof("yes", 1, {})), [other], Stream(seed)) for seed in range(50))


def test_json_keeps_its_type_and_a_message_without_fields_stays():
    lies = [tampered({"type": "add", "msg_id": 1, "n": [5]}, [], Stream(seed)) for seed in range(50)]
    assert {(lie["type"], lie["msg_id"]) for lie in lies} == {("add", 1)}
    assert all(lie["n"] != [5] for lie in lies)
    assert tampered(Empty(), [], Stream(0)) == Empty()


def tampered_runs():
    space = search_space(RunSpec(system="bft"))
    for seed in range(5000):
        if generate(RECIPES, Draft(space, Streams(seed), usual_short_run)).recipe == "tamper":
            yield batch(space, range(seed, seed + 1))


@pytest.mark.nightly
def test_tendermint_tolerates_tampering():
    made = list(islice(tampered_runs(), sized(4, 300)))
    assert not [failure for one in made for failure in one.failed]
    assert any("byzantine:tamper" in one.totals.shapes for one in made)


def test_short_runs_catch_signatures_that_are_not_checked(monkeypatch):
    monkeypatch.setattr(Member, "_verified_votes", lambda _, certificate: statements(certificate))
    assert any(made.failed for made in islice(tampered_runs(), 30))


class Votes(Message, frozen=True, tag="votes"):
    by_term: frozendict[str, str]


def test_lies_reach_into_a_frozendict():
    true = Votes(frozendict(a="n1", b="n2"))
    assert Votes(frozendict(a="n2", b="n1")) in (tampered(true, [], Stream(seed)) for seed in range(200))
    assert renamed(true, "n1", "n3") == Votes(frozendict(a="n3", b="n2"))
