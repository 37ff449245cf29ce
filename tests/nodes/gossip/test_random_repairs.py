"""Replicas never go back, however early they collect, and however repairs are lost, reordered or interrupted."""

from __future__ import annotations

import pytest

from harness.planning.random_streams import Streams
from nodes.gossip.messages import Born
from tests.nodes.gossip.one import Few, One, names, sent
from tests.sample_size import sized

NODES = names(4)


def live(one):
    cells = one.core.replica.data._cells
    return frozenset(dot for cell in cells.values() for slot in cell.values() for dot in slot)


class Cluster(Few):
    def __init__(self, seed):
        super().__init__(0)
        self.random = random = Streams(seed).stream("steps")
        self.config = {
            "message_bytes_max": 1,
            "joined_updates_max": random.choice((1, 3, 50)),
            "early_updates_max": random.choice((2, 1000)),
        }
        self.flight = []
        for node in NODES:
            self.start(node, [Born(node)])

    def start(self, node, records):
        self.members[node] = One(node, len(NODES), records=records, **self.config)

    def step(self):
        random = self.random
        node, peer = random.shuffle(NODES)[:2]
        one, kind = self.members[node], random.below(20)
        replica = one.core.replica
        if kind < 3:
            one.ask(type="write", key=random.below(2), value=kind)
        elif kind < 5:
            one.ask(type=random.choice(("add", "remove")), key="s", element=random.below(2))
        elif kind < 9:
            replica.compare(peer, answer=True, ask_replaced=kind < 7)
            self.flight += [(node, send) for send in sent(one.core.out.take())]
        elif kind < 11:
            for _ in range(2):
                replica.collect(())  # as if all others were dead
        elif kind < 12:
            self.start(node, random.choice((list(replica.records()), one.disk)))
        else:
            for _ in range(min(random.below(8), len(self.flight))):
                src, send = self.flight.pop(random.choice((0, 0, random.below(len(self.flight)))))
                if random.below(5):
                    effects = self.members[send.to].receive(src, send.message)
                    self.flight += [(send.to, more) for more in sent(effects)]


@pytest.mark.splitbrain(seeds=sized(5, 1000))
def test_no_register_empties_no_value_returns_and_all_converge(seed):
    cluster = Cluster(seed)
    had = {node: (set(), frozenset(), frozenset()) for node in NODES}
    for _ in range(160):
        cluster.step()
        for node, one in cluster.members.items():
            keys, before, dropped = had[node]
            now, registers = live(one), set(one.core.replica.data.keys("lww-register"))
            assert keys <= registers
            assert not now & dropped
            had[node] = registers, now, dropped | (before - now)
    for _ in range(10):
        cluster.timer("probe", 1000)
    assert len(set(map(live, cluster.members.values()))) == 1
