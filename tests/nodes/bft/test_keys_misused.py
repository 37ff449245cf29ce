"""What one member of a chain can do with its key, and must not achieve."""

from __future__ import annotations

import msgspec
import pytest
from msgspec.structs import replace

from nodes import request_limits
from nodes.bft import ed25519, keys, vote_log
from nodes.bft.messages import (
    PRECOMMIT,
    PREVOTE,
    PROPOSAL,
    Certificate,
    Command,
    Proposal,
    Requests,
    Statement,
    command_bytes,
    value_of,
)
from nodes.bft.pool import BATCH_BYTES
from nodes.bft.system import sign
from nodes.kernel import Receive
from tests.nodes.bft.chain import Chain, write

TIMERS = ("propose", "prevote", "precommit", "status")


def signed(client, msg_id, body):
    body = sign({}, client, msg_id, body)
    return Command(client, msg_id, body, body.pop("signature"))


@pytest.mark.parametrize(
    ("asked", "passed_on"),
    [("YWJj", b"abc"), (None, float("nan")), ({"a": 1, "b": 2}, {"b": 2, "a": 1})],
)
def test_a_request_that_a_liar_puts_in_other_words_does_what_was_signed(asked, passed_on):
    """Both forms have the same JSON, and so the same signature."""
    chain = Chain()
    body = sign({}, "c1", 1, write(asked))
    command = ("c1", 1, {"type": "write", "key": "x", "value": passed_on}, body["signature"])
    wire = msgspec.msgpack.encode({**msgspec.to_builtins(Requests(())), "batch": [command]})
    chain.give("n1", Receive("n3", msgspec.msgpack.decode(wire, type=Requests)))
    assert len(chain.members["n1"].core.pool) == 1
    chain.ask("c1", 1, write(asked), "n0", "n2", "n3")
    chain.ask("c2", 1, {"type": "cas", "key": "x", "from": asked, "to": 5})
    for timer in TIMERS:
        chain.pass_time(timer)
    assert [chain.replies["c2", 1][name]["type"] for name in chain.names] == ["cas_ok"] * 4
    assert len({chain.told(name, "apply")[-1]["state"] for name in chain.names}) == 1


@pytest.mark.parametrize(("height", "round_"), [(-1, 0), (10**18, 0), (1, 10**18), (1, -1)])
def test_numbers_that_cannot_be_signed_are_not_taken_for_evidence(height, round_):
    chain = Chain()
    said = chain.members["n3"]._sign_statement(Statement("n3", PREVOTE, height, round_, None))
    chain.give("n0", Receive("n3", said))
    assert not chain.told("n0", "heard")


def test_one_member_that_speaks_does_not_keep_the_others_busy():
    chain = Chain()
    for height in range(1, 20):
        said = chain.members["n3"]._sign_statement(Statement("n3", PREVOTE, height, 0, None))
        for name in ("n0", "n1", "n2"):
            chain.give(name, Receive("n3", said))
        for timer in TIMERS:
            chain.pass_time(timer, "n0", "n1", "n2")
    assert max(chain.heights().values()) <= 2


@pytest.mark.parametrize("msg_id", [-5, 0, 1])
def test_a_client_may_number_its_requests_as_it_likes(msg_id):
    chain = Chain()
    assert len(chain.ask("c1", msg_id, write(5))) == 4
    assert set(chain.heights().values()) == {2}
    for timer in TIMERS * 2:
        chain.pass_time(timer)
    assert set(chain.heights().values()) == {2}, "and then there is rest"


