"""Runs cores in virtual time, on links that carry one message after the other. Writes are durable at once."""

from __future__ import annotations

import heapq
from collections import Counter, defaultdict
from itertools import count

import msgspec

from nodes.host import Draws
from nodes.kernel import (
    CancelTimer,
    Now,
    Persist,
    Receive,
    Reply,
    Send,
    SetTimer,
    Start,
    Stored,
    Timer,
    Trace,
)

MS = 1_000_000
EPOCH_MS = 1_800_000_000_000
MBIT = 125
"""bytes per ms"""


class SlowNetwork:
    """``speeds`` has the bytes per ms of the links to a node, if they are limited. Nodes in ``away`` are cut off."""

    def __init__(self, cores):
        self.cores, self.ms = cores, 0.0
        self.speeds, self.away = {}, set()
        self.loses = lambda _message: False
        self.bytes, self.traces = Counter(), Counter()
        """(type of message, receiver) -> the bytes sent; (node, kind of trace event) -> how often"""
        self.replies = defaultdict(dict)
        self._free_at, self._timers = defaultdict(float), {}
        self._events, self._order, self._draws = [], count(), Draws(1)
        for name in cores:
            self.give(name, Start((), self._draws))

    def give(self, name, event):
        now = Now(round(self.ms * MS), (EPOCH_MS + round(self.ms)) * MS)
        for effect in self.cores[name].handle(event, now):
            match effect:
                case Persist(token):
                    self._plan(self.ms, name, Stored(token))
                case Send(to, message) if self.away.isdisjoint((name, to)) and not self.loses(message):
                    self._send(name, to, message)
                case SetTimer(timer, least_ns, most_ns):
                    at = self.ms + self._draws.between(least_ns, most_ns) / MS
                    self._timers[name, timer] = self._plan(at, name, Timer(timer))
                case CancelTimer(timer):
                    self._timers[name, timer] = None
                case Reply(client, msg_id, body):
                    self.replies[client, msg_id][name] = body
                case Trace(kind):
                    self.traces[name, kind] += 1

    def _send(self, src, dst, message):
        size = len(msgspec.msgpack.encode(message))
        self.bytes[type(message), dst] += size
        took = size / self.speeds[dst] if dst in self.speeds else 0
        self._free_at[src, dst] = max(self._free_at[src, dst], self.ms) + took
        self._plan(self._free_at[src, dst] + 1, dst, Receive(src, message))

    def _plan(self, ms, name, event):
        heapq.heappush(self._events, (ms, number := next(self._order), name, event))
        return number

    def run(self, most_ms, until=lambda: False):
        """Let time pass until a condition holds. Return how many ms that took; ``most_ms`` if it never held."""
        began = self.ms
        while not until():
            if self._events[0][0] > began + most_ms:
                self.ms = began + most_ms
                return most_ms
            self.ms, number, name, event = heapq.heappop(self._events)
            if not isinstance(event, Timer) or self._timers[name, event.name] == number:
                self.give(name, event)
        return self.ms - began
