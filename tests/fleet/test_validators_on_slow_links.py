"""Large requests and snapshots on slow links, and what else only shows as time passes. All time is virtual."""

from __future__ import annotations

from itertools import count

import pytest

from fleet.bft.config import BoardConfig
from fleet.bft.member import BoardMember
from nodes.bft.messages import Certificate, Chunk, Proposal, Requests
from nodes.bft.system import sign
from nodes.kernel import Request
from tests.nodes.slow_network import MBIT, SlowNetwork

NAMES = ("n0", "n1", "n2", "n3")
SMALL = {"type": "locks"}


def put(size, key="k"):
    return {"type": "put", "key": key, "value": key * size}


class Board(SlowNetwork):
    def __init__(self, **config):
        super().__init__({name: BoardMember(name, NAMES, BoardConfig(**config)) for name in NAMES})
        self.numbers = count(1)
        self.run(10)

    def send(self, body, client=None):
        """Send a request as the operator. Return a function that tells whether f+1 validators have replied."""
        number = next(self.numbers)
        client = client or f"c{number}"
        request = Request(client, number, sign({}, client, number, body, by="by"))
        for name in sorted(set(NAMES) - self.away):
            self.give(name, request)
        return lambda: len(self.replies[client, number]) > 1

    def call(self, body):
        """Return the ms that a request takes."""
        return self.run(600_000, self.send(body, "caller"))

    def ledger(self, name):
        return self.cores[name].core.ledger

    def lag(self):
        return self.ledger("n0").height - self.ledger("n3").height


@pytest.mark.parametrize("down", [(), ("n3",)])
@pytest.mark.parametrize(("mbit", "transfers"), [(10, 1.2), (1, 6)])
def test_a_large_request_delays_the_next_by_about_its_transfer(mbit, transfers, down):
    board, size = Board(), 2_000_000 if mbit > 1 else 300_000
    board.speeds, board.away = dict.fromkeys(NAMES, mbit * MBIT), set(down)
    board.run(15_000)
    is_written = board.send(put(size))
    board.run(100)
    assert board.call(SMALL) < transfers * size / (mbit * MBIT)
    assert is_written()


def test_validators_learn_how_slow_their_links_are():
    board, size = Board(), 300_000
    board.speeds = dict.fromkeys(NAMES, MBIT)
    took = [board.call(put(size)) for _ in range(5)]
    assert took[-1] < 1.2 * size / MBIT < took[0]


def test_a_large_request_crosses_a_link_once_if_that_is_as_fast_as_assumed():
    board, size = Board(), 1_000_000
    board.speeds = dict.fromkeys(NAMES, 10 * MBIT)
    board.call(put(size))
    board.run(20_000)
    assert sum(board.bytes[kind, "n0"] for kind in (Proposal, Certificate, Requests)) < 1.1 * size


def test_a_large_proposal_that_is_lost_is_sent_again():
    board = Board()
    board.away = {"n0", "n3"}
    is_written = board.send(put(200_000))
    board.run(50)
    board.away = {"n3"}
    assert board.run(60_000, is_written) < 3000


def test_the_turn_of_a_dead_proposer_costs_no_time_for_a_transfer():
    board = Board()
    board.away = {"n1"}
    board.run(10_000)
    assert board.call(put(1_000_000)) < 500


def lagging(mbit, **config):
    """Return a board with 1.2 MB of notes, of which n3 has none. Its links have this speed."""
    board = Board(snapshot_heights=5, chunk_chars=200_000, **config)
    board.away = {"n3"}
    for body in [put(200_000, key) for key in "bcdefg"] + [SMALL] * 15:
        board.call(body)
    board.away, board.speeds = set(), {"n3": mbit * MBIT}
    return board


@pytest.mark.parametrize("mbit", [0.3, 2])
def test_no_chunk_is_repeated_while_it_is_on_its_way(mbit):
    board = lagging(mbit)
    board.run(600_000, lambda: not board.lag())
    assert not board.lag()
    assert board.bytes[Chunk, "n3"] < 1_200_000 + 4 * 200_000, "only the last ones come from several peers"


@pytest.mark.nightly
def test_a_download_ends_although_newer_snapshots_differ_in_every_chunk():
    board = lagging(1)
    for length in range(1, 70):
        board.call(put(length, "a"))
        board.run(100)
    assert board.traces["n3", "restored"] == 1
    assert board.lag() < 5
    for _ in range(15):
        board.call(SMALL)
    assert len(board.ledger("n0").decisions) <= 13, "the loan has ended"


@pytest.mark.nightly
def test_a_download_that_never_ends_keeps_a_limited_history():
    board = lagging(1, snapshot_bytes=1000)
    board.run(5000, lambda: board.bytes[Chunk, "n3"])
    board.away = {"n3"}
    for _ in range(40):
        board.call(put(100_000))
    assert board.bytes[Chunk, "n3"]
    assert len(board.ledger("n0").decisions) < 25


def test_each_dead_waiter_delays_the_next_by_a_fraction_of_a_second():
    board, dead = Board(), 8
    board.call({"type": "lock", "name": "l", "holder": "h", "lease_ms": 60_000})
    token = board.replies["caller", 1].popitem()[1]["token"]
    board.run(100)  # until every validator knows the lock
    turn = {"type": "turn", "name": "l", "lock": True, "wait_ms": 30_000}
    turns = [board.send({**turn, "holder": f"w{number}"}, f"w{number}") for number in range(dead + 1)]
    board.run(2000)
    assert not any(has_turn() for has_turn in turns)
    board.call({"type": "release", "name": "l", "token": token})
    assert board.run(30_000, turns[-1]) <= 300 * dead


def test_a_validator_that_is_far_behind_is_unavailable_until_it_has_caught_up(monkeypatch):
    monkeypatch.setattr("fleet.bft.validator.BEHIND_MAX", 10, raising=False)
    board = lagging(1)
    board.run(1500)
    assert "behind" in board.cores["n3"].unavailable
    assert not board.cores["n0"].unavailable
    board.run(60_000, lambda: not board.lag())
    assert not board.cores["n3"].unavailable
