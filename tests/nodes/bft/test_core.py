"""Tendermint's members: what they agree on, remember, refuse and prove."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from harness.planning.random_streams import Streams
from nodes.bft import vote_log
from nodes.bft.bugs import BUGS
from nodes.bft.member import Member
from nodes.bft.messages import (
    PRECOMMIT,
    PREVOTE,
    PROPOSAL,
    Certificate,
    Proposal,
    Statement,
    Status,
    signed_bytes,
    value_of,
)
from nodes.bft.system import SYSTEM
from nodes.kernel import Receive, Request
from tests.nodes.bft.chain import Chain, nothing, write
from tests.sample_size import sized

TIMERS = ("status", "propose", "prevote", "precommit")
OK = {"type": "write_ok"}


@pytest.mark.parametrize(
    ("n", "quorum", "liars"), [(1, 1, 0), (4, 3, 1), (5, 4, 1), (6, 5, 1), (7, 5, 2), (10, 7, 3)]
)
def test_quorums_share_an_honest_member(n, quorum, liars):
    chain = Chain(n)
    core = chain.members["n0"].core
    assert core._quorum() == quorum
    assert 2 * quorum - n > liars == SYSTEM.may_lie(n)
    assert n - liars >= quorum, "the honest alone go on"
    assert chain.ask("c1", 1, write(5)) == dict.fromkeys(chain.names, OK)
    assert SYSTEM.answers(n) == liars + 1


def test_all_execute_the_same_once():
    chain = Chain()
    for number in range(1, 6):
        chain.ask(f"c{number % 2}", number, {"type": "add", "delta": 1})
    again = chain.ask("c1", 5, {"type": "add", "delta": 1})
    assert again == {name: {"type": "add_ok"} for name in chain.names}
    read = chain.ask("c9", 1, {"type": "read"})
    assert {answer["value"] for answer in read.values()} == {5}
    assert len({chain.told(name, "apply")[-1]["state"] for name in chain.names}) == 1


def test_a_member_that_was_away_catches_up_and_takes_part():
    chain = Chain()
    chain.away = {"n3"}
    for number in range(1, 50):
        chain.ask("c1", number, write(number))
        chain.pass_time("propose")
        chain.pass_time("precommit")
    assert len(chain.replies) == 49, "its turns to propose pass"
    chain.away = set()
    chain.pass_time("status")
    chain.pass_time("status")
    assert len(set(chain.heights().values())) == 1
    chain.away = {"n0"}
    chain.ask("c1", 50, write(50))
    chain.pass_time("propose")
    assert chain.replies["c1", 50]["n3"] == OK


def test_repeated_statuses_get_each_decision_once_per_tick():
    chain = Chain()
    for number in range(1, 4):
        chain.ask("c1", number, write(number))

    def sent(*heights):
        chain.said.clear()
        for height in heights:
            chain.give("n0", Receive("n3", Status(height, 0, -1, False)))
        return [message.height for _, _, message in chain.said]

    assert sent(1, 1, 2, 1) == [1, 2, 3]
    chain.pass_time("status", "n0")
    assert sent(2) == [2, 3], "they may have been lost"


def test_a_request_that_one_member_knows_reaches_the_others():
    chain = Chain()
    chain.ask("c1", 1, write(5), "n3")
    for timer in ("status", "status"):
        chain.pass_time(timer)
    assert chain.replies["c1", 1] == {"n3": OK}


@pytest.mark.splitbrain(seeds=sized(3, 20))
def test_whoever_dies_says_nothing_else_after_it(seed):
    """Members die at any moment, and their statements before and after that never contradict each other."""
    draw = Streams(seed).stream("deaths")
    chain = Chain(lost=lambda *_: draw.chance(200_000))
    for number in range(1, 25):
        chain.ask("c1", number, write(number))
        for _ in range(draw.below(4)):
            chain.pass_time(TIMERS[draw.below(4)])
            if draw.chance(500_000):
                chain.start(chain.names[draw.below(4)])
                chain.settle()
    chain.lost = nothing
    for timer in TIMERS * 30:
        chain.pass_time(timer)
    assert len(set(chain.heights().values())) == 1
    assert chain.heights()["n0"] > 2
    words = vote_log.VoteLog()
    for _, _, message in chain.said:
        said = getattr(message, "statement", message)
        if isinstance(said, Statement):
            assert not [event for event in words.hear(said) if event.kind == "conflict"]


@pytest.mark.parametrize("bug", [None, "hidden-lock"])
def test_a_lock_that_one_member_holds_is_shown_to_the_others(bug):
    """Only n0 sees a quorum and locks. Then n3 falls silent, so there is no quorum without n0."""

    def lost(_, dst, m):
        return (
            isinstance(m, Certificate)
            or (isinstance(m, Proposal) and dst == "n3")
            or (isinstance(m, Statement) and m.by == "n0" and dst in ("n1", "n2"))
        )

    chain = Chain(lost=lost, member=BUGS[bug].core if bug else Member)
    chain.ask("c1", 1, write(5))
    for timer in TIMERS[1:]:
        chain.pass_time(timer)
    assert [len(chain.told(name, "lock")) for name in chain.names] == [1, 0, 0, 0]
    chain.lost, chain.away = nothing, {"n3"}
    for timer in TIMERS * 20:
        chain.pass_time(timer)
    assert chain.members["n0"].core.round > 10 if bug else chain.heights()["n0"] == 2


def test_whoever_got_on_with_a_liars_help_is_followed():
    """n3's votes bring n0 to the next round, but n0's are lost. Then n3 is silent, and n0 restarts."""

    def lost(src, dst, m):
        return (
            isinstance(m, Proposal)
            or (src == "n3" and dst != "n0")
            or (src == "n0" and isinstance(m, Statement) and m.kind == PRECOMMIT)
        )

    chain = Chain(lost=lost)
    chain.ask("c1", 1, write(5))
    for timer in ("propose", "prevote", "precommit", "propose"):
        chain.pass_time(timer)
    assert [chain.members[name].core.round for name in chain.names[:3]] == [1, 0, 0]
    chain.lost, chain.away = nothing, {"n3"}
    chain.start("n0")
    chain.settle()
    for timer in TIMERS * 10:
        chain.pass_time(timer)
    assert [chain.replies["c1", 1][name] for name in ("n1", "n2")] == [OK] * 2
    assert len(set(chain.heights().values()) - {1}) == 1


def test_large_requests_are_spread_over_batches():
    chain = Chain()
    for number in range(5):
        chain.ask(f"c{number}", 1, write("v" * (3 << 20)), "n0")
    for timer in TIMERS * 12:
        chain.pass_time(timer)
    sizes = [len(decided["value"]) for decided in chain.told("n2", "decide")]
    assert sum(sizes) == 5
    assert max(sizes) == 2


def test_requests_that_no_client_signed_are_refused():
    chain = Chain()
    chain.give("n0", Request("c1", 1, write(5)))
    signed = SYSTEM.sign({}, "c1", 2, write(5))
    chain.give("n0", Request("c1", 2, {**signed, "value": 6}))
    chain.give("n0", Request("c2", 2, signed))
    assert {answers["n0"]["code"] for answers in chain.replies.values()} == {12}
    assert len(chain.replies) == 3


def proposal(chain, change=lambda batch: batch):
    """Return a proposal that n1 may make in height 1, with a batch that was changed."""
    signed = SYSTEM.sign({}, "c1", 1, write(5))
    chain.away = {"n0", "n2", "n3"}
    chain.give("n1", Request("c1", 1, signed))
    made = next(m for _, to, m in chain.said if isinstance(m, Proposal) and to == "n0")
    batch = change(made.batch)
    said = chain.members["n1"]._sign_statement(replace(made.statement, value=value_of(batch), signature=""))
    return Proposal(said, batch)


@pytest.mark.parametrize(
    "change",
    [
        lambda batch: (replace(batch[0], body=write(6)),),
        lambda batch: (replace(batch[0], client="c2"),),
        lambda batch: (replace(batch[0], signature=""),),
    ],
)
def test_a_proposal_with_a_request_that_its_client_did_not_make_is_refused(change):
    chain = Chain()
    forged = proposal(chain, change)
    chain.give("n0", Receive("n1", forged))
    assert not chain.members["n0"].core.proposals
    chain.pass_time("status", "n0")


def test_a_proposal_that_repeats_a_request_gets_no_vote():
    chain = Chain()
    twice = proposal(chain, lambda batch: batch * 2)
    chain.give("n0", Receive("n1", twice))
    assert [m.value for _, _, m in chain.said if isinstance(m, Statement) and m.by == "n0"] == [None] * 3


def test_a_member_that_says_two_things_is_accused_with_both():
    chain = Chain()
    sign = chain.members["n2"]._sign_statement
    one, other = (sign(Statement("n2", PREVOTE, 1, 0, value_of(()) if v else None)) for v in (1, 0))
    for said in (one, other, one):
        chain.give("n0", Receive("n2", said))
    (conflict,) = chain.told("n0", "conflict")
    assert conflict["by"] == "n2"
    assert [s["signature"] for s in conflict["statements"]] == [one.signature, other.signature]


def test_a_certificate_counts_each_member_once_and_only_with_its_signature():
    chain = Chain()
    members, value = chain.members, value_of(())
    said = [
        members[name]._sign_statement(Statement(name, PRECOMMIT, 1, 0, value)) for name in ("n1", "n2", "n3")
    ]
    whole = Certificate(PRECOMMIT, 1, 0, value, -1, {s.by: s.signature for s in said}, ())
    few = replace(whole, signatures=dict(list(whole.signatures.items())[:2]))
    false = replace(whole, signatures={**few.signatures, "n0": said[0].signature})
    for certificate, height in ((few, 1), (false, 1), (whole, 2)):
        chain.give("n0", Receive("n1", certificate))
        assert chain.members["n0"].core.height == height


def test_signed_bytes_are_those_of_the_documentation():
    said = Statement("n2", PREVOTE, 7, 1, None)
    assert signed_bytes("demo", said) == b"splitbrain-bft/1 demo 7 1 prevote nil -1"
    said = Statement("n2", PROPOSAL, 7, 1, "9f86", 0)
    assert signed_bytes("demo", said) == b"splitbrain-bft/1 demo 7 1 proposal 9f86 0"


def test_a_liar_that_always_speaks_first_does_not_slow_a_catch_up_down():
    chain = Chain()
    chain.away = {"n3"}
    for number in range(40):
        chain.ask("c1", number, write(number))
        for timer in TIMERS:
            chain.pass_time(timer)
    decisions, give = chain.members["n2"].core.ledger.decisions, chain.give
    far_ahead = Receive("n2", Status(10**9, 0, -1))

    def with_the_liar(name, event):
        if isinstance(event.message, Certificate) and event.message.height == 16:
            give(name, Receive("n2", decisions[15]))
        give("n3", far_ahead)
        give(name, event)

    chain.away, chain.give = {"n2"}, with_the_liar
    chain.give("n3", Receive("n0", Status(41, 0, -1)))
    chain.settle()
    assert chain.heights()["n3"] == 41


def test_a_proposal_that_a_liar_strips_of_its_batch_does_not_displace_the_whole_one():
    chain = Chain()
    chain.away = {"n0"}
    for number in (1, 2):
        chain.ask("c1", number, write(number))
    proposal = next(m for _, _, m in chain.said if isinstance(m, Proposal) and m.statement.height == 2)
    chain.give("n0", Receive("n3", proposal.statement))
    chain.give("n0", Receive("n2", proposal))
    chain.said.clear()
    chain.give("n0", Receive("n2", chain.members["n2"].core.ledger.decisions[0]))
    assert {m.value for _, _, m in chain.said if isinstance(m, Statement)} == {proposal.statement.value}


@pytest.mark.parametrize("split", [True, False])
def test_a_lock_that_only_one_member_holds_reaches_the_next_proposer_before_the_round_ends(split):
    """n2, the next proposer, misses the proposal, and only n0 hears n3's prevote."""

    def lost(src, dst, message):
        if isinstance(message, Proposal):
            return dst == "n2"
        return src == "n3" and dst != "n0" and isinstance(message, Statement) and message.kind == PREVOTE

    chain = Chain(lost=lost if split else nothing)
    chain.ask("c1", 1, write(1))
    if split:
        chain.pass_time("propose")
        chain.pass_time("prevote")
        proposer = chain.members["n2"].core
        assert (proposer.round, proposer._valid_round()) == (0, 0)
    told = {dst for _, dst, m in chain.said if isinstance(m, Certificate) and m.kind == PREVOTE}
    assert told == ({"n2"} if split else set())
