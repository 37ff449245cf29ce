"""Tendermint on links that delay messages beyond the first timeouts, or take many ticks to carry a large one."""

from __future__ import annotations

import heapq
from itertools import count

import pytest
from msgspec.structs import replace

from nodes.bft.config import BftConfig
from nodes.bft.core import Tendermint
from nodes.bft.member import Member
from nodes.bft.messages import (
    PRECOMMIT,
    PREVOTE,
    PROPOSAL,
    Certificate,
    Offer,
    Proposal,
    Requests,
    Statement,
    Status,
    value_of,
)
from nodes.bft.rules import MS
from nodes.bft.system import sign
from nodes.bft.tally import Tally
from nodes.kernel import Now, Persist, Receive, Reply, Request, Send, SetTimer, Start, Stored, Timer
from tests.nodes.bft.chain import NOW, Chain, nothing, write

NAMES = ("n0", "n1", "n2", "n3")


class Early(Tendermint):
    """Proposes an empty batch for its round as soon as it enters a height, so that only its proposals are in time."""

    def _start_round(self, round_):
        super()._start_round(round_)
        self.proposed = 1 << 30
        for height in (self.height, self.height + 1):
            own = next(r for r in range(4) if self._proposer(height, r) == self.id)
            if height == self.height or (own == 0 and self.round):  # peers buffer only its latest proposal
                self._broadcast(Proposal(Statement(self.id, PROPOSAL, height, own, value_of(())), ()))


class EarlyMember(Member):
    protocol = Early


