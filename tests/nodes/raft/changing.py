"""Tests at random a cluster whose members change, with partitions that lose messages."""

from __future__ import annotations

from nodes.kernel import Request, Start
from nodes.raft.core import LEADER
from nodes.systems import build_raft
from tests.nodes.raft import chaos

SHARES = {
    **chaos.SHARES, "deliver": 200, "store": 60, "heartbeat": 8, "any_heartbeat": 1, "election": 2, "power_loss": 1,
    "change": 3, "part": 1, "join": 2,
}  # fmt: skip
WHAT = [kind for kind, share in SHARES.items() for _ in range(share)]


class Changing(chaos.Chaos):
    """A cluster of ``n`` founders and some spare nodes. Any node may be asked for any change of members."""

    def __init__(self, n, spares, bug=None, **config):
        self.founders = tuple(f"n{i}" for i in range(n))
        self.apart: frozenset = frozenset()
        self.changes: dict = {}
        super().__init__(n + spares, bug, **config)
        self.heal()

    def act(self, number):
        kind, rest = WHAT[number % len(WHAT)], number // len(WHAT)
        getattr(self, "do_" + kind)(rest, self.names[rest % len(self.names)])
        self.check()

    def start(self, name):
        if name not in self.cores:
            self.stored[name] = 0
            self.cores[name] = build_raft(name, self.founders, self.bug, self.config)
            self.feed(name, Start(tuple(self.disk[name].read())))

    def do_change(self, rest, node):
        one, other = (self.names[rest // 8 % len(self.names)], self.names[rest // 64 % len(self.names)])
        kind = ("add_member", "remove_member", "replace_member")[rest % 3]
        leaders = [name for name, core in self.cores.items() if core.role is LEADER]
        asked = leaders[rest % len(leaders)] if leaders else node
        if asked in self.cores:
            self.asked += 1
            self.changes[f"c{self.asked}"] = kind
            self.feed(asked, Request(f"c{self.asked}", 1, {"type": kind, "member": one, "by": other}))

    def do_part(self, rest, _node):
        self.apart = frozenset(name for i, name in enumerate(self.names) if rest >> i & 1)

    def do_join(self, _rest, _node):
        self.apart = frozenset()

    def perform(self, name, effect):
        before = len(self.flight)
        super().perform(name, effect)
        if len(self.flight) > before and (name in self.apart) != (effect.to in self.apart):
            self.flight.pop()

    def heal(self):
        self.apart = frozenset()
        return super().heal()

    def done(self):
        """Return the kinds of changes that succeeded."""
        return {self.changes[c] for c, body in self.replies if body["type"].endswith("_member_ok")}
