"""Drives members of the gossip protocol by hand: one event by event, or a few that exchange messages."""

from __future__ import annotations

import msgspec

from harness.planning.random_streams import Streams
from nodes import kernel
from nodes.gossip.config import GossipConfig
from nodes.gossip.core import Gossip
from nodes.gossip.invariants import Steps
from nodes.gossip.messages import Claim, News, State
from nodes.kernel import Now, Persist, Receive, Reply, Request, Send, SetTimer, Start, Stored, Timer

MS = 1_000_000


def names(n):
    return tuple(f"n{i}" for i in range(n))


def checked():
    """Return a core class whose instances form one checked cluster."""
    steps = Steps()

    class Checked(Gossip):
        def handle(self, event, now):
            effects = super().handle(event, now)
            steps(self.id, self, event, effects, now)
            return effects

    return Checked


class One:
    """A member that starts on ``records``. What it writes is stored at once, unless ``slow`` holds it back."""

    def __init__(self, node="n0", n=3, records=(), slow=False, core=Gossip, seed=1, **config):
        self.core = core(node, names(n), msgspec.convert(config, GossipConfig))
        self.slow = slow
        self.ms = 0
        self.ahead_ms = 0  # how far its wall clock is ahead
        self.disk = list(records)
        self.asked = 0
        choices = Streams(seed).stream("choices", node)
        self.started = self.feed(Start(tuple(records), choices))

    def feed(self, event):
        """Handle the event and, if the disk is not slow, the storage it asks for. Returns all effects."""
        effects = self.core.handle(event, Now(self.ms * MS, (self.ms + self.ahead_ms) * MS))
        for effect in effects:
            if isinstance(effect, Persist):
                self.disk = [*(() if effect.compacts else self.disk), *effect.records]
        for token in [e.token for e in effects if isinstance(e, Persist)] if not self.slow else ():
            effects = [*effects, *self.feed(Stored(token))]
        return effects

    def stored(self):
        return self.feed(Stored(self.core.out.token))

    def receive(self, src, message):
        return self.feed(Receive(src, message))

    def timer(self, name, ms=0):
        """Let the timer fire, ``ms`` later."""
        self.ms += ms
        return self.feed(Timer(name))

    def ask(self, **body):
        """Return the body of the reply to a request, or None without a reply."""
        self.asked += 1
        return next(iter(replies(self.feed(Request("c1", self.asked, body)))), None)

    def state(self, member):
        return self.ask(type="members")["members"][member]["state"]


def sent(effects, kind=object):
    return [e for e in effects if isinstance(e, Send) and isinstance(e.message, kind)]


def messages(effects, kind=object):
    return [e.message for e in sent(effects, kind)]


def replies(effects):
    return [e.body for e in effects if isinstance(e, Reply)]


def persisted(effects):
    return [r for e in effects if isinstance(e, Persist) for r in e.records]


def timers(effects):
    return {e.name: e for e in effects if isinstance(e, SetTimer)}


def traced(effects, kind):
    return [e.data for e in effects if isinstance(e, kernel.Trace) and e.kind == kind]


class Few:
    """A cluster whose messages arrive at once and in order, unless ``cut`` has the pair (sender, receiver)."""

    def __init__(self, n=3, **config):
        self.members = {}
        self.cut = set()
        for node in names(n):
            self.members[node] = One(node, n, **config)
            self.deliver(node, self.members[node].started)

    def deliver(self, src, effects):
        flight = [(src, e) for e in sent(effects)]
        while flight:
            src, effect = flight.pop(0)
            if effect.to in self.members and (src, effect.to) not in self.cut:
                found = self.members[effect.to].receive(src, effect.message)
                flight += [(effect.to, e) for e in sent(found)]

    def ask(self, node, **body):
        member = self.members[node]
        member.asked += 1
        effects = member.feed(Request("c1", member.asked, body))
        self.deliver(node, effects)
        return replies(effects)[0]

    def timer(self, name, ms=0):
        """Let the timer fire on each member in turn."""
        for node, member in self.members.items():
            self.deliver(node, member.timer(name, ms))

    def part(self, *group):
        """Cut the group from the rest, in both directions."""
        rest = [node for node in self.members if node not in group]
        self.cut = {pair for a in group for b in rest for pair in ((a, b), (b, a))}


def news(member: str, state: State, incarnation: int, by: str) -> News:
    """Return the news of a claim. A death comes with a second accuser, so that it is believed at once."""
    second = (Claim(member, "suspect", incarnation, "another"),) if state == "dead" else ()
    return News((*second, Claim(member, state, incarnation, by)))


def removed_while_cut_off(**config):
    """Return two members, of which n1 has replaced the element x by y, dropped the tombstone, and left."""
    few = Few(2, **config)
    few.timer("push_pull")
    few.ask("n0", type="add", element="x")
    few.timer("gossip")
    few.part("n1")
    leaves = few.members["n1"]
    for _ in range(60):
        leaves.timer("probe", 1000)
        leaves.timer("suspicion")
    assert leaves.state("n0") == "dead"
    leaves.ask(type="remove", element="x")
    leaves.ask(type="add", element="y")
    for _ in range(30):
        leaves.timer("probe", 1000)
    leaves.ask(type="leave")
    return few
