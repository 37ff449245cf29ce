"""Drives Raft cores by hand for the tests of the paper: one alone, or a few that exchange messages."""

from __future__ import annotations

from nodes import kernel
from nodes.host import Draws
from nodes.kernel import (
    CancelTimer,
    Now,
    Persist,
    Receive,
    Reply,
    Request,
    Send,
    SetTimer,
    Start,
    Stored,
    Timer,
)
from nodes.raft.core import Raft
from nodes.raft.invariants import RaftState
from nodes.raft.messages import Entries, Entry, HardState, Vote
from nodes.raft.system import build_raft
from tests.nodes.raft.interaction.driver import Conversation

NOW = Now(0, 0)


def names(n):
    return tuple(f"n{i}" for i in range(n))


def entry(index, term):
    """Return the entry with this index and term, the same on every node, as Log Matching requires."""
    return Entry(term, f"p{term}", index, {"type": "write", "key": "k", "value": 100 * index + term})


def log(*terms):
    return tuple(entry(i, t) for i, t in enumerate(terms, 1))


def records(term, vote=None, terms=()):
    """Return the records on a disk."""
    return (HardState(term, vote), Entries(1, log(*terms))) if terms else (HardState(term, vote),)


class One:
    """Member ``n0``, driven by hand. What it writes is stored at once, unless ``slow`` holds it back."""

    def __init__(self, n=3, term=0, vote=None, terms=(), bug=None, slow=False, config=None):
        self.core: Raft = build_raft("n0", names(n), bug, config or {})
        self.slow = slow
        self.feed(Start(records(term, vote, terms)))

    def feed(self, event):
        """Handle the event and, if the disk is not slow, the storage it asks for. Returns all effects."""
        effects = self.core.handle(event, NOW)
        if not self.slow:
            for effect in effects:  # storing may lead to more effects
                if isinstance(effect, Persist):
                    effects += self.core.handle(Stored(effect.token), NOW)
        return effects

    def stored(self):
        return self.core.handle(Stored(self.core.token), NOW)

    def receive(self, src, message):
        return self.feed(Receive(src, message))

    def request(self, body, client="c1", msg_id=1):
        return self.feed(Request(client, msg_id, body))

    def timer(self, name="election"):
        return self.feed(Timer(name))

    def elect(self):
        """Make it leader of the next term, with the votes of all."""
        effects = self.timer()
        if self.slow:
            self.stored()
        for peer in self.core.peers:
            if self.core.role != "leader":
                effects = self.receive(peer, Vote(self.core.term, granted=True))
        assert self.core.role == "leader"
        return effects

    @property
    def terms(self):
        return terms_of(self.core)


def terms_of(core):
    return tuple(core.log.term_at(i) for i in range(1, core.log.last_index + 1))


def entries_of(core):
    return [core.log[i] for i in range(1, core.log.last_index + 1)]


def values_of(core):
    """Return the entries of the log as text."""
    return tuple(map(repr, entries_of(core)))


def sent(effects, kind=object):
    return [e for e in effects if isinstance(e, Send) and isinstance(e.message, kind)]


def messages(effects, kind=object):
    return [e.message for e in sent(effects, kind)]


def replies(effects):
    return [e.body for e in effects if isinstance(e, Reply)]


def persisted(effects):
    return [r for e in effects if isinstance(e, Persist) for r in e.records]


def timers(effects):
    return [e.name for e in effects if isinstance(e, SetTimer)]


def cancelled(effects):
    return [e.name for e in effects if isinstance(e, CancelTimer)]


def traced(effects, kind):
    return [e.data for e in effects if isinstance(e, kernel.Trace) and e.kind == kind]


class Cluster(Conversation):
    """Cores and the messages between them, driven by the commands of tests/nodes/raft/interaction."""

    def __init__(self, n=3, bug=None, prepared=(), build=build_raft, **settings):
        super().__init__(bug, build)
        for line in prepared:
            self.do(f"prepared {line}")
        self.do(f"nodes {n} " + " ".join(f"{k}={v}" for k, v in settings.items()))

    def script(self, *lines):
        """Run commands, and return all lines that they lead to."""
        return [out for line in lines for out in self.do(line)]

    def core(self, name):
        return self.members[name].core

    def elect(self, name, *group):
        self.script(f"timer {name} election", "settle " + " ".join(group))
        assert self.core(name).role == "leader"

    def tick(self, name, *group):
        self.script(f"timer {name} heartbeat", "settle " + " ".join(group))

    def leaders(self):
        return [n for n, m in self.members.items() if m.core and m.core.role == "leader"]


class Timed(Cluster):
    """A cluster whose timers fire by themselves while ``run`` lets time pass. It records replies and writes."""

    def __init__(self, *arguments, **settings):
        self.due, self.replies, self.writes = {}, [], []
        self.draws = Draws(1)
        super().__init__(*arguments, **settings)

    def perform(self, member, effects):
        for effect in effects:
            if isinstance(effect, SetTimer):
                delay = self.draws.between(effect.delay_ns_min, effect.delay_ns_max)
                self.due[member.name, effect.name] = self.now.monotonic_ns + delay
            elif isinstance(effect, CancelTimer):
                self.due.pop((member.name, effect.name), None)
            elif isinstance(effect, Persist):
                self.writes.append((member.name, effect))
        super().perform(member, effects)

    def release(self, member, effect):
        if isinstance(effect, Reply):
            self.replies.append(effect)
        super().release(member, effect)

    def advance(self, ms):
        """Move the clocks on, and fire the timers that are due."""
        self.do_pass(ms)
        for name, timer in sorted(self.due, key=self.due.get):
            if self.core(name) and self.due.get((name, timer), 1 << 62) <= self.now.monotonic_ns:
                del self.due[name, timer]
                self.feed(self.members[name], Timer(timer))

    def run(self, ms, *group):
        """Let time pass with instant disks and links. Nodes outside a given ``group`` are cut off."""
        for _ in range(ms // 10):
            self.advance(10)
            self.do("settle " + " ".join(group))

    def hop(self, ms=1):
        """Let ``ms`` pass, in which every write is stored and every message in flight arrives."""
        self.script("deliver *>*", *(f"stored {name}" for name in self.members if self.core(name)))
        self.advance(ms)

    def boot(self, leader="n0"):
        """Elect a leader, and wait until all nodes use the current protocol version."""
        self.elect(leader)
        self.run(200)
        return self

    def answers(self, client):
        """Return the type of each reply to a client, or its code if it is an error."""
        return [r.body.get("code", r.body["type"]) for r in self.replies if r.client == client]


class Checked(Timed):
    """A cluster whose steps the invariants check."""

    def __init__(self, *arguments, **settings):
        self.check = RaftState()
        super().__init__(*arguments, **settings)

    def feed(self, member, event):
        effects = member.core.handle(event, self.now)
        self.check(member.name, member.core, event, effects, self.now)
        self.perform(member, effects)
