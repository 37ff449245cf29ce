"""The step invariants accept correct nodes, and reject a wrong step although the other nodes would mask it."""

from __future__ import annotations

import pytest

from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording
from nodes.bft.allowance import Allowance
from nodes.bft.invariants import Execution, Responses, Voting
from nodes.bft.ledger import Ledger
from nodes.bft.member import Member
from nodes.bft.messages import Status
from nodes.bft.rules import Rules
from nodes.kernel import Receive
from tests.nodes.bft.chain import Chain, write


def scenario():
    invariants = Voting(), Execution(), Responses()

    class Checked(Member):
        def handle(self, event, now):
            effects = super().handle(event, now)
            for invariant in invariants:
                invariant(self._id, self, event, effects, now)
            return effects

    chain = Chain(member=Checked, snapshot_heights=2)
    for number in range(1, 4):
        assert len(chain.ask("c", number, write(number))) == 4
    chain.start("n0")
    for _ in range(2):
        chain.give("n0", Receive("n1", Status(3, 0, -1)))


def test_correct_nodes_pass():
    scenario()


def unsynced(self, message, _after=None, broadcast=Rules._broadcast):
    broadcast(self, message)


@pytest.mark.parametrize(
    ("owner", "name", "broken", "why"),
    [
        (Rules, "_broadcast", unsynced, "before logging it durably"),
        (Rules, "_quorum", lambda _: 2, "as if it had a quorum"),
        (
            Ledger,
            "_execute",
            lambda ledger, _: {"id": id(ledger)},
            "differs from an earlier response by an honest node",
        ),
        (Allowance, "spend", lambda *_: True, "twice in one tick"),
    ],
)
def test_a_broken_rule_is_reported(monkeypatch, owner, name, broken, why):
    monkeypatch.setattr(owner, name, broken)
    with pytest.raises(AssertionError, match=why):
        scenario()


def test_honest_nodes_are_still_checked_after_another_became_byzantine(monkeypatch):
    checked = []
    monkeypatch.setattr(Voting, "__call__", lambda _self, node, *_: checked.append(node))
    spec = RunSpec(system="bft", nodes=4, seed=1, nemesis=["byzantine:improvise"], time_limit=2, rate=10)
    Recording(make_plan(spec), None).make(None)
    assert len(set(checked)) == 4
    assert len(set(checked[-40:])) == 3


def test_a_vote_for_a_snapshot_in_the_step_that_takes_it_is_accepted():
    execution = Execution()

    class Checked(Member):
        def handle(self, event, now):
            effects = super().handle(event, now)
            if self._id == "n0":  # as if the others were Byzantine, or slower
                execution(self._id, self, event, effects, now)
            return effects

    chain = Chain(member=Checked, snapshot_heights=2)
    chain.ask("c", 1, write(1))
    late = []
    chain.lost = lambda src, dst, message: dst == "n0" and not late.append((src, message))
    for number in (2, 3):
        chain.ask("c", number, write(number))
    for src, message in reversed(late):
        chain.give("n0", Receive(src, message))
    assert chain.members["n0"].core.ledger.height == 3
