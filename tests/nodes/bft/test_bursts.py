"""A proposer rejects the requests of a burst only because of the cluster's present speed."""

from __future__ import annotations

from collections import Counter

from nodes.bft.messages import Status
from nodes.bft.pace import IDLE_TICKS
from nodes.bft.rules import MS
from nodes.bft.sessions import REFUSED
from nodes.kernel import Now, Receive
from tests.nodes.bft.chain import write
from tests.nodes.bft.checked import checked_chain

FAST_MS, SLOW_MS = 1, 100


class Cluster:
    """A chain with a clock, whose nodes are checked by the step invariants."""

    def __init__(self, **config: int) -> None:
        self.chain = checked_chain(**config)
        self.now_ms = 0
        self.chain.now = lambda _: Now(self.now_ms * MS, self.now_ms * MS)
        self.chain.settle = lambda: None

    def deliver(self, link_ms: int) -> None:
        wire = self.chain.wire
        while wire:
            self.now_ms += link_ms
            for src, dst, message in [wire.popleft() for _ in range(len(wire))]:
                self.chain.give(dst, Receive(src, message))

    def burst(self, count: int, link_ms: int) -> Counter[str]:
        """Send requests at once over links with this delay, and count the outcomes."""
        clients = [f"c{len(self.chain.replies) + number}" for number in range(count)]
        for client in clients:
            self.chain.ask(client, 1, write(1))
        self.deliver(link_ms)
        replies = [self.chain.replies[client, 1]["n0"] for client in clients]
        return Counter("rejected" if reply == REFUSED else reply["type"] for reply in replies)

    def rest(self) -> None:
        for delay_ms in (100, 1000):
            self.now_ms += delay_ms
            self.chain.pass_time("status")
            self.deliver(FAST_MS)


def test_a_stall_that_was_the_only_sample_rejects_no_later_burst() -> None:
    cluster = Cluster(batch_max=2)
    assert cluster.burst(6, SLOW_MS) == {"write_ok": 6}
    assert cluster.burst(20, FAST_MS) == {"write_ok": 20}


def test_idle_time_between_full_batches_is_no_sample() -> None:
    cluster = Cluster(batch_max=1)
    for _ in range(5):
        cluster.burst(1, FAST_MS)
        cluster.now_ms += 400
    assert cluster.burst(10, FAST_MS) == {"write_ok": 10}


def test_a_long_slowdown_rejects_no_burst_after_a_rest() -> None:
    cluster = Cluster(batch_max=2, wait_ms=3000)
    assert cluster.burst(20, SLOW_MS) == {"write_ok": 20}
    cluster.rest()
    assert cluster.burst(40, FAST_MS) == {"write_ok": 40}


def test_a_peer_that_prevents_resting_does_not_preserve_an_old_pace() -> None:
    cluster = Cluster(batch_max=2, wait_ms=3000)
    chain = cluster.chain
    assert cluster.burst(20, SLOW_MS) == {"write_ok": 20}
    for _ in range(IDLE_TICKS + 1):
        for name in ("n0", "n1", "n2"):
            chain.give(name, Receive("n3", Status(chain.members[name].core.height - 1, 0, -1)))
        cluster.now_ms += 100
        chain.pass_time("status")
        cluster.deliver(FAST_MS)
        assert not chain.members["n0"].core.resting
    assert cluster.burst(40, FAST_MS) == {"write_ok": 40}


def test_a_cluster_that_is_still_slow_after_a_rest_rejects_again() -> None:
    cluster = Cluster(batch_max=2)
    for _ in range(2):
        assert cluster.burst(20, SLOW_MS)["rejected"] >= 10
        cluster.rest()


def test_batches_that_end_at_batch_bytes_reject_nothing() -> None:
    """Nodes of every release accept a rejection only in a batch that executes ``batch_max`` requests."""
    assert Cluster(batch_bytes=300).burst(20, SLOW_MS) == {"write_ok": 20}
