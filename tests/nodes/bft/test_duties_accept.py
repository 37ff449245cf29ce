"""The duties accept what a correct node does in unusual executions."""

import pytest

from fleet.bft.config import BoardConfig
from fleet.bft.ledger import BoardLedger
from fleet.bft.member import BoardMember
from nodes.bft.messages import (
    NO_ROUND,
    PRECOMMIT,
    PREVOTE,
    PROPOSAL,
    Certificate,
    Chunk,
    Proposal,
    Statement,
    Status,
    value_of,
)
from nodes.bft.rules import MS, PROPOSE, Rules
from nodes.bft.transfers import LARGE_BYTES
from nodes.kernel import Now, Receive
from tests.nodes.bft.chain import write
from tests.nodes.bft.checked import checked_chain, lagging
from tests.nodes.bft.duty_steps import tick, vote, without


def test_a_validator_with_a_block_due_by_its_clock_may_sleep_until_the_next_timer(monkeypatch):
    def asleep():
        chain = checked_chain(BoardMember, settings=BoardConfig)
        for by, clock_ms in (("n1", 1), ("n2", 1), ("n2", 0)):
            chain.now = lambda _, clock_ms=clock_ms: Now(clock_ms * MS, clock_ms * MS)
            vote(chain, by, 0)
        assert ("n0", PROPOSE) not in chain.timers
        return chain

    monkeypatch.setattr(BoardLedger, "is_due", lambda _, clock_ms: clock_ms > 0)
    tick(asleep(), 1, "n0")
    monkeypatch.setattr("nodes.bft.core.RULES", without(Rules._waits))
    chain = asleep()
    with pytest.raises(AssertionError, match="propose timer"):
        tick(chain, 1, "n0")


def certificate(chain, kind, height, content):
    value = value_of(*content)
    signatures = {
        by: chain.members[by]._sign_statement(Statement(by, kind, height, 0, value)).signature
        for by in chain.names[1:]
    }
    return Certificate(kind, height, 0, value, NO_ROUND, signatures, *content)


def test_a_proposal_that_only_its_signature_makes_large_needs_no_mark():
    for size in range(LARGE_BYTES - 700, LARGE_BYTES, 100):
        checked_chain().ask("c", 1, write("x" * size), "n1")


def test_after_a_download_a_node_may_ignore_a_failed_attempt_to_certify_the_snapshot():
    chain = lagging(1, snapshot_heights=1)
    ledger = chain.members["n1"].core.ledger
    certifying = (), ledger.uncertified(), None
    for height, content in ((2, ((), "", None)), (3, certifying)):
        ledger.add(certificate(chain, PRECOMMIT, height, content))
    for message in (
        ledger.offer(),
        Chunk(1, 0, ledger.chunk(1, 0)),
        certificate(chain, PREVOTE, 2, certifying),
    ):
        chain.give("n0", Receive("n1", message))
    core = chain.members["n0"].core
    assert (core.height, core.valid) == (2, None)


def early_snapshot(chain, name, batch, time, round_=0):
    """Restart a node, which forgets its peers' versions. Return a proposal that it rejects, and its quorum."""
    chain.give(name, Receive("n3", chain.decision((), time=time and (0, 0))))
    chain.start(name)
    content = batch, chain.members[name].core.ledger.present().digest, time
    for by in ("n1", "n3") * round_:
        chain.give(
            name, Receive(by, chain.members[by]._sign_statement(Statement(by, PREVOTE, 2, round_, None)))
        )
    by = chain.names[2 + round_]
    said = chain.members[by]._sign_statement(Statement(by, PROPOSAL, 2, round_, value_of(*content)))
    return [Receive("n3", m) for m in (Proposal(said, *content), certificate(chain, PREVOTE, 2, content))]


def test_a_value_that_only_a_certificate_made_valid_may_be_untimely():
    chain = checked_chain(BoardMember, settings=BoardConfig, snapshot_bytes=1)
    chain.give("n0", early_snapshot(chain, "n0", (), (10**9, 10**9), round_=1))
    assert [said.value for said in chain.members["n0"].core.tally.said(1, PREVOTE)] == [None] * 3


def test_a_large_proposal_that_only_a_certificate_made_valid_may_wait_for_the_tick():
    source, chain = checked_chain(), checked_chain(snapshot_bytes=1)
    source.ask("c", 1, write("x" * LARGE_BYTES))
    for event in early_snapshot(chain, "n2", source.members["n2"].core.ledger.decisions[0].batch, None):
        chain.give("n2", event)
    chain.give("n2", Receive("n1", Status(2, 0, 0, version=1)))
    assert "n1" in chain.members["n2"].core.deferred


def test_a_false_chunk_may_cancel_a_request_of_the_same_step():
    chain = lagging(3, snapshot_heights=1)
    ledger = chain.members["n1"].core.ledger
    offer = ledger.offer()
    chain.give("n0", [Receive("n1", offer), Receive("n1", Chunk(offer.height, 0, "false"))])
    for _ in range(2):
        assert not chain.told("n0", "restored")
        chain.give("n0", Receive("n1", Chunk(offer.height, 0, ledger.chunk(offer.height, 0))))
        tick(chain, 1, "n0")
    assert chain.told("n0", "restored")
