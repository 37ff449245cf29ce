"""Each duty accepts the correct node, and rejects the first step of one that neglects it."""

from __future__ import annotations

from functools import partial
from itertools import count

import pytest
from msgspec.structs import replace

from harness.planning.random_streams import Streams
from nodes.bft.core import RECEIVERS, Tendermint
from nodes.bft.forgery import near_miss
from nodes.bft.member import Member
from nodes.bft.messages import (
    PRECOMMIT,
    Certificate,
    Chunk,
    ChunkRequest,
    Offer,
    Proposal,
    Requests,
    Statement,
    Status,
)
from nodes.bft.pool import Pool
from nodes.bft.rules import MS, PROPOSE, Rules
from nodes.bft.state_sync import StateSync
from nodes.bft.transfers import LARGE_BYTES
from nodes.kernel import Now, Receive
from nodes.liar import Liar
from tests.nodes.bft.chain import nothing, write
from tests.nodes.bft.checked import checked_chain, grow, lagging
from tests.nodes.bft.duty_steps import tick, vote, without


def steady():
    chain = checked_chain(snapshot_heights=1)
    for number in range(1, 8):
        chain.ask("c", number, write(number))


def undecided():
    """Return a chain whose nodes are locked, because all precommits are lost."""
    chain = checked_chain(lost=lambda _src, _dst, m: getattr(m, "kind", "") == PRECOMMIT)
    chain.ask("c", 1, write(1))
    return chain


def stalled():
    chain = undecided()
    tick(chain, 5)
    chain.give("n0", Receive("n2", Status(1, 0, -1)))
    chain.start("n0")


def later_round():
    chain = undecided()
    for by in ("n1", "n2"):
        vote(chain, by, 3)


def equivocation():
    chain = checked_chain()
    for value in (None, "5" * 64):
        vote(chain, "n3", 0, value)


def near_misses():
    source, chain = undecided().members["n1"].core, checked_chain()
    liar = Liar(source, "n3", {}, Streams(1).stream("lies"))
    offer = lagging(3, snapshot_heights=1).members["n1"].core.ledger.offer()
    for true in (offer, Requests(source.valid.batch), source.proposals[0], source.valid):
        for _ in range(30):
            if (false := near_miss(liar, true)) != true:
                chain.give("n0", Receive("n3", false))
    assert chain.members["n0"].core.valid is None


def forwarded():
    chain = checked_chain()
    chain.ask("c", 1, write(1), "n0")
    tick(chain, 3)


def overload(wait_ms):
    chain, clock = checked_chain(batch_max=1, wait_ms=wait_ms), count()
    chain.now = lambda _: Now(*[next(clock) * MS] * 2)
    settle, chain.settle = chain.settle, lambda: None
    for client in "abcde":
        chain.ask(client, 1, write(1))
    settle()


def large_decision():
    chain = lagging(0)
    chain.ask("c", 1, write("x" * LARGE_BYTES))
    for _ in range(5):
        chain.give("n2", Receive("n0", Status(1, 0, -1, version=1)))
        tick(chain, 1, "n1", "n2")


def interrupted_download():
    chain = lagging(5, snapshot_heights=1, chunk_chars=16, snapshot_bytes=500)
    cut_off, chain.lost = chain.lost, lambda _src, _dst, m: type(m) is Chunk and m.number > 0
    tick(chain, 8, "n0")
    chain.lost = cut_off
    grow(chain, 4)
    chain.lost = nothing
    tick(chain, 8)
    assert chain.told("n0", "restored")


def loan():
    chain = lagging(2, snapshot_heights=1)
    chain.give("n1", Receive("n0", ChunkRequest(1, 0)))
    grow(chain, 8)


def failed_reads():
    chain = checked_chain(snapshot_heights=1)
    for number in range(1, 10):
        chain.ask("c", number, {"type": "read", "key": "x"})


def small_limits():
    chain = checked_chain(pool_max=3, batch_bytes=300, large_bytes=350)
    for client in "abcd":
        chain.ask(client, 1, write(1), "n0")
    tick(chain, 5)
    for timer in (PROPOSE, PRECOMMIT) * 4:
        chain.pass_time(timer)
    assert len(chain.told("n0", "decide")) > 1


def unanswered_download():
    chain = lagging(5, snapshot_heights=1)
    chain.lost = lambda _src, _dst, m: type(m) is Chunk
    tick(chain, 20, "n0")


def compact_without_votes(core, summary):
    core.compacted = core._persist(summary, compacts="whole")


def keep_values(core, reset=Rules._reset):
    values = getattr(core, "values", {})
    reset(core)
    core.values = values


def verifying(kind, result, verified=Member._verified):
    return lambda member, m: result if type(m) is kind else verified(member, m)


def skip(*_):
    return None


def withholding(kind, missed=Tendermint._missed):
    return lambda *args: [(name, m) for name, m in missed(*args) if type(m) is not kind]


def resume_silently(core, resume=Tendermint._resume):
    resume(core)
    core._out.clear()


def keep_chunks(sync, offer, begin=StateSync._begin):
    old = sync._chunks
    begin(sync, offer)
    sync._chunks |= old


def first_offer(sync, *args, take=StateSync.take_offer):
    return [] if sync.fetches else take(sync, *args)


def boast(core, status=Tendermint._status, **marks):
    return replace(status(core, **marks), proposed=True)