def test_early_empty_proposals_do_not_starve_a_request():
    members = {name: (EarlyMember if name == "n3" else Member)(name, NAMES, BftConfig()) for name in NAMES}
    queue, order, timers, answered = [], count(), {}, set()

    def at(ms, name, event):
        heapq.heappush(queue, (ms, number := next(order), name, event))
        return number

    for name in NAMES:
        at(0, name, Start(()))
        at(1, name, Request("c", 1, sign({}, "c", 1, write(1))))
    while len(answered) < len(NAMES):
        ms, number, name, event = heapq.heappop(queue)
        assert ms < 30_000
        if isinstance(event, Timer) and timers[name, event.name] != number:
            continue
        for effect in members[name].handle(event, Now(ms * MS, 0)):
            match effect:
                case Persist(token):
                    at(ms, name, Stored(token))
                case Send(to, message):
                    at(ms + 300, to, Receive(name, message))
                case SetTimer(timer, delay_ns):
                    timers[name, timer] = at(ms + delay_ns // MS, name, Timer(timer))
                case Reply():
                    answered.add(name)
    core = members["n0"].core
    assert not core.ledger.decisions[0].batch
    assert core.carried == 0


def test_timeouts_do_not_build_up_on_a_node_that_nobody_hears():
    chain = Chain(lost=lambda src, dst, _: src == "n0" != dst)
    chain.ask("unheard", 1, write(0), "n0")
    for number in range(1, 13):
        chain.ask("c", number, write(number))
        for timer in ("propose", PRECOMMIT):
            chain.pass_time(timer, "n1", "n2", "n3")
    assert sum(decided.round for decided in chain.members["n0"].core.ledger.decisions) == 3
    assert chain.timers["n0", "propose"] == chain.config.propose_ms * MS


def test_timeouts_that_expire_while_the_others_are_idle_are_not_carried_over():
    chain = Chain(7, lost=lambda src, dst, _: src == "n0" != dst)
    chain.away.add("n2")
    chain.ask("unheard", 1, write(0), "n0")
    for number in (1, 2):
        chain.pass_time("propose", "n0")
        chain.ask("c", number, write(number))
        for timer in ("propose", PRECOMMIT):
            chain.pass_time(timer, *chain.names[1:])
    core = chain.members["n0"].core
    assert [decided.round for decided in core.ledger.decisions] == [0, 1]
    assert core.carried == 0


def test_members_leave_a_round_together_although_their_timeouts_have_grown_differently():
    chain = Chain()
    chain.away.add("n1")  # the first proposer
    chain.members["n2"].core.carried = 9
    chain.ask("c", 1, write(1))
    assert chain.timers["n2", "propose"] > chain.timers["n0", "propose"]
    chain.pass_time("propose", "n0", "n2", "n3")
    assert chain.timers["n2", PRECOMMIT] == chain.timers["n0", PRECOMMIT] == chain.config.vote_ms * MS


@pytest.mark.parametrize(("size", "proposals", "forwards"), [(1, 20, 5), (256 << 10, 4, 4)])
def test_large_messages_are_repeated_less_often_for_a_peer_that_keeps_asking(size, proposals, forwards):
    chain = Chain(lost=lambda *_: True)
    chain.ask("c", 1, write("v" * size), "n1")
    chain.said.clear()
    for _ in range(20):
        chain.give("n1", Receive("n0", Status(1, 0, -1, version=1, echo=1000)))  # confirms every mark
        chain.pass_time("status", "n1")
    sent = [type(message) for _, dst, message in chain.said if dst == "n0"]
    assert (sent.count(Proposal), sent.count(Requests)) == (proposals, forwards)


def deliver_proposal_after(chain, delay_ms, *, timed_out):
    """Let n0 get the present round's proposal after a silence. The others have got it at once."""
    held = [(src, m) for src, dst, m in chain.said if dst == "n0" and isinstance(m, Proposal)]
    src, proposal = held[-1]
    if timed_out:
        chain.pass_time("propose", "n0")
    later = Now(chain.now("n0").monotonic_ns + delay_ms * MS, 0)
    chain.now = lambda _: later
    chain.give("n0", Receive(src, proposal))
    chain.lost = nothing
    for _ in range(3):
        chain.pass_time("status")


def timeout_after_slow_proposals(proposers, *, timed_out):
    """Return how long n0 waits for a large proposal after some have taken 2 s each. It never proposes itself."""
    chain = Chain(7)
    for number in range(1, proposers + 1):
        chain.lost = lambda _, dst, m: dst == "n0" and not isinstance(m, Statement)
        chain.ask("c", number, write("v" * 70_000))
        deliver_proposal_after(chain, 2000, timed_out=timed_out)
        assert set(chain.heights().values()) == {number + 1}
    chain.ask("c", proposers + 1, write("v" * 70_000), "n0")
    return chain.timers["n0", "propose"] // MS


def test_a_member_that_has_not_proposed_learns_from_late_proposals_that_its_links_are_slow():
    assert timeout_after_slow_proposals(3, timed_out=True) > 2000


@pytest.mark.parametrize(("proposers", "timed_out"), [(2, True), (3, False)])
def test_late_proposals_of_only_f_members_and_timely_ones_after_a_rest_stretch_no_timeout(
    proposers, timed_out
):
    unchanged = timeout_after_slow_proposals(0, timed_out=False)
    assert timeout_after_slow_proposals(proposers, timed_out=timed_out) == unchanged


@pytest.mark.parametrize(
    ("members", "prevotes", "waits"),
    [
        (4, "vv-", True),
        (4, "v--", False),
        (4, "vv--", False),
        (6, "v----", False),
        (7, "vvv--", True),
        (7, "vvv---", False),
    ],
)
def test_a_member_waits_for_prevotes_behind_a_large_proposal_only_if_they_can_complete_a_quorum(
    members, prevotes, waits
):
    """The proposer n1 gets these prevotes: v for its value, and - for nil."""
    chain = Chain(members)
    chain.lost = lambda src, dst, _: src != dst
    chain.ask("c", 1, write("v" * 200_000), "n1")
    (value,) = chain.members["n1"].core.values
    for peer, vote in zip(chain.members["n1"].core.peers, prevotes[1:], strict=False):
        said = chain.members[peer]._sign_statement(
            Statement(peer, PREVOTE, 1, 0, value if vote == "v" else None)
        )
        chain.give("n1", Receive(peer, said))
    assert (chain.timers["n1", PREVOTE] > chain.config.vote_ms * MS) == waits
    chain.pass_time(PREVOTE, "n1")
    assert chain.members["n1"].core.step == PRECOMMIT


def test_prevotes_with_different_valid_rounds_do_not_add_up():
    tally = Tally(3)
    for name, valid_round in zip(NAMES, (-1, 0, 0, -1), strict=True):
        tally.add(Statement(name, PREVOTE, 1, 1, "value", valid_round))
    assert tally.most_for_a_value(1, PREVOTE) == 2


def test_a_snapshot_is_offered_only_once_its_certificate_is_durable():
    chain = Chain(snapshot_heights=1)
    for number in range(1, 6):
        chain.ask("c", number, write(number))
    member, late = chain.members["n0"], []
    assert member.core.ledger.pending is not None

    def lost(src, dst, message):
        if dst == "n0" and isinstance(message, Statement) and message.kind == PRECOMMIT:
            late.append(Receive(src, message))
            return True
        return False

    chain.lost = lost
    chain.ask("c", 6, write(6))
    effects = member.handle_all(late, NOW) + member.handle(Receive("n3", Status(1, 0, -1)), NOW)
    (compaction,) = (e for e in effects if isinstance(e, Persist) and e.compacts)
    (offer,) = (e for e in effects if isinstance(e, Send) and isinstance(e.message, Offer))
    assert offer.after == compaction.token


def with_lost_precommits():
    """Return a chain whose node n0 knows a large value, but not that the others have decided it."""
    chain = Chain(lost=lambda _, dst, m: dst == "n0" and getattr(m, "kind", "") == PRECOMMIT)
    chain.ask("c", 1, write("v" * 100_000))
    assert chain.heights() == {"n0": 1, "n1": 2, "n2": 2, "n3": 2}
    return chain


def test_a_peer_that_has_a_large_value_gets_its_decision_without_the_batch():
    chain = with_lost_precommits()
    chain.lost = nothing
    chain.said.clear()
    for _ in range(3):
        chain.pass_time("status")
    assert {m.batch for _, _, m in chain.said if isinstance(m, Certificate)} == {()}
    chain.start("n0")
    assert chain.members["n0"].core.ledger.state() == chain.members["n1"].core.ledger.state()


@pytest.mark.parametrize("lie", ["content", "unknown value", "signature"])
def test_a_bare_certificate_proves_only_its_votes(lie):
    chain = with_lost_precommits()
    (decided,) = chain.members["n1"].core.ledger.decisions
    false = {
        "content": replace(decided, batch=(), state="5" * 64),
        "unknown value": chain.decision(()),
        "signature": replace(decided, signatures=dict.fromkeys(decided.signatures, "5" * 128)),
    }[lie]
    chain.give("n0", Receive("n3", replace(false, bare=True)))
    assert chain.members["n0"].core.ledger.decisions == ([decided] if lie == "content" else [])
