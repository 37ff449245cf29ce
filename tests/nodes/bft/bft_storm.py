"""Runs Tendermint's cores in a storm, then in a calm in which every honest member must make progress.

In the storm any message may be lost, late or repeated, any member may die or lose power, and liars say whatever their
keys allow, to anybody. Nothing is really signed: honest cores get only messages that count as verified, and liars
cannot speak for others.
"""

from __future__ import annotations

import itertools
from collections import Counter, defaultdict, deque
from heapq import heappop, heappush

from nodes.bft import testimony
from nodes.bft.config import BftConfig
from nodes.bft.core import Tendermint
from nodes.bft.messages import (
    NO_ROUND,
    PRECOMMIT,
    PREVOTE,
    PROPOSAL,
    Certificate,
    Command,
    Proposal,
    Statement,
    value_of,
)
from nodes.kernel import Now, Persist, Receive, Request, Send, SetTimer, Start, Timer, Trace

NOW = Now(0, 0)
MS = 1_000_000
WIRE_MAX = 400
CALM_NS = 60_000 * MS
CONFIG = BftConfig(snapshot_heights=1)


class Storm:
    """A cluster driven by the random stream ``draw``. ``wrong`` tells the first violation."""

    def __init__(self, draw, n, liars, protocol=Tendermint):
        self.draw = draw
        self.names = tuple(f"n{i}" for i in range(n))
        self.liars = sorted(draw.shuffle(self.names)[:liars])
        self.honest = [name for name in self.names if name not in self.liars]
        self.protocol = protocol
        self.quorum = 2 * n // 3 + 1
        self.wrong = ""
        self.wire, self.timers, self.cores = [], {}, {}
        self.disks = {name: [] for name in self.honest}
        self.synced = Counter()
        self.requests = []
        self.batches = defaultdict(dict)
        """height -> value -> (batch, state) of every proposal"""
        self.alike = defaultdict(set)
        """statement without its author -> who made it"""
        self.own = defaultdict(list)
        """(honest member, height) -> all its statements there, across restarts"""
        self.decided, self.states = {}, {}
        for name in self.honest:
            self._start(name)

    def _start(self, name):
        self.cores[name] = self.protocol(name, self.names, CONFIG)
        self.timers = {key: delay for key, delay in self.timers.items() if key[0] != name}
        self._give(name, Start(tuple(self.disks[name])))

    def _give(self, name, event):
        """Handle an event and its effects. Writes are durable at once, and a member hears itself at once."""
        events = deque([event])
        while events:
            for effect in self.cores[name].handle(events.popleft(), NOW):
                match effect:
                    case Persist(_, records, sync, compacts):
                        if compacts:
                            self.disks[name] = []
                        self.disks[name] += records
                        if sync:
                            self.synced[name] = len(self.disks[name])
                    case Send(to, message):
                        self._overhear(message)
                        if to == name:
                            events.append(Receive(name, message))
                        elif to in self.cores:
                            self.wire.append((name, to, message))
                    case SetTimer(timer, delay):
                        self.timers[name, timer] = delay
                    case Trace("decide", data):
                        first = self.decided.setdefault(data["height"], data["id"])
                        if first != data["id"]:
                            self.wrong = self.wrong or f"fork at height {data['height']}"
                    case Trace("apply", data):
                        if self.states.setdefault(data["index"], data["state"]) != data["state"]:
                            self.wrong = self.wrong or f"two states after height {data['index']}"

    def _overhear(self, message):
        """Record what was said, for the liars' use. No honest member may say what would convict it."""
        said = getattr(message, "statement", message)
        if isinstance(message, Proposal):
            self.batches[said.height][said.value] = message.batch, message.state
        if not isinstance(said, Statement):
            return
        self.alike[said.kind, said.height, said.round, said.value, said.valid_round].add(said.by)
        own = self.own[said.by, said.height]
        if said.by in self.honest and said not in own:
            if any(testimony.Testimony()._contradict(other, said) for other in own):
                self.wrong = self.wrong or f"{said.by} looks guilty: {said}"
            own.append(said)

    # --- what happens -------------------------------------------------------------------------------------

    def rage(self, steps):
        """Let random events happen until something is wrong, or ``steps`` are over."""
        one = self.draw.choice
        lossy, disorder, dying = one((0, 100_000, 400_000)), one((0, 300_000, 1_000_000)), one((0, 10, 40))
        self._ask()
        for _ in range(steps):
            lot = self.draw.below(1000)
            if lot < dying:
                self._die(one(self.honest))
            elif lot < 150:
                self._lie()
            elif lot < 250 and self.timers:
                key = one(sorted(self.timers))
                del self.timers[key]
                self._give(key[0], Timer(key[1]))
            elif lot < 270:
                self._ask()
            elif self.wire:
                at = self.draw.below(len(self.wire)) if self.draw.chance(disorder) else 0
                src, dst, message = self.wire.pop(at)
                if self.draw.chance(20_000):
                    self.wire.append((src, dst, message))
                if not self.draw.chance(lossy):
                    self._give(dst, Receive(src, message))
            del self.wire[:-WIRE_MAX]
            if self.wrong:
                return

    def _ask(self):
        number = len(self.requests) + 1
        body = {"type": "write", "key": "x", "value": number}
        self.requests.append(Command(f"c{number}", 1, body, ""))
        for name in self.honest:
            if self.draw.chance(600_000):
                self._give(name, Request(f"c{number}", 1, body))

    def _die(self, name):
        if self.draw.chance(500_000):  # a power loss: what was not synced may be lost
            kept = self.synced[name] + self.draw.below(len(self.disks[name]) - self.synced[name] + 1)
            del self.disks[name][kept:]
        self._start(name)

    def _lie(self):
        one, below = self.draw.choice, self.draw.below
        core = self.cores[one(self.honest)]
        height = max(1, core.height + one((0, 0, 0, 0, 0, 0, 0, 0, 1, -1)))
        round_ = max(0, core.round + one((0, 0, 0, 0, 1, 1, -1, -2, 2)))
        known = self.batches[height]
        kind = one((PROPOSAL, PREVOTE, PREVOTE, PRECOMMIT, PRECOMMIT, "certificate"))
        rests = below(round_ + 1) - 1 if self.draw.chance(500_000) else NO_ROUND
        if kind == "certificate":
            self._show_quorum(core.id, height)
            return
        if kind == PROPOSAL:
            by = self.names[(height + round_) % len(self.names)]
            if by not in self.liars:
                return
            batch = tuple(self.draw.shuffle(self.requests)[: below(3)])
            batch, state = one([*known.values(), (batch, one(("", "5" * 64)))])
            message = Proposal(
                Statement(by, kind, height, round_, value_of(batch, state), rests), batch, state
            )
        else:
            value = one([None, *known])
            if value is None or kind == PRECOMMIT:
                rests = NO_ROUND
            message = Statement(one(self.liars), kind, height, round_, value, rests)
        self._overhear(message)
        self.wire += [(self.liars[0], name, message) for name in self.honest if self.draw.chance(500_000)]

    def _show_quorum(self, to, height):
        """Send a certificate made of honest members' equal votes and the liars' signatures."""
        quorums = [
            said
            for said, by in self.alike.items()
            if said[1] == height
            and said[0] != PROPOSAL
            and said[3] in self.batches[height]
            and len(by.union(self.liars)) >= self.quorum
        ]
        if quorums:
            said = self.draw.choice(quorums)
            signatures = dict.fromkeys(sorted(self.alike[said].union(self.liars)), "")
            message = Certificate(*said, signatures, *self.batches[height][said[3]])
            self.wire.append((self.liars[0], to, message))

    # --- and then -----------------------------------------------------------------------------------------

    def calms(self, *, lying):
        """Return whether every honest member decides two more heights while messages and timers work normally."""
        goal = max(core.height for core in self.cores.values()) + 2
        agenda, numbers, current, now, asked = [], itertools.count(), {}, 0, 0
        self._ask()
        while not self.wrong and now < CALM_NS:
            for src, dst, message in self.wire:
                event = dst, Receive(src, message)
                heappush(agenda, (now + MS + self.draw.below(MS), next(numbers), event))
            for (name, timer), delay in self.timers.items():
                current[name, timer] = number = next(numbers)
                heappush(agenda, (now + delay, number, (name, Timer(timer))))
            self.wire, self.timers = [], {}
            if min(core.height for core in self.cores.values()) >= goal:
                return True
            now, number, (name, event) = heappop(agenda)
            if isinstance(event, Timer) and current[name, event.name] != number:
                continue  # the timer was set again
            self._give(name, event)
            if now - asked > 1000 * MS:
                asked = now
                self._ask()
            if lying and self.draw.chance(50_000):
                self._lie()
        return False
