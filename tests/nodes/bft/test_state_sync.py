"""Which of the snapshots on offer a lagging node downloads."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from nodes.bft.messages import PRECOMMIT, Certificate, Chunk, Offer, chunk_digest, digest_of
from nodes.bft.state_sync import StateSync
from nodes.kernel import Send

PEERS = ("n0", "n1", "n2")
SERVED = 10


def offer(height):
    chunks = (chunk_digest(f"state {height}"),)
    signatures = dict.fromkeys(PEERS, "")
    proof = Certificate(PRECOMMIT, height + 1, 0, "", -1, signatures, (), digest_of(height, chunks))
    return Offer(height, chunks, proof)


@pytest.mark.parametrize("lures", [[12] * 20, [8, 12] * 10, range(12, 32)])
def test_snapshots_that_only_a_byzantine_peer_offers_do_not_hold_up_a_download(lures):
    """n0 always offers first and serves nothing. The others have the snapshot at height ``SERVED``."""
    sync = StateSync(PEERS, 1)
    for lure in lures:
        effects = sync.take_offer("n0", offer(lure), 1, 3)
        for peer in PEERS[1:]:
            effects += sync.take_offer(peer, offer(SERVED), 1, 3)
        for sent in [*effects, *sync.tick(1)]:
            if isinstance(sent, Send) and sent.to != "n0" and sent.message.height == SERVED:
                sync.take_chunk(sent.to, Chunk(SERVED, 0, f"state {SERVED}"))
        if fetched := sync.fetched():
            assert fetched.height == SERVED
            return
    pytest.fail("the download never ended")


def asked_for(effects):
    return {sent.message.height for sent in effects}


def time_out(sync):
    for _ in range(10):
        sync.tick(1)


@pytest.mark.parametrize(("offering", "switches_to"), [(("n1", "n2"), set()), (("n1",), {8})])
def test_timeouts_do_not_end_the_download_of_a_snapshot_that_an_honest_peer_offers(offering, switches_to):
    sync = StateSync(PEERS, 1)
    for peer in offering:
        sync.take_offer(peer, offer(SERVED), 1, 3)
    time_out(sync)
    assert asked_for(sync.take_offer("n0", offer(8), 1, 3)) == switches_to


def test_a_snapshot_is_not_chosen_if_an_honest_peer_offers_a_newer_one():
    sync = StateSync(PEERS, 1)
    sync.take_offer("n1", offer(20), 1, 3)
    sync.take_offer("n2", offer(SERVED), 1, 3)
    time_out(sync)
    assert asked_for(sync.take_offer("n0", offer(4), 1, 3)) == {SERVED}
    time_out(sync)
    assert asked_for(sync.take_offer("n0", offer(6), 1, 3)) == {20}


def test_a_change_to_another_snapshot_keeps_the_chunks_that_both_have():
    def offer_of(height, texts):
        chunks = tuple(map(chunk_digest, texts))
        return Offer(height, chunks, replace(offer(height).proof, state=digest_of(height, chunks)))

    sync = StateSync(PEERS, 1)
    sync.take_offer("n0", offer_of(SERVED, "abc"), 1, 3)
    sync.take_chunk("n0", Chunk(SERVED, 0, "a"))
    time_out(sync)
    requests = sync.take_offer("n1", offer_of(20, "xay"), 1, 3)
    assert sorted(sent.message.number for sent in requests) == [0, 2]
    for sent in requests:
        sync.take_chunk(sent.to, Chunk(20, sent.message.number, "xay"[sent.message.number]))
    assert sync.fetched().chunks == tuple("xay")
