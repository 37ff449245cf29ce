"""What a Byzantine validator, which can sign requests with keys of its own, or a dishonest agent cannot do."""

from __future__ import annotations

from collections import defaultdict

import pytest

from fleet.bft.clock import Clock, is_timely, stamp
from fleet.bft.ledger import LIFETIME_MS
from fleet.session import NO_OP
from nodes.bft import keys
from nodes.bft.messages import Certificate, Requests
from nodes.kernel import ABORT, Receive
from tests.fleet.validators import (
    AGENT,
    CONFIG,
    LOCK,
    OPERATOR,
    OTHER,
    PUT,
    START,
    Validators,
    command,
    is_valid,
)

STRANGER = keys.derived_key(CONFIG.chain, "n3")


@pytest.mark.parametrize("odd", [{"wait_ms": "x"}, {"wait_ms": [1]}, {"wait_ms": 1, "name": []}])
@pytest.mark.parametrize("kind", ["members", "outdated"])
def test_odd_fields_in_a_request_that_the_board_does_not_check_crash_no_validator(kind, odd):
    assert Validators().call({"type": kind, **odd}, STRANGER)["type"] == f"{kind}_ok"


def test_a_proposer_cannot_fill_its_block_in_order_to_reject_a_request():
    chain = Validators(batch_max=1)
    padding, victim = (command(chain.signed(PUT, key)) for key in (STRANGER, AGENT))
    assert is_valid(chain, padding)
    assert not is_valid(chain, padding, victim.refuse())


def slow_chain(wait_ms):
    """Return validators that decide one request per block, and take 1 ms for each event."""
    chain = Validators(batch_max=1, wait_ms=wait_ms)
    now = chain.now

    def slow(name):
        chain.ms += 1
        return now(name)

    chain.now = slow
    return chain


@pytest.mark.parametrize(("wait_ms", "is_overloaded"), [(1, True), (10**6, False)])
def test_an_overloaded_board_executes_every_request_and_the_newest_early(wait_ms, is_overloaded):
    chain = slow_chain(wait_ms)
    requests = [chain.signed(PUT, AGENT) for _ in range(8)]
    for request in requests:
        for name in chain.names:
            chain.give(name, request)
    chain.settle()
    revisions = [chain.reply(request)["revision"] for request in requests]
    assert (revisions[-1] < revisions[-3]) == is_overloaded
    assert revisions[:3] == sorted(revisions[:3])
    assert revisions[2] < max(revisions)


def test_an_overloaded_board_grants_no_lock_whose_withdrawal_is_queued():
    chain = slow_chain(wait_ms=1)
    token = chain.call(LOCK, OTHER)["token"]
    waiting = chain.send(chain.signed({**LOCK, "holder": "w", "wait_ms": 10**6}, AGENT))
    release = chain.signed({"type": "release", "name": "l", "token": token}, OTHER)
    puts = [chain.signed(PUT, OTHER) for _ in range(6)]
    for request in (release, *puts[:3], chain.signed(NO_OP, AGENT, waiting.client), *puts[3:]):
        for name in chain.names:
            chain.give(name, request)
    chain.settle()
    assert chain.reply(waiting).get("code") == ABORT
    assert not chain.is_locked()


@pytest.mark.parametrize("flooder", ["agent", "new keys"])
def test_a_flood_leaves_room_for_the_requests_of_others(flooder, monkeypatch):
    monkeypatch.setattr("fleet.bft.validator.SHARE_MAX", 3)
    chain = Validators(pool_max=8)
    for number in range(8):
        key = OTHER if flooder == "agent" else keys.derived_key(CONFIG.chain, f"x{number}")
        flood = Requests((command(chain.signed(PUT, key)),))
        for name in chain.names[:3]:
            chain.give(name, Receive("n3", flood))
    chain.away = {"n3"}
    assert chain.call(PUT, AGENT)["type"] == "put_ok"


@pytest.mark.parametrize("key", [OTHER, STRANGER], ids=["agent", "stranger"])
def test_a_flood_of_waiting_requests_leaves_room_for_those_of_others(key, monkeypatch):
    monkeypatch.setattr("fleet.bft.validator.POOL_MAX", 4)
    monkeypatch.setattr("fleet.bft.validator.SHARE_MAX", 2)
    chain = Validators()
    turn = {"type": "turn", "holder": "h", "wait_ms": 10**7}
    for _ in range(4):
        chain.send(chain.signed(turn, key))
    assert chain.call(turn, AGENT) is None