def test_a_batch_that_is_too_large_to_be_passed_on_gets_no_vote():
    chain = Chain()
    batch = tuple(signed(f"c{i}", 1, write("v" * (BATCH_BYTES // 2 + 1))) for i in range(3))
    liar = chain.members["n1"]
    for large in (batch, batch[:2]):
        said = liar._sign_statement(Statement("n1", PROPOSAL, 1, 0, value_of(large)))
        chain = Chain()
        chain.give("n0", Receive("n1", Proposal(said, large)))
        (vote,) = {m.value for _, _, m in chain.said if isinstance(m, Statement) and m.by == "n0"}
        assert vote == (None if large is batch else value_of(large))


def prevote_for(batch, **config):
    """Return whether an honest node prevotes this batch when n1 proposes it."""
    chain = Chain(**config)
    said = chain.members["n1"]._sign_statement(Statement("n1", PROPOSAL, 1, 0, value_of(batch)))
    chain.give("n0", Receive("n1", Proposal(said, batch)))
    (vote,) = {m.value for _, _, m in chain.said if isinstance(m, Statement) and m.by == "n0"}
    return vote is not None


@pytest.mark.parametrize("excess", [0, 1])
def test_a_request_that_hosts_reject_is_neither_queued_nor_voted_for(monkeypatch, excess):
    """Its client has been told that it failed."""
    body = sign({}, "c1", 1, write("v" * 1000))
    monkeypatch.setattr(request_limits, "BYTES_MAX", len(msgspec.json.encode(("c1", body))) - excess)
    assert bool(request_limits.rejection("c1", body)) == bool(excess)
    batch, chain = (signed("c1", 1, write("v" * 1000)),), Chain()
    chain.give("n0", Receive("n3", Requests(batch)))
    assert len(chain.members["n0"].core.pool) == 1 - excess
    assert prevote_for(batch) != bool(excess)


@pytest.mark.parametrize("field", ["msg_id", "signature"])
def test_a_request_whose_signature_fails_at_every_host_gets_no_vote(field):
    """Hosts take these fields out of a body before its signature is checked."""
    body = {**write(1), field: 1}
    signature = ed25519.sign(
        keys.derived_key("splitbrain", keys.CLIENTS), command_bytes("splitbrain", "c1", 1, body)
    )
    assert not prevote_for((Command("c1", 1, body, signature),))


@pytest.mark.parametrize("kind", [PREVOTE, PRECOMMIT])
def test_a_quorum_for_an_oversized_batch_is_followed(monkeypatch, kind):
    """Earlier releases had other limits, and may have locked on such a batch or decided it."""
    monkeypatch.setattr(request_limits, "BYTES_MAX", 500)
    chain, batch = Chain(), (signed("c1", 1, write("v" * 1000)),)
    signatures = {
        by: chain.members[by]._sign_statement(Statement(by, kind, 1, 0, value_of(batch))).signature
        for by in ("n1", "n2", "n3")
    }
    chain.give("n0", Receive("n1", Certificate(kind, 1, 0, value_of(batch), -1, signatures, batch)))
    core = chain.members["n0"].core
    assert (core.valid if kind == PREVOTE else core.ledger.decisions[0]).batch == batch


@pytest.mark.parametrize(("length", "fits"), [(100, True), (400, False)])
def test_client_names_and_signatures_count_towards_the_size_of_a_proposal(length, fits):
    """Otherwise a proposal could fill a frame, and the certificate of its decision would fit in none."""
    assert prevote_for(tuple(signed(name * length, 1, write(1)) for name in "abc"), batch_bytes=1000) == fits


def test_who_says_much_is_convicted_all_the_same():
    words = vote_log.VoteLog()
    one = Statement("n3", PREVOTE, 1, 0, "a" * 64)
    for round_ in range(1000, 0, -1):
        assert [event.kind for event in words.hear(replace(one, round=round_))] == ["heard"]
    assert words.hear(one)
    assert [event.kind for event in words.hear(replace(one, value=None))] == ["heard", "conflict"]


def test_long_requests_are_not_remembered():
    """Anybody may send them, and every member verifies them."""
    key = ed25519.new_key()
    public, message = ed25519.public_key(key), b"x" * 100_000
    held = ed25519._verify.cache_info().currsize
    assert ed25519.is_signed(public, ed25519.sign(key, message), message)
    assert not ed25519.is_signed(public, "ab" * 64, message)
    assert not ed25519.is_signed(public, "ab" * 100_000, b"")
    assert ed25519._verify.cache_info().currsize == held


def test_a_process_knows_its_own_signatures_and_no_others():
    """It does not verify its own signatures again, but any other key, text or signature."""
    one, other = ed25519.new_key(), ed25519.new_key()
    public, message = ed25519.public_key(one), b"n1 says so"
    signature = ed25519.sign(one, message)
    verified = ed25519._verify.cache_info().misses
    assert ed25519.is_signed(public, signature, message)
    assert ed25519._verify.cache_info().misses == verified
    assert not ed25519.is_signed(ed25519.public_key(other), signature, message)
    assert not ed25519.is_signed(public, ed25519.sign(other, message), message)
    assert not ed25519.is_signed(public, signature, b"n1 says no")
    assert ed25519._verify.cache_info().misses == verified + 3


def test_signatures_are_valid_however_many_came_after_them():
    key = ed25519.new_key()
    public, signature = ed25519.public_key(key), ed25519.sign(key, b"first")
    for number in range(ed25519.REMEMBERED):
        ed25519.sign(key, b"%d" % number)
    assert len(ed25519._made_here) <= ed25519.REMEMBERED
    assert ed25519.is_signed(public, signature, b"first")
