"""A rehearsal finds what would go wrong after a restart, and the rules accept any order of events."""

from __future__ import annotations

import pytest

from harness.planning.random_streams import Streams
from nodes.gossip import overlay
from nodes.gossip.config import GossipConfig, small
from nodes.gossip.core import Gossip
from nodes.gossip.invariants import Steps, steps
from nodes.gossip.invariants.view import check_overlay
from nodes.gossip.membership import Membership
from nodes.gossip.replica import Replica
from nodes.kernel import CancelTimer, Now, Persist, Receive, Request, Send, SetTimer, Start, Stored, Timer
from tests.nodes.gossip.one import names
from tests.sample_size import sized


class Cluster:
    """Checked nodes with random requests, partitions and delays. With ``crashes``, they also fail and leave."""

    def __init__(self, seed, *, crashes):
        self.random = random = Streams(seed).stream("steps")
        self.names = names(random.choice((2, 3, 3, 4, 5)))
        founders = random.choice(((), (), self.names[:-1]))
        self.config = GossipConfig(**small(random, {"probe_interval_ms": 1000}), members=founders)
        self.steps, self.crashes = Steps(), crashes
        self.ns, self.cut = 0, ""
        self.flight, self.log = [], []
        self.cores, self.disks, self.unsynced, self.timers = {}, {}, {}, {}
        for node in self.names:
            self.start(node, [])

    def start(self, node, records):
        self.cores[node] = Gossip(node, self.names, self.config)
        self.disks[node], self.unsynced[node] = records, []
        self.timers = {timer: ns for timer, ns in self.timers.items() if timer[0] != node}
        self.feed(node, Start(tuple(records), self.random, {node: f"{node}:{self.ns}"}))

    def feed(self, node, event):
        now = Now(self.ns, self.ns + 10**18)
        effects = self.cores[node].handle(event, now)
        self.log.append((node, event, effects))
        self.steps(node, self.cores[node], event, effects, now)
        for effect in effects:
            match effect:
                case Send(after=None):
                    self.flight.append((node, effect))
                case Send() | Persist():
                    self.unsynced[node].append(effect)
                case SetTimer():
                    self.timers[node, effect.name] = self.ns + effect.delay_ns_max
                case CancelTimer():
                    self.timers.pop((node, effect.name), None)
        if self.unsynced[node] and self.random.below(3):
            self.sync(node)

    def sync(self, node):
        effects, self.unsynced[node] = self.unsynced[node], []
        for effect in effects:
            if isinstance(effect, Send):
                self.flight.append((node, effect))
            else:
                self.disks[node] = [*(() if effect.compacts else self.disks[node]), *effect.records]
        self.feed(node, Stored(self.cores[node].out.token))

    def disturb(self, node):
        kind = self.random.below(12 if self.crashes else 4)
        if kind < 4:
            self.cut = "" if self.cut else node
        elif kind < 10:
            self.start(node, self.disks[node] if kind < 8 else [])
        else:
            self.ask(
                node, type="leave" if kind < 11 else "force_leave", member=self.random.choice(self.names)
            )

    def ask(self, node, **body):
        self.feed(node, Request("c1", 1, body))

    def run(self, moves=250):
        random = self.random
        for _ in range(moves):
            node, kind = random.choice(self.names), random.below(40)
            if kind < 2:
                self.disturb(node)
            elif kind < 8:
                request = random.choice(("write", "write", "add", "remove"))
                self.ask(node, type=request, key=random.below(2), value=kind, element=0)
            elif self.timers:
                timer = min(self.timers, key=self.timers.get)
                self.ns = self.timers.pop(timer)
                self.feed(timer[0], Timer(timer[1]))
            while self.flight and random.below(8):
                src, send = self.flight.pop(random.choice((0, random.below(len(self.flight)))))
                if self.cut not in (src, send.to) and random.below(5):
                    self.feed(send.to, Receive(src, send.message))
        return self.log


@pytest.mark.splitbrain(seeds=sized(1, 1000))
def test_correct_nodes_pass(seed):
    Cluster(seed, crashes=True).run()


def without_the_last(replica, records, recover=Replica.recover):
    recover(replica, records[:-1])


@pytest.mark.parametrize(
    ("owner", "name", "broken", "why"),
    [
        (Replica, "recover", without_the_last, "log.*events: restart"),
        (Membership, "remove", lambda *_, **__: 1 / 0, "ZeroDivisionError.*force_leave"),
    ],
)
def test_a_defect_is_found_that_the_run_itself_never_meets(monkeypatch, owner, name, broken, why):
    monkeypatch.setattr(owner, name, broken)
    with pytest.raises(AssertionError, match=f"in a rehearsal.*{why}"):
        Cluster(1, crashes=False).run(1000)


def test_rehearsals_leave_the_run_as_it_is(monkeypatch):
    def effects():
        return [effects for _, _, effects in Cluster(1, crashes=True).run()]

    rehearsed = effects()
    monkeypatch.setattr(steps, "UPDATES_MAX", -1)
    assert effects() == rehearsed


@pytest.mark.parametrize(
    ("shape", "why"), [(lambda i, n: {(i + 1) % n}, "one direction"), (lambda i, _: {i ^ 1}, "not connect")]
)
def test_an_overlay_must_connect_all_nodes(monkeypatch, shape, why):
    for name in overlay.SHAPES:
        for size in range(1, 33):
            check_overlay(name, size)
    monkeypatch.setitem(overlay.SHAPES, "ring", shape)
    with pytest.raises(AssertionError, match=why):
        check_overlay("ring", 4)
