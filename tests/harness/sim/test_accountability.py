"""Members of a real chain lie: as many as it bears, and it is valid; more, and each fork proves them guilty.

A thousand attacks, and what came of them:

    ATTACKS=1000 pytest -s -m nightly tests/harness/sim/test_accountability.py
"""

from __future__ import annotations

import os
import sys
from collections import Counter

import pytest
from msgspec.structs import replace

from checkers.byzantine import evidence
from checkers.byzantine.accountability import Accountability
from checkers.byzantine.agreement import BftAgreement
from harness.planning.spec import RunSpec
from harness.running.run import execute
from nodes import kernel
from nodes.bft.config import BftConfig
from nodes.bft.ed25519 import sign
from nodes.bft.keys import derived_key
from nodes.bft.member import Member
from nodes.bft.messages import Command, Proposal, Statement, signed_bytes, value_of
from nodes.systems import SYSTEMS
from tests.checkers.traces import judge

MEMBERS = ("n0", "n1", "n2", "n3")
LIARS = ("n1", "n2")
ATTACKS = int(os.environ.get("ATTACKS", "100"))
WAYS = ("equivocate",) * 5 + ("twin", "amnesia", "replay", "corrupt", "withhold", "forge")
"""how members lie, in turn; the first is what forks"""


def attack(folder, seed, liars, way="equivocate", nodes=4):
    """Return the results by checker, and the guilty by the run's file of evidence."""
    spec = RunSpec(
        system="bft",
        nodes=nodes,
        seed=seed,
        time_limit=1.0,
        rate=50.0,
        interval=0.4,
        quiet=0.5,
        nemesis=[f"byzantine:{way}"],
        liars=liars,
    )
    results = {result.checker: result for result in execute(spec, folder, report=False).results}
    proof = folder / "evidence.json"
    guilty = [who.member for who, _ in evidence.verify(proof.read_bytes())] if proof.exists() else []
    return results, guilty


def test_one_liar_of_four_does_no_harm_and_is_named(tmp_path):
    results, guilty = attack(tmp_path, 1, liars=1)
    assert {result.verdict for result in results.values()} == {"valid"}
    assert guilty == results["accountability"].coverage["told_to_lie"]


@pytest.mark.nightly
def test_the_invariants_count_as_checked_when_the_first_node_is_the_liar(tmp_path):
    results, guilty = attack(tmp_path, 4, liars=1)
    assert (guilty, results["invariants"].verdict) == (["n0"], "valid")


def test_two_liars_of_four_make_a_fork_and_are_proved_guilty(tmp_path):
    for seed in range(2, 12):
        results, guilty = attack(tmp_path, seed, liars=2)
        assert results["accountability"].verdict == "valid"
        assert guilty == results["accountability"].coverage["told_to_lie"]
        if results["bft-agreement"].verdict == "invalid":
            return
    raise AssertionError("ten attacks, and no fork")


class Honest:
    """An honest member that receives what it is sent, but nothing from the other honest one."""

    def __init__(self, name):
        self.name, self.traced = name, []
        self.member = Member(name, MEMBERS, BftConfig())
        self.take(kernel.Start())

    def take(self, event):
        for effect in self.member.handle(event, kernel.Now(0, 0)):
            if isinstance(effect, kernel.Trace):
                self.traced.append((self.name, effect.kind, effect.data))
            elif isinstance(effect, kernel.Persist):
                self.take(kernel.Stored(effect.token))

    def hear(self, by, kind, at, batch):
        said = Statement(by, kind, 1, at, value_of(batch))
        text = signed_bytes(BftConfig().chain, said)
        said = replace(said, signature=sign(derived_key(BftConfig().chain, by), text))
        self.take(kernel.Receive(by, Proposal(said, batch) if kind == "proposal" else said))


def test_liars_that_forget_what_they_are_locked_on_are_proved_guilty():
    """n1 and n2 lock on a value with n0 in round 0, on another with n3 in round 1: no round has contradictions."""
    asked = SYSTEMS["bft"].sign({}, "c0", 1, {"type": "write", "key": "x", "value": 5})
    request = Command("c0", 1, asked, asked.pop("signature"))
    told = []
    for name, at, batch in (("n0", 0, (request,)), ("n3", 1, ())):
        honest = Honest(name)
        honest.hear(LIARS[at], "proposal", at, batch)  # whose turn it is
        for kind in ("prevote", "precommit"):
            for liar in LIARS:
                honest.hear(liar, kind, at, batch)
        told += honest.traced
    assert judge(BftAgreement(), *told).anomalies[0].type == "fork"
    found = judge(Accountability(), *told, byzantine=[*LIARS])
    assert found.verdict == "valid"
    assert [(who["member"], who["offence"]) for who in found.coverage["guilty"]] == [
        (n, "amnesia") for n in LIARS
    ]


@pytest.mark.nightly
def test_every_fork_has_its_guilty_and_nobody_is_framed(tmp_path):
    """``accountability`` is invalid where a fork has too few guilty, or an honest member looks guilty."""
    seen = Counter()
    for seed in range(ATTACKS):
        nodes, way = (7 if seed % 10 == 9 else 4), WAYS[seed % len(WAYS)]
        liars = (nodes - 1) // 3 + 1
        results, guilty = attack(tmp_path, seed, liars, way, nodes)
        found = results["accountability"]
        assert found.verdict == "valid", (seed, found.why)
        assert set(guilty) <= set(found.coverage["told_to_lie"]), seed
        forked = found.coverage["forks"] > 0
        assert len(guilty) >= liars or not (forked or way == "equivocate"), seed
        seen.update(attacks=1, forked=forked, guilty=len(guilty), proved=len(guilty) >= liars)
    sys.stdout.write(f"{dict(seen)}\n")
    assert seen["forked"] > ATTACKS // 10


@pytest.mark.nightly
@pytest.mark.splitbrain(seeds=ATTACKS)
def test_a_tolerated_number_of_byzantine_nodes_does_no_harm(tmp_path, seed):
    way = WAYS[seed % len(WAYS)]
    results, guilty = attack(tmp_path, seed, 1, way)
    del results["stats"]  # some runs have one compare-and-set, and it may fail: then "stats" is unknown
    assert not {name: result.why for name, result in results.items() if result.verdict != "valid"}
    told = results["accountability"].coverage["told_to_lie"]
    assert guilty == told or (way != "equivocate" and not guilty)
