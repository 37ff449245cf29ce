"""A response that is repeated in every tick keeps no other from a peer, however small ``window_bytes`` is."""

from __future__ import annotations

import pytest

from nodes.bft.messages import PRECOMMIT, Chunk, Offer
from nodes.bft.transfers import LARGE_BYTES
from tests.nodes.bft.chain import Chain, nothing, write
from tests.nodes.bft.checked import checked_chain, grow, lagging


def wait(chain: Chain, ticks: int) -> None:
    for _ in range(ticks):
        for timer in ("status", "propose", "prevote", "precommit"):
            chain.pass_time(timer)


@pytest.mark.parametrize("window_bytes", [1, 1000])
def test_repeated_offers_do_not_stall_a_download_that_the_quorum_needs(window_bytes: int) -> None:
    chain = lagging(8, snapshot_heights=2, chunk_chars=1, window_bytes=window_bytes)
    assert len(chain.members["n2"].core.ledger.offer().chunks) * 64 > 4 * window_bytes
    chain.away = {"n1"}
    chain.lost = lambda _src, _dst, m: type(m) is Chunk
    wait(chain, 3)
    chain.lost = nothing
    chain.said.clear()
    chain.ask("d", 1, write(1))
    wait(chain, 10)
    assert any(type(m) is Offer for _, _, m in chain.said)
    assert chain.told("n0", "restored")
    assert chain.replies["d", 1].keys() == {"n0", "n2", "n3"}


@pytest.mark.parametrize("window_bytes", [1, 60])
@pytest.mark.parametrize("size", [1, LARGE_BYTES])
def test_a_repeated_prevote_does_not_displace_a_lost_precommit(window_bytes: int, size: int) -> None:
    chain = checked_chain(
        lost=lambda _src, _dst, m: getattr(m, "kind", "") == PRECOMMIT, window_bytes=window_bytes
    )
    assert not chain.ask("c", 1, write("x" * size))
    chain.lost = nothing
    wait(chain, 5)
    assert chain.replies["c", 1].keys() == set(chain.names)


def test_a_lagging_node_outpaces_the_chain() -> None:
    chain = lagging(30, window_bytes=1)
    chain.lost = nothing
    for _ in range(3):
        grow(chain, 5)
        wait(chain, 1)
    assert len(set(chain.heights().values())) == 1