def test_keys_that_were_never_issued_cannot_make_blocks_large():
    chain = Validators()
    large = {**PUT, "value": "x" * 10_000}
    assert is_valid(chain, command(chain.signed(large, AGENT)))
    assert not is_valid(chain, command(chain.signed(large, STRANGER)))
    height = chain.heights()
    assert chain.call(large, STRANGER) is None
    assert chain.heights() == height
    assert chain.call(PUT, AGENT)["type"] == "put_ok"


def test_a_clients_name_is_short():
    chain = Validators()
    name = chain.signed(PUT, AGENT).client
    assert chain.reply(chain.send(chain.signed(PUT, AGENT, "x" * 1000 + name))) is None


def test_keys_without_rights_leave_few_sessions_and_displace_no_other(monkeypatch):
    monkeypatch.setattr("fleet.bft.ledger.STRANGERS_MAX", 2)
    chain = Validators(snapshot_heights=2)
    request = chain.send(chain.signed(PUT, OTHER))
    chain.call({"type": "revoke", "name": "b"})
    before = len(chain.ledger().sessions)
    chain.send(chain.signed(PUT, OTHER, client := request.client))
    for key in (STRANGER, OTHER) * 3:
        assert chain.call(PUT, key)["denied"]
        chain.start("n1")
    assert chain.ledger().sessions.has_seen(client, request.msg_id)
    assert len(chain.ledger().sessions) <= before + 3
    assert chain.ledger("n1").state() == chain.ledger().state()


def test_only_the_latest_large_replies_to_reads_are_kept(monkeypatch):
    monkeypatch.setattr("nodes.bft.sessions.RECENT_BYTES", 25_000)
    chain = Validators()
    chain.call({**PUT, "value": "x" * 10_000})
    reads = [chain.send(chain.signed({"type": "get", "key": "k"}, AGENT)) for _ in range(4)]
    assert [chain.reply(chain.send(read)) is not None for read in reads] == [False, False, True, True]


def test_validators_list_the_same_dependents_after_one_has_loaded_a_snapshot(monkeypatch):
    monkeypatch.setattr("fleet.board.DEPENDENTS_MAX", 1)
    chain = Validators(snapshot_heights=2)
    chain.call({"type": "create", "tasks": [{"name": "t"}, {"name": "u"}, {"name": "v", "after": ["t"]}]})
    chain.call({"type": "edit", "name": "u", "after": ["t"]})
    for _ in range(4):
        chain.call(PUT)
    chain.start("n1")
    read = chain.send(chain.signed({"type": "task", "name": "t"}))
    assert len({tuple(r["task"]["needed_by"]) for r in chain.replies[read.client, read.msg_id].values()}) == 1


def test_a_lease_expires_on_an_idle_board_whose_clocks_are_then_set_back():
    chain = Validators()
    chain.call(LOCK, AGENT)
    chain.skew = defaultdict(lambda: -(10**9))
    chain.wait(0)
    chain.wait(4999)
    assert chain.is_locked()
    chain.wait(1 + 2 * CONFIG.slack_ms)
    assert not chain.is_locked()


@pytest.mark.parametrize(("step", "extra"), [(1000, 1000), (60_000, 4000 + CONFIG.slack_ms)])
def test_a_step_back_adds_to_a_lease_at_most_the_step_or_the_idle_time_and_the_slack(step, extra):
    chain = Validators()
    chain.call(LOCK, AGENT)
    chain.wait(4000)
    chain.skew = defaultdict(lambda: -step)
    chain.wait(0)
    chain.wait(999 + CONFIG.slack_ms + extra)
    assert chain.is_locked()
    chain.wait(1)
    assert not chain.is_locked()


