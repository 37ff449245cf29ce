"""Validators of a board: block time, leases, signed requests and replies, waiting requests and proofs of lies."""

from __future__ import annotations

from collections import defaultdict

import pytest
from msgspec.structs import replace

from fleet.bft.ledger import LIFETIME_MS
from fleet.quorum import agreed
from harness.planning.spec import RunSpec
from harness.running.run import execute
from nodes.bft import ed25519, keys
from nodes.bft.messages import PREVOTE, Proposal, Statement, signed_bytes
from nodes.kernel import Receive
from tests.fleet.validators import AGENT, CONFIG, LOCK, OTHER, PUT, START, Validators
from tests.nodes.bft.chain import nothing


def test_a_lease_expires_on_an_idle_board_which_then_rests():
    chain = Validators()
    chain.call(LOCK, AGENT)
    height = chain.heights()
    chain.wait(5000 + CONFIG.slack_ms - 1)
    assert chain.is_locked()
    assert chain.heights() == height
    chain.wait(1)
    assert not chain.is_locked()
    chain.wait(60_000)
    assert chain.heights() == {name: one + 1 for name, one in height.items()}


@pytest.mark.parametrize(
    ("skew", "accepted"), [(500, True), (501, False), (10**9, False), (-1500, True), (-1501, False)]
)
def test_a_block_needs_a_time_near_the_validators_clocks(skew, accepted):
    chain = Validators()
    chain.ms += 10_000
    chain.skew[chain.proposer()] = skew
    assert chain.call(PUT)["type"] == "put_ok"
    assert chain.ledger().clock.wall == chain.ms + skew * accepted


def test_a_proposer_that_backdates_a_grant_and_postdates_the_next_block_does_not_shorten_the_lease():
    chain = Validators()
    chain.ms += 10_000
    chain.skew[chain.proposer()] = -CONFIG.delay_ms - CONFIG.precision_ms
    chain.call(LOCK, AGENT)
    chain.ms += 4999
    chain.skew = defaultdict(lambda: CONFIG.precision_ms, {chain.proposer(): 2 * CONFIG.precision_ms})
    assert chain.call(LOCK, OTHER)["code"] == 22
    assert chain.ledger().clock.wall == chain.ms + 2 * CONFIG.precision_ms


def test_a_value_with_a_quorum_of_prevotes_keeps_its_time_in_later_rounds():
    chain = Validators()
    chain.lost = lambda _src, _dst, m: getattr(m, "kind", "") == "precommit" and m.round == 0
    request = chain.send(chain.signed(PUT))
    chain.ms += 30_000
    for member in chain.members.values():
        member.core._start_round(1)
    chain.wait(0)
    assert chain.reply(request)["type"] == "put_ok"
    assert chain.ledger().decisions[-1].round > 0
    assert chain.ledger().clock.wall == START


def test_leases_still_expire_after_all_clocks_were_set_back():
    chain = Validators()
    chain.skew = defaultdict(lambda: -(10**9))
    chain.call(LOCK, AGENT)
    chain.wait(4999)
    assert chain.is_locked()
    chain.wait(1 + 2 * CONFIG.slack_ms)
    assert not chain.is_locked()


def test_a_request_is_executed_once_although_its_session_is_forgotten():
    chain = Validators()
    request = chain.send(chain.signed(PUT, AGENT))
    revision = chain.reply(request)["revision"]
    assert chain.reply(chain.send(request))["revision"] == revision
    chain.ms += LIFETIME_MS + 1
    chain.call({"type": "locks"})
    assert len(chain.ledger().sessions) == 1
    assert chain.reply(chain.send(request)) is None
    assert chain.call({"type": "get", "key": "k"})["revision"] == revision


@pytest.mark.parametrize("forgery", ["name", "key", "no expiry", "body"])
def test_a_request_in_the_name_of_another_gets_no_signed_reply(forgery):
    chain = Validators()
    theirs = ed25519.public_key(AGENT)
    request = {
        "name": chain.signed(PUT, OTHER, client=f"x-{theirs[:20]}"),
        "key": chain.signed({**PUT, "by": theirs}, OTHER, client=f"x-{theirs[:20]}"),
        "no expiry": chain.signed({**PUT, "expires": None}, AGENT),
        "body": replace(good := chain.signed(PUT, AGENT), body={**good.body, "value": 2}),
    }[forgery]
    assert chain.reply(chain.send(request)) is None
    assert chain.call({"type": "get", "key": "k"})["value"] is None


def test_a_validators_key_may_do_nothing_and_denied_reads_are_counted():
    chain = Validators()
    assert chain.call(PUT, keys.derived_key(CONFIG.chain, "n0"))["denied"]
    assert chain.call({"type": "export", "copy": "c"}, AGENT)["denied"]
    assert chain.call({"type": "tasks"})["rejected"]["a"] == 1


