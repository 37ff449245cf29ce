"""Each request that a client puts to a member of Tendermint is answered once, with what became of it."""

from __future__ import annotations

from collections import Counter
from itertools import accumulate

import pytest

from harness.planning.random_streams import Streams
from harness.running.clients.caller import DEFINITE
from nodes.bft import pool, sessions
from nodes.bft.config import BftConfig
from nodes.bft.ledger import Ledger
from nodes.bft.messages import Command, Requests, Status
from nodes.bft.pace import Pace
from nodes.bft.sessions import NUMBERS, Sessions
from nodes.bft.system import sign
from nodes.kernel import Receive
from tests.nodes.bft.chain import Chain, nothing, write
from tests.sample_size import sized

TIMERS = ("status", "propose", "prevote", "precommit")
OK = {"type": "write_ok"}


def test_an_overtaken_request_gets_the_same_definite_answer_from_all():
    """n0 and n1 received it in time, the others only after the later request was executed."""
    chain = Chain(lost=lambda *_: True)
    chain.ask("c1", 1, write(1), "n0", "n1")
    chain.ask("c1", 2, write(2), "n2", "n3")
    assert not chain.replies
    chain.lost = lambda src, *_: src in ("n0", "n1") and not chain.told("n2", "decide")
    for timer in TIMERS * 4:
        chain.pass_time(timer, "n2", "n3")
    chain.lost = nothing
    chain.ask("c3", 1, write(3))
    for timer in TIMERS * 10:
        chain.pass_time(timer)
    answers = chain.ask("c1", 1, write(1), "n2", "n3")
    assert "c1:1" not in {request for decided in chain.told("n0", "decide") for request in decided["value"]}
    assert answers == dict.fromkeys(chain.names, sessions.OVERTAKEN)
    assert sessions.OVERTAKEN["code"] in DEFINITE


def test_a_full_pool_promises_nothing():
    chain = Chain(lost=lambda *_: True, pool_max=2)
    for number in (1, 2):
        assert not chain.ask(f"c{number}", 1, write(number), "n0")
    assert chain.ask("c3", 1, write(3)) == {"n0": pool.FULL}
    assert pool.FULL["code"] not in DEFINITE
    chain.lost = nothing
    for timer in TIMERS * 10:
        chain.pass_time(timer)
    assert chain.replies["c3", 1] == {"n0": pool.FULL, **dict.fromkeys(("n1", "n2", "n3"), OK)}
    assert chain.ask("c3", 1, write(3), "n0")["n0"] == OK


def test_what_would_wait_for_too_long_is_refused_and_the_rest_served(monkeypatch):
    """Two requests fit into a batch, and only one batch is decided in time."""
    chain = Chain(lost=lambda *_: True, batch_max=2)
    monkeypatch.setattr(Pace, "batches", lambda *_: 1)
    for number in range(1, 6):
        assert not chain.ask(f"c{number}", 1, write(number))
    chain.lost = nothing
    for timer in TIMERS * 10:
        chain.pass_time(timer)
    for client, answer in {
        "c1": OK,
        "c2": OK,
        "c3": OK,
        "c4": sessions.REFUSED,
        "c5": sessions.REFUSED,
    }.items():
        assert chain.replies[client, 1] == dict.fromkeys(chain.names, answer)
    assert sessions.REFUSED["code"] in DEFINITE
    assert chain.ask("c4", 1, write(4)) == dict.fromkeys(chain.names, sessions.REFUSED)
    restarted = Ledger(chain.config)
    for decided in chain.members["n0"].core.ledger.decisions:
        restarted.add(decided)
    assert restarted.machine.digest == chain.members["n0"].core.ledger.machine.digest


def test_nobody_loses_an_earlier_request_by_a_later_one():
    waiting = pool.Pool(Sessions())
    for client, number in (("a", 1), ("b", 1), ("c", 1), ("d", 1), ("c", 2), ("e", 1)):
        waiting.add(Command(client, number, write(number), ""))
    assert [(c.identity, c.refused) for c in waiting.next(1, 3)] == [
        ("a:1", False),
        ("d:1", True),
        ("e:1", True),
    ]
    assert [c.identity for c in waiting.next(1, 6)] == ["a:1"]


@pytest.mark.splitbrain(seeds=30)
def test_a_full_members_proposal_is_valid(seed):
    draw = Streams(seed).stream("requests")
    ledger = Ledger(BftConfig())
    waiting = pool.Pool(ledger.sessions)
    for _ in range(60):
        waiting.add(Command(f"c{draw.below(25)}", draw.below(6), write(1), ""))
    batch = waiting.next(5, 5 + draw.below(20))
    assert any(command.refused for command in batch)
    assert ledger.is_valid(batch, "", 5)


def test_only_a_full_batch_refuses():
    chain = Chain(lost=lambda *_: True, batch_max=2)
    core = chain.members["n0"].core
    ledger = core.ledger
    one, two, three = (Command(f"c{n}", 1, write(n), "") for n in (1, 2, 3))
    assert ledger.is_valid((one, two, three.refuse()), "", 2)
    assert not ledger.is_valid((one, three.refuse()), "", 2)
    assert not ledger.is_valid((three.refuse(),), "", 2)
    assert not ledger.is_valid((one, two, one.refuse()), "", 2)
    assert not ledger.is_valid((one, two, three), "", 2)
    body = sign({}, "c1", 1, write(1))
    asked = Command("c1", 1, write(1), body["signature"])
    for command, waiting in ((asked.refuse(), 0), (asked, 1)):
        chain.give("n0", Receive("n1", Requests((command,))))
        assert len(core.pool) == waiting