def test_a_proposer_cannot_shorten_a_lease_by_exaggerating_how_far_the_clocks_went_back():
    def backdated(clock_ms, round_):
        time = stamp(clock_ms - (round_ + 1) * CONFIG.delay_ms - CONFIG.precision_ms, round_, CONFIG)
        assert is_timely(time, clock_ms, round_, CONFIG)
        return time

    clock, set_back = Clock(), START - 60_000
    clock.advance(backdated(START, 0), CONFIG)
    until = clock.now + 5000
    clock.advance(backdated(set_back, 1), CONFIG)
    clock.advance(stamp(set_back + 4999 + CONFIG.precision_ms, 0, CONFIG), CONFIG)
    assert clock.passed(clock.wall, CONFIG) < until


LARGE_PUT = {**PUT, "value": "v" * 2_000_000}


@pytest.mark.parametrize(("step", "is_accepted"), [(0, True), (5000, False)])
def test_a_proposer_cannot_use_a_large_block_to_take_the_time_further_back_than_the_clocks(step, is_accepted):
    chain = Validators()
    chain.skew = defaultdict(lambda: -step)
    clock_ms, height = chain.ms - step, chain.ledger().height
    liar = chain.members[chain.proposer()].core
    liar._stamp = lambda _batch: (clock_ms - 4000, clock_ms)
    liar._next_batch = lambda: liar.pool.next(1)
    chain.send(chain.signed(LARGE_PUT, AGENT))
    assert (chain.ledger().height > height) == is_accepted
    assert chain.ledger().clock.wall >= clock_ms


def test_a_large_request_is_served_just_after_the_clocks_were_set_back():
    chain = Validators()
    chain.skew = defaultdict(lambda: -60_000)
    request = chain.send(chain.signed(LARGE_PUT, AGENT))
    assert chain.reply(request)["type"] == "put_ok"
    assert chain.ledger().clock.wall == chain.ms - 60_000


def forward(chain, *requests):
    """Let n3 forward requests to the other validators."""
    for name in chain.names[:3]:
        chain.give(name, Receive("n3", Requests(tuple(map(command, requests)))))


def test_expired_requests_take_no_room_in_their_agents_share(monkeypatch):
    monkeypatch.setattr("fleet.bft.validator.SHARE_MAX", 3)
    chain = Validators()
    old = [chain.signed(PUT, AGENT) for _ in range(3)]
    chain.ms += 3_600_000
    chain.call({"type": "locks"})
    chain.away = {"n3"}
    forward(chain, *old)
    assert chain.call(PUT, AGENT)["type"] == "put_ok"
    chain.send(old[0])
    assert "expired" in chain.replies[old[0].client, old[0].msg_id]["n0"]["text"]


def test_a_revoked_keys_large_request_is_denied_and_gets_no_vote_but_a_decision_with_it_is_followed():
    chain = Validators()
    chain.call({"type": "revoke", "name": "a"})
    large, height = chain.signed({**PUT, "value": "x" * 3000}, AGENT), chain.ledger().height
    assert not is_valid(chain, command(large))
    reply = chain.reply(chain.send(large))
    assert reply["denied"]
    assert "revoked" in reply["text"]
    assert chain.ledger().height == height
    chain.give("n0", Receive("n1", chain.decision((command(large),), "", (chain.ms, chain.ms))))
    assert chain.ledger().height == height + 1, "validators of 0.5.0 decide such blocks"


def test_a_large_request_leaves_the_pool_when_its_key_is_revoked():
    chain = Validators(batch_max=1)
    large = chain.signed({**PUT, "value": "x" * 3000}, AGENT)
    for request in (chain.signed({"type": "revoke", "name": "a"}), large):
        for name in chain.names:
            chain.give(name, request)
    chain.settle()
    assert chain.reply(large)["denied"]
    assert not any(member.core.pool.bytes for member in chain.members.values())


