"""Which of the snapshots on offer a lagging node downloads."""

from __future__ import annotations

import pytest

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