def test_the_pace_of_a_chain_is_that_of_its_full_batches():
    pace = Pace()
    pace.decided(5_000, full=True)
    assert pace.batches(1_000) is None
    pace.decided(5_100, full=True)
    assert pace.batches(1_000) == 10
    pace.decided(5_200, full=True)
    pace.decided(99_000, full=False)
    pace.decided(200_000, full=True)
    assert pace.batches(1_000) == 10
    pace.decided(900_000, full=True)
    assert pace.batches(1_000) == 10
    assert pace.batches(1) == 1


@pytest.mark.parametrize(
    ("intervals", "least", "most"),
    [
        pytest.param([100] * 6, 10, 30, id="lasting-slowdown"),
        pytest.param([1, 1, 1, 197] * 4, 20, 30, id="dead-proposer"),
        pytest.param([10**6], 1_000, 1_000, id="one-stall"),
        pytest.param([10**6, 10**6], 10, 1_000, id="two-outages"),
        pytest.param([100] * 50 + [1] * 16, 1_000, 1_000, id="recovery"),
    ],
)
def test_the_pace_follows_a_change_of_speed(intervals, least, most):
    assert least <= paced([1] * 100 + intervals).batches(1_000) <= most


def paced(intervals, members=4):
    pace = Pace(members)
    for now_ns in accumulate(intervals):
        pace.decided(now_ns, full=True)
    return pace


def test_a_dead_proposer_counts_in_a_large_cluster():
    assert paced(([1] * 19 + [381]) * 5, members=20).batches(1_000) < 100


def test_stalls_are_forgotten_once_the_load_ends():
    pace = paced([10] * 20 + [900, 900])
    assert pace.batches(500) < 20
    for now_ns in range(3_000, 3_002):
        pace.decided(now_ns, full=False)
    assert pace.batches(500) == 50
    for now_ns in range(3_002, 3_100):
        pace.decided(now_ns, full=False)
    assert pace.batches(500) is None


@pytest.mark.parametrize(("ahead", "is_kept"), [(("n1",), False), (("n1", "n2"), True)])
def test_catching_up_does_not_change_the_pace(ahead, is_kept):
    """One peer that claims to be ahead may be Byzantine."""
    source, behind = Chain(batch_max=1), Chain(lost=lambda *_: True, batch_max=1)
    for number in range(1, 7):
        source.ask("c1", number, write(number))
    core = behind.members["n0"].core
    behind.ask("c2", 1, write(0), "n0")
    core.pace = paced([10**10] * 3)
    core.pace.decided(0, full=False)
    for peer in ahead:
        behind.give("n0", Receive(peer, Status(100, 0, -1)))
    for decided in source.members["n1"].core.ledger.decisions:
        behind.give("n0", Receive("n1", decided))
    assert core.ledger.height == 6
    assert (core.pace.batches(10**11) == 10) == is_kept


def test_what_is_known_of_a_clients_earlier_requests():
    told = Sessions()
    for number in (3, 5, 6, 3 + NUMBERS):
        told.note("c1", number, {"number": number})
    assert [told.answer("c1", n) for n in (3 + NUMBERS, 6, 5, 4, 3, 2)] == [
        {"number": 3 + NUMBERS},
        sessions.FORGOTTEN,
        sessions.FORGOTTEN,
        sessions.OVERTAKEN,
        sessions.LONG_AGO,
        sessions.LONG_AGO,
    ]
    assert told.answer("c1", 4 + NUMBERS) is told.answer("c2", 1) is None
    told.note("c1", 1 << 62, OK)
    assert told.answer("c1", (1 << 62) - 1) == sessions.OVERTAKEN


@pytest.mark.splitbrain(seeds=sized(3, 20))
def test_every_request_is_answered_once_and_truly(seed):
    """Clients have several requests under way, each at some of the members, while messages are lost."""
    draw = Streams(seed).stream("requests")
    chain = Chain(lost=lambda *_: draw.chance(200_000), snapshot_heights=5)
    asked = []
    for _ in range(40):
        client, number = f"c{draw.below(3)}", 1 + draw.below(30)
        names = draw.shuffle(chain.names)[: 1 + draw.below(4)]
        asked += [(client, number, name) for name in names]
        chain.ask(client, number, write(number), *names)
        if draw.chance(300_000):
            chain.pass_time(TIMERS[draw.below(4)])
    chain.lost = nothing
    for timer in TIMERS * 30:
        chain.pass_time(timer)
    executed = {request for name in chain.names for d in chain.told(name, "decide") for request in d["value"]}
    for client, number, name in asked:
        answer = chain.replies[client, number][name]
        if answer in (OK, sessions.FORGOTTEN):
            assert f"{client}:{number}" in executed
        else:
            assert answer == sessions.OVERTAKEN
            assert f"{client}:{number}" not in executed
    assert Counter(chain.answered) <= Counter(asked)


def test_a_waiting_request_is_forwarded_soon_after_an_outage_of_any_length():
    waiting = pool.Pool(Sessions())
    waiting.add(Command("c1", 1, write(1), ""))
    forwarded = [tick for tick in range(200) if waiting.late(1)]
    assert forwarded == [1, 2, 4, 8, *range(16, 200, 16)]