@pytest.mark.parametrize("limit", ["nodes.bft.pool.POOL_BYTES", "fleet.bft.validator.SHARE_BYTES"])
def test_large_requests_fill_a_limited_part_of_the_pool_and_keep_no_small_one_out(limit, monkeypatch):
    monkeypatch.setattr(limit, 25_000)
    chain = Validators()
    chain.lost = lambda *_: True
    large, pool = {**PUT, "value": "x" * 10_000}, chain.members["n0"].core.pool
    for _ in range(10):
        chain.send(chain.signed(large, AGENT))
    assert len(pool) == 3
    chain.send(chain.signed(PUT, AGENT))
    assert len(pool) == 4
    chain.send(chain.signed(large, OTHER))
    assert len(pool) == 4 + limit.endswith("SHARE_BYTES")


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("issued", ["before the flood", "after it"])
def test_a_denied_request_is_never_executed_although_its_session_is_evicted(issued, restarts, monkeypatch):
    monkeypatch.setattr("fleet.bft.ledger.STRANGERS_MAX", 2)
    chain, late = Validators(snapshot_heights=2), keys.derived_key(CONFIG.chain, "late")
    denied = chain.send(chain.signed(PUT, late))
    assert chain.reply(denied)["denied"]
    steps = [({"type": "locks"}, STRANGER)] * 8
    issue = {"type": "issue", "name": "late", "key": denied.body["by"]}, OPERATOR
    for step in [issue, *steps] if issued == "before the flood" else [*steps, issue]:
        chain.call(*step)
    for name in chain.names if restarts else ():
        chain.start(name)
    assert not is_valid(chain, command(denied))
    forward(chain, denied)
    chain.wait(0)
    assert chain.call({"type": "get", "key": "k"})["value"] is None
    assert chain.call(PUT, late)["type"] == "put_ok"


def test_a_validator_remembers_evicted_sessions_if_it_restarts_just_after_a_download(monkeypatch):
    monkeypatch.setattr("fleet.bft.ledger.STRANGERS_MAX", 2)
    chain, late = Validators(snapshot_heights=2), keys.derived_key(CONFIG.chain, "late")
    denied = chain.send(chain.signed(PUT, late))
    for _ in range(8):
        chain.call({"type": "locks"}, STRANGER)
    chain.call({"type": "issue", "name": "late", "key": denied.body["by"]}, OPERATOR)
    chain.away = {"n0"}
    for _ in range(12):
        chain.call(PUT, AGENT)
        for timer in ("propose", "precommit"):
            chain.pass_time(timer)
    chain.away, chain.lost = set(), lambda _src, dst, m: dst == "n0" and isinstance(m, Certificate)
    chain.pass_time("status", "n0")
    assert chain.told("n0", "restored")
    chain.start("n0")
    assert not is_valid(chain, command(denied))


def test_strangers_wait_while_too_many_of_their_sessions_are_remembered(monkeypatch):
    monkeypatch.setattr("fleet.bft.ledger.STRANGERS_MAX", 1)
    monkeypatch.setattr("fleet.bft.ledger.EVICTED_MAX", 2)
    chain = Validators()
    assert [bool(chain.call(PUT, STRANGER)) for _ in range(6)] == [True] * 4 + [False] * 2
    assert chain.call(PUT, AGENT)["type"] == "put_ok"
    chain.ms += LIFETIME_MS + 1
    chain.call(PUT, AGENT)
    assert chain.call(PUT, STRANGER)["denied"]


def test_a_proposer_cannot_shorten_a_lease_by_backdating_a_large_block():
    transfer_ms = 12_000
    earliest, latest = time = stamp(START, 0, CONFIG, transfer_ms)
    last_ms = latest + CONFIG.delay_ms + CONFIG.precision_ms
    assert last_ms - earliest > 10_000
    assert is_timely(time, last_ms, 0, CONFIG, transfer_ms)
    assert not is_timely((earliest, latest - 1), last_ms, 0, CONFIG, transfer_ms)
    assert not is_timely(time, earliest, 0, CONFIG, transfer_ms // 2)


def test_a_request_that_expires_in_one_validators_pool_does_not_leave_that_validator_unhealthy():
    """Its peers no longer accept the request, so on an idle board no block would ever take it."""
    chain = Validators()
    chain.away = {"n3"}
    lost = chain.signed(PUT, AGENT)
    chain.give("n3", lost)
    chain.settle()
    chain.ms += 120_000
    chain.call(PUT)
    chain.call(PUT)
    assert chain.proposer() != "n3"
    chain.away = set()
    for _ in range(10):
        chain.wait(1000)
    assert chain.ledger("n3").height == chain.ledger().height
    assert not chain.members["n3"].unavailable
    assert "expired" in chain.replies[lost.client, lost.msg_id]["n3"]["text"]
