"""A node passes on what its peers need to make progress, even if it learns that late or has lost its proof."""

from __future__ import annotations

from nodes.bft.config import BftConfig
from nodes.bft.core import Tendermint
from nodes.bft.messages import (
    NO_ROUND,
    PRECOMMIT,
    PREVOTE,
    Certificate,
    Chunk,
    ChunkRequest,
    Decided,
    Proposal,
    Statement,
    Status,
    value_of,
)
from nodes.kernel import Now, Receive, Send, Start
from tests.nodes.bft.chain import Chain, write

NOW = Now(0, 0)
NAMES = ("n0", "n1", "n2", "n3")


def quorum(kind, round_):
    return Certificate(kind, 1, round_, value_of(()), NO_ROUND, dict.fromkeys(NAMES[1:], "signed"), ())


def test_a_quorum_that_arrives_after_an_older_one_was_shared_goes_to_the_next_proposer_too():
    core = Tendermint("n0", NAMES, BftConfig())
    core.handle(Start(()), NOW)
    older, newer = quorum(PREVOTE, 0), quorum(PREVOTE, 1)
    core.handle(Receive("n1", older), NOW)
    ended = [Receive(name, Statement(name, PRECOMMIT, 1, 1, None)) for name in NAMES[1:]]
    assert Send("n3", older) in core.handle_all(ended, NOW)
    assert Send("n3", newer) in core.handle(Receive("n1", newer), NOW)
    assert Send("n3", newer) not in core.handle(Receive("n2", newer), NOW)


def test_a_node_that_lost_the_certificate_of_its_snapshot_still_serves_the_chunks():
    core = Tendermint("n0", NAMES, BftConfig(snapshot_heights=1))
    core.handle(Start((Decided(quorum(PRECOMMIT, 0)),)), NOW)
    assert not core.ledger.certified
    [text] = core.ledger.pending.chunks
    assert Send("n3", Chunk(1, 0, text)) in core.handle(Receive("n3", ChunkRequest(1, 0)), NOW)


def test_a_rejected_proposal_is_relayed_whole_once_a_certificate_has_brought_its_value():
    chain = Chain(snapshot_bytes=1)
    chain.ask("c", 1, write(1))
    chain.pass_time("status")
    chain.away = {"n0"}
    chain.start("n0")  # it no longer knows its peers' versions, so it rejects their next proposal
    chain.said.clear()
    chain.ask("c", 2, write(2))
    proposal = next(m for *_, m in chain.said if type(m) is Proposal)
    votes = {by: m.signature for by, _, m in chain.said if type(m) is Statement and m.kind == PREVOTE}
    value = proposal.statement.value
    lock = Certificate(PREVOTE, 2, 0, value, NO_ROUND, votes, proposal.batch, proposal.state)
    for message in (proposal, lock, Status(2, 0, NO_ROUND)):
        chain.give("n0", Receive("n2", message))
    assert [m for by, _, m in chain.said if by == "n0" and type(m) is Proposal] == [proposal]