@pytest.mark.parametrize(
    ("steps", "target", "broken", "why"),
    [
        (steady, "core.RULES", without(Rules._proposes), "did not propose"),
        (steady, "core.RULES", without(Rules._prevotes), "did not vote"),
        (steady, "core.RULES", without(Rules._precommits), "did not precommit"),
        (steady, "core.RULES", without(Rules._waits), f"{PROPOSE} timer"),
        (steady, "core.Tendermint._is_busy", skip, "rested"),
        (steady, "core.Tendermint._status", boast, "status claimed"),
        (steady, "rules.Rules._may_prevote", skip, "neither a timeout"),
        (steady, "rules.fits", skip, "rejected an honest"),
        (steady, "core.RECEIVERS", {**RECEIVERS, Proposal: lambda *_: False}, "did not keep"),
        (steady, "rules.Rules._next_batch", lambda _: (), "passed over"),
        (steady, "rules.Rules._has_work", lambda core: bool(core.at_tick), "nothing to decide"),
        (steady, "rules.Rules._has_work", lambda _: True, "reported work"),
        (steady, "pool.Pool._remove", skip, "kept a decided"),
        (steady, "core.Tendermint._go_on", lambda core, _: core._reset(), "neither responded"),
        (steady, "sessions._ALL", 0, "session was wrong"),
        (steady, "rules.Rules._certifies", skip, "name the snapshot"),
        (steady, "core.Tendermint._compact", skip, "log the snapshot"),
        (steady, "ledger.Ledger._prune", skip, "kept the decisions"),
        (steady, "ledger.Ledger._certified_at", lambda _: 9, "no new snapshot"),
        (steady, "member.signed_bytes", lambda *_: b"", "false signature"),
        (stalled, "core.Tendermint._missed", withholding(Statement), "that it needed"),
        (stalled, "core.Tendermint._missed", withholding(Certificate), "that it needed"),
        (stalled, "core.Tendermint._tick", Tendermint._set_tick, "no status"),
        (stalled, "core.Tendermint._resume", resume_silently, "counted 0 votes"),
        (later_round, "backlog.Backlog.keep", skip, "later rounds"),
        (later_round, "rules.Rules._shares_locks", skip, "without the quorum"),
        (equivocation, "vote_log.VoteLog._contradict", skip, "did not report"),
        (steady, "vote_log.VoteLog._contradict", lambda *_: True, "do not conflict"),
        (near_misses, "member.Member._signed_by_member", lambda *_: True, "forged"),
        (near_misses, "member.Member._signed_by_client", lambda *_: True, "forged"),
        (near_misses, "state_sync.StateSync._is_certified", lambda *_: True, "uncertified"),
        (forwarded, "core.is_admissible", skip, "dropped the undecided"),
        (partial(overload, 1), "pace.Pace.batches", skip, "did not reject"),
        (partial(overload, 10_000), "pace.Pace.batches", lambda *_: 1, "without overload"),
        (large_decision, "core.Tendermint._mark_large_messages", skip, "without a mark"),
        (large_decision, "core.Tendermint._send_deferred", skip, "that it needed"),
        (large_decision, "transfers.Transfers.must_wait", skip, "on its way"),
        (large_decision, "rules.Rules._transfer_ms", lambda *_: 0, "expected at least"),
        (interrupted_download, "core.Tendermint._offer", skip, "that it needed"),
        (interrupted_download, "state_sync.StateSync.take_offer", lambda *_: [], "ignored the offer"),
        (interrupted_download, "state_sync.StateSync.take_offer", first_offer, "failed to serve"),
        (interrupted_download, "state_sync.StateSync.tick", lambda *_: [], "did not repeat"),
        (interrupted_download, "state_sync.StateSync._begin", keep_chunks, "no part"),
        (interrupted_download, "core.Tendermint._restore", skip, "did not install"),
        (steady, "ledger.Ledger._load", skip, "restart would change"),
        (steady, "sessions.Sessions.data", lambda _: {}, "node's sessions"),
        (steady, "core.Tendermint._compact", compact_without_votes, "rehearsal.*compaction dropped"),
        (later_round, "core.Tendermint._resume", skip, "rehearsal.*locked round"),
        (steady, "rules.Rules._reset", keep_values, "earlier height"),
        (steady, "core.Tendermint._count_upgraded", lambda _: 4, "were upgraded"),
        (forwarded, "member.Member._verified", verifying(Status, None), "refused an honest"),
        (near_misses, "member.Member._verified", verifying(Offer, ()), "kept a forged"),
        (small_limits, "core.Pool", lambda sessions, *_: Pool(sessions), "pool_max"),
        (small_limits, "pool.Pool.for_idle_peer", skip, "that it needed"),
        (unanswered_download, "state_sync.StateSync._step", lambda _: 0, "backing off"),
        (interrupted_download, "ledger.Ledger.chunk", lambda *_: "", "false chunk"),
        (interrupted_download, "ledger.Ledger._bytes_after", lambda *_: 0, "of a loan"),
        (failed_reads, "sessions.data_of", lambda reply: reply, "text of an error"),
        (loan, "ledger.Ledger.lend", skip, "discarded the snapshot"),
    ],
)
def test_a_neglected_duty_is_reported(monkeypatch, steps, target, broken, why):
    steps()
    monkeypatch.setattr(f"nodes.bft.{target}", broken)
    with pytest.raises(AssertionError, match=why):
        steps()
