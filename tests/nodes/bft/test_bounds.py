"""What one peer can make a Tendermint node compute, send and store is bounded."""

from __future__ import annotations

import runpy

import pytest

from nodes.bft import ledger, pool, system, transfers
from nodes.bft.allowance import Allowance
from nodes.bft.messages import ChunkRequest, Command, Proposal, Requests, Statement, Status, value_of
from nodes.bft.sessions import Sessions
from nodes.kernel import Receive
from tests.nodes.bft.chain import Chain, write


@pytest.fixture
def chain():
    """A chain that has pruned its first decisions, and is stuck in a height with a proposal and prevotes."""
    made = Chain(snapshot_heights=2, chunk_chars=20)
    for number in range(8):
        made.ask("c1", number, write(number))
    made.lost = lambda _, __, m: isinstance(m, Statement) and m.kind == "precommit"
    made.ask("c1", 8, write(8))
    return made


def responses(chain, *messages, src="n3"):
    chain.said.clear()
    for message in messages:
        chain.give("n0", Receive(src, message))
    return [message for _, _, message in chain.said]


@pytest.mark.parametrize("asked", ["missing chunk", "chunk", "pruned decisions", "votes"])
def test_repeating_a_request_costs_nothing_until_the_next_tick(chain, monkeypatch, asked):
    core = chain.members["n0"].core
    request = {
        "missing chunk": ChunkRequest(0, 0),
        "chunk": ChunkRequest(core.ledger.certified[-1].height, 0),
        "pruned decisions": Status(1, 0, -1),
        "votes": Status(core.height, 0, -1),
    }[asked]
    first = responses(chain, request)
    assert first
    monkeypatch.setattr(ledger, "chunk_digest", lambda _: pytest.fail("the snapshot is hashed again"))
    assert responses(chain, *[request] * 20) == []
    assert responses(chain, request, src="n2") == first, "other peers are served"
    chain.pass_time("status", "n0")
    assert responses(chain, request) == first


def test_a_peer_gets_a_limited_number_of_bytes_per_tick(chain, monkeypatch):
    monkeypatch.setattr("nodes.bft.allowance.WINDOW_BYTES", 1)
    chain.members["n0"].core.allowance = Allowance(window_bytes=25)
    snapshot = chain.members["n0"].core.ledger.certified[-1]
    requests = [ChunkRequest(snapshot.height, number) for number in range(len(snapshot.chunks))]
    assert len(responses(chain, *requests)) == 2 < len(requests)
    chain.pass_time("status", "n0")
    assert len(responses(chain, *requests[2:])) == 2


def test_long_client_names_count_towards_the_size_of_a_batch():
    """A proposal that fits into no message would be made again in every round."""
    waiting = pool.Pool(Sessions())
    for number in range(10):
        waiting.add(Command(str(number) * 600, 1, write(1), ""))
    assert len(waiting.next(64, room=1000)) == 2


@pytest.mark.parametrize("excess", [0, 1])
@pytest.mark.parametrize("proposed", [False, True])
def test_a_batch_that_no_honest_node_would_send_is_rejected_unverified(monkeypatch, proposed, excess):
    chain, checked = Chain(batch_max=4), []
    batch = (Command("c1", 1, write(1), ""),) * (4 + proposed * pool.POOL_MAX + excess)
    said = chain.members["n3"]._sign_statement(Statement("n3", "proposal", 3, 0, value_of(batch)))
    monkeypatch.setattr(chain.members["n0"], "_signed_by_client", lambda *request: checked.append(request))
    responses(chain, Proposal(said, batch) if proposed else Requests(batch))
    assert bool(checked) != bool(excess)


def test_every_batch_of_an_honest_proposer_fits():
    waiting = pool.Pool(Sessions())
    for number in range(8):
        waiting.add(Command(f"c{number}", 1, write(1), "5" * 128))
    lengths = set()
    for limit in range(1, 1500):
        batch = waiting.next(2, waiting_max=2, room=limit)
        assert pool.fits(batch, limit)
        lengths.add(len(batch))
    assert lengths == set(range(1, 9))


@pytest.mark.parametrize("asked", ["decisions", "bare decisions", "request"])
def test_repeating_a_status_does_not_encode_the_large_responses_again(monkeypatch, asked):
    chain = Chain()
    large = write("v" * transfers.LARGE_BYTES)
    for number in range(3):
        chain.ask("c1", number, large)
    chain.away = {"n1", "n2", "n3"}
    chain.ask("c1", 3, large)
    chain.pass_time("status")
    chain.pass_time("status")
    core = chain.members["n0"].core
    values = tuple(decided.value for decided in core.ledger.decisions)
    status = {
        "decisions": Status(1, 0, -1, version=1),
        "bare decisions": Status(1, 0, -1, version=1, has=values),
        "request": Status(core.height, 0, -1, version=1),
    }[asked]
    assert responses(chain, status) or core.deferred
    encode, encoded = transfers._encode, []
    monkeypatch.setattr(transfers, "_encode", lambda m: encoded.append(encode(m)) or encoded[-1])
    for _ in range(3):
        responses(chain, *[status] * 3)
        chain.pass_time("status")
    assert sum(map(len, encoded)) < transfers.LARGE_BYTES


def test_only_the_latest_sizes_are_remembered_and_a_namesake_has_its_own(monkeypatch):
    monkeypatch.setattr(transfers, "SIZES_MAX", 3)
    measuring = transfers.Transfers(1, 1)
    for number in range(5):
        for size in (transfers.LARGE_BYTES, transfers.LARGE_BYTES // 2):
            request = Requests((Command("c1", number, write("v" * size), f"signature of {size}"),))
            assert measuring.is_large(request) == (size == transfers.LARGE_BYTES)
    assert len(measuring._sizes) == 3


@pytest.mark.parametrize(
    ("module", "setting"), [(pool, "pool_max"), (pool, "batch_bytes"), (transfers, "large_bytes")]
)
def test_the_settings_for_overload_stay_within_a_lowered_limit(monkeypatch, module, setting):
    monkeypatch.setattr(module, setting.upper(), 5000)
    assert max(runpy.run_path(system.__file__)["SYSTEM"].overload[setting]) == 5000