def test_a_waiting_client_gets_its_turn_without_a_block_of_its_own():
    chain = Validators()
    turn = {"type": "turn", "holder": "h", "wait_ms": 1000}
    first, second = (chain.send(chain.signed(turn, key)) for key in (AGENT, OTHER))
    assert chain.reply(first) is None
    height = chain.ledger().height
    chain.send(chain.signed({"type": "add", "name": "t"}))
    assert [chain.reply(first), chain.reply(second)] == [{"type": "turn_ok"}, None]
    assert chain.ledger().height == height + 1
    chain.wait(1000)
    assert chain.reply(second) == {"type": "turn_ok"}


def test_a_validator_that_loads_a_snapshot_has_the_board_its_keys_and_its_time():
    chain = Validators(snapshot_heights=2)
    chain.away = {"n3"}
    chain.call({"type": "add", "name": "t"}, AGENT)
    claim = chain.call({"type": "claim", "holder": "h", "lease_ms": 5000}, AGENT)
    for _ in range(10):
        chain.call({"type": "task", "name": "t"}, AGENT)
    assert b"task_ok" not in chain.ledger().state()
    chain.away = set()
    chain.wait(0)
    assert chain.told("n3", "restored")
    chain.away = {"n1"}
    done = {"type": "done", "name": "t", "token": claim["token"]}
    assert chain.call(done, OTHER)["denied"]
    assert chain.call(done, AGENT)["type"] == "done_ok"
    assert chain.ledger("n3").state() == chain.ledger().state()


def test_a_proof_of_equivocation_outlasts_snapshots_and_restarts():
    chain = Validators(snapshot_heights=2)
    for value in (None, "5" * 64):
        vote = Statement("n3", PREVOTE, 1, 7, value)
        signature = ed25519.sign(keys.derived_key(CONFIG.chain, "n3"), signed_bytes(CONFIG.chain, vote))
        chain.give("n0", Receive("n3", replace(vote, signature=signature)))
    for puts in (0, 8):
        for _ in range(puts):
            chain.call(PUT)
        chain.start("n0")
        request = chain.send(chain.signed({"type": "evidence"}, AGENT))
        replies = chain.replies[request.client, request.msg_id]
        assert [[proof["by"] for proof in replies[name]["evidence"]] for name in ("n0", "n1")] == [["n3"], []]


def test_a_validator_without_a_quorum_says_so():
    chain = Validators()
    assert not chain.members["n0"].unavailable
    chain.away = {"n2", "n3"}
    chain.wait(60_000)
    assert chain.members["n0"].unavailable


@pytest.mark.parametrize("fault", ["votes", "clocks"])
def test_validators_that_hear_one_another_but_decide_nothing_say_so(fault):
    chain = Validators()
    chain.wait(60_000)
    assert not chain.members["n0"].unavailable, "an idle board is healthy"
    if fault == "votes":  # as if two disks hung
        chain.lost = lambda src, _, m: src in ("n2", "n3") and isinstance(m, Statement | Proposal)
    else:
        chain.skew.update(n2=30_000, n3=30_000)
    request = chain.send(chain.signed(PUT))
    for _ in range(6):
        chain.wait(1000)
    assert "decided nothing" in chain.members["n0"].unavailable
    chain.lost, chain.skew = nothing, defaultdict(int)
    for _ in range(3):
        chain.wait(100)
    assert chain.reply(request)
    assert not chain.members["n0"].unavailable


def error(text, code=22):
    return {"type": "error", "code": code, "text": text}


@pytest.mark.parametrize(
    ("bodies", "accepted"),
    [
        ([{"v": 1}], None),
        ([{"v": 1}, {"v": True}], None),
        ([{"v": 2}, {"v": 1}, {"v": 1}], {"v": 1}),
        ([error("a lie"), error("x")], None),
        ([error("a lie"), error("x"), error("x")], error("x")),
        ([error("x", 0)] * 3, None),
    ],
)
def test_a_client_needs_equal_replies_from_more_than_f_validators(bodies, accepted):
    assert agreed(dict(zip("abcd", bodies, strict=False)), 4) == accepted


def test_an_error_that_all_word_differently_gets_none_of_their_texts():
    reply = agreed({text: error(text) for text in "xyz"}, 4)
    assert reply["code"] == 22
    assert reply["text"] not in "xyz"


@pytest.mark.nightly
@pytest.mark.parametrize(("liars", "verdict"), [(1, "valid"), (2, "invalid")])
def test_the_harness_accepts_one_byzantine_validator_of_four_but_not_two(liars, verdict, tmp_path):
    fields = {"nodes": 4, "liars": liars, "nemesis": ["byzantine:equivocate"], "interval": 0.5, "rate": 30}
    spec = RunSpec(system="fleet-bft", workload="tasks", time_limit=2, seed=1, **fields)
    assert execute(spec, tmp_path / "run", report=False).verdict == verdict
