"""A blockchain's members in memory. Messages arrive at once and in order, and writes are durable at once."""

from __future__ import annotations

from collections import deque

from nodes.bft.config import BftConfig
from nodes.bft.member import Member
from nodes.bft.messages import NO_ROUND, PRECOMMIT, Certificate, Statement, value_of
from nodes.bft.system import sign
from nodes.kernel import Now, Persist, Receive, Reply, Request, Send, SetTimer, Start, Stored, Timer, Trace

NOW = Now(0, 0)


def nothing(src, dst, message):  # noqa: ARG001
    return False


def write(value, key="x"):
    return {"type": "write", "key": key, "value": value}


class Chain:
    """A cluster. Members in ``away`` neither send nor receive. ``lost(src, dst, message)`` chooses lost messages."""

    def __init__(self, n=4, lost=nothing, member=Member, settings=BftConfig, **config):
        self.names = tuple(f"n{i}" for i in range(n))
        self.config = settings(**config)
        self.member = member
        self.lost = lost
        self.away = set()
        self.disks = {name: [] for name in self.names}
        self.traces = {name: [] for name in self.names}
        self.replies = {}
        self.answered = []
        self.said = []
        """(src, dst, message) of every message sent"""
        self.timers = {}
        self.wire = deque()
        self.members = {}
        for name in self.names:
            self.start(name)
        self.settle()

    def now(self, name):  # noqa: ARG002
        return NOW

    def start(self, name):
        """Start or restart a member with what is on its disk."""
        self.members[name] = self.member(name, self.names, self.config)
        self.timers = {key: delay for key, delay in self.timers.items() if key[0] != name}
        self.give(name, Start(tuple(self.disks[name])))

    def give(self, name, event):
        effects = deque(self.members[name].handle(event, self.now(name)))
        while effects:
            match effects.popleft():
                case Persist(token, records, _, compacts):
                    self.disks[name] = [*([] if compacts else self.disks[name]), *records]
                    effects += self.members[name].handle(Stored(token), self.now(name))
                case Send(to, message):
                    self.said.append((name, to, message))
                    self.wire.append((name, to, message))
                case Reply(client, msg_id, body):
                    self.answered.append((client, msg_id, name))
                    self.replies.setdefault((client, msg_id), {})[name] = body
                case SetTimer(timer, delay):
                    self.timers[name, timer] = delay
                case Trace(kind, data):
                    self.traces[name].append((kind, data))

    def settle(self):
        """Deliver messages until none is in flight."""
        while self.wire:
            src, dst, message = self.wire.popleft()
            if not {src, dst} & self.away and not self.lost(src, dst, message):
                self.give(dst, Receive(src, message))

    def pass_time(self, timer, *names):
        """Let the timer fire on these members, or on all, where it is set."""
        for name in names or self.names:
            if name not in self.away and self.timers.pop((name, timer), None) is not None:
                self.give(name, Timer(timer))
        self.settle()

    def ask(self, client, msg_id, body, *names):
        """Send a request to these members, or to all. Returns the answers by member."""
        signed = sign({"chain": self.config.chain}, client, msg_id, body)
        for name in names or self.names:
            if name not in self.away:
                self.give(name, Request(client, msg_id, signed))
        self.settle()
        return self.replies.get((client, msg_id), {})

    def decision(self, batch, state="", time=None):
        """Return a decision of the first member's height, signed by all others, whatever their rules say."""
        height, value = self.members[self.names[0]].core.height, value_of(batch, state, time)
        signatures = {
            name: self.members[name]._sign_statement(Statement(name, PRECOMMIT, height, 0, value)).signature
            for name in self.names[1:]
        }
        return Certificate(PRECOMMIT, height, 0, value, NO_ROUND, signatures, batch, state, time)

    def told(self, name, kind):
        return [data for k, data in self.traces[name] if k == kind]

    def heights(self):
        return {name: member.core.height for name, member in self.members.items()}
