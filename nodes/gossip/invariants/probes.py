"""The rules of direct and indirect probes (SWIM, sections 3.1 and 4.3)."""

from __future__ import annotations

from collections import deque

import msgspec

from nodes.design_choices import departs
from nodes.gossip.invariants.observed import Observed, by_design
from nodes.gossip.messages import (
    Ack,
    Ping,
    PingRequest,
)
from nodes.gossip.outbox import MS


class _Probe(msgspec.Struct, gc=False):
    """A probe, with the target's incarnation and the node's health when it began."""

    target: str
    incarnation: int
    health: int
    was_heard: bool = False
    """whether any message of the target has arrived, which a node may take for an answer"""


class Probes:
    """Follows one node's probes."""

    def __init__(self, seen: Observed) -> None:
        self._seen, self._core = seen, seen.core
        self.unanswered: dict[int, str] = {}
        """the number and target of the node's last probe, until it is acknowledged"""
        self._probe: _Probe | None = None
        self._idle = 0
        """the periods since the last probe in which there was a member to probe"""
        self.targets: list[str] = []
        """the targets of the latest probes, while the same members were alive"""
        self._listed = 0
        """the size of the address book during those probes"""
        self.nacks_ns: deque[int] = deque()
        """when the nacks within a timeout of the last one were sent"""

    @property
    def has_failed(self) -> bool:
        """Whether the last probe has brought no sign of life."""
        return bool(self.unanswered) and not (self._probe and self._probe.was_heard)

    def period(self) -> None:
        """Check a step of the ``probe`` timer."""
        seen, core = self._seen, self._core
        for send in seen.sends:
            if type(send.message) is Ping and send.message.seq:
                self._begun(send.to, send.message)
                return
        if not seen.sends:
            self._probe, self._idle = None, 0
            return
        self._idle += 1
        most = self._probe.health if self._probe else core.config.awareness_max_multiplier
        by_design(self._idle <= most, "the node skipped more probes than its local health allows")

    def _begun(self, target: str, ping: Ping) -> None:
        seen, core, last = self._seen, self._core, self._probe
        if last is not None and self.has_failed:
            has_changed = core.members.of(last.target) != (last.incarnation, "alive")
            by_design(has_changed, "the node did not suspect the target of an unanswered probe")
        near = core.members.near
        self._probe = _Probe(target, core.members.of(target)[0], core.membership.health)
        self.unanswered, self._idle = {ping.seq: target}, 0
        if self._listed != len(core.members.names):  # a founder counts as alive even before it is discovered
            self._listed, self.targets = len(core.members.names), []
        self.targets.append(target)
        if len(self.targets) >= 2 * len(near):
            if missed := {*seen.living(near)}.difference(self.targets):
                departs(f"the node did not probe {min(missed)} in two rounds")
            self.targets.clear()

    def timed_out(self) -> None:
        """Check a step of the ``indirect`` timer."""
        for send in self._seen.sends:
            if type(send.message) is PingRequest and send.to == send.message.target:
                departs("the node asked a member to probe itself")

    def pinged(self, src: str, ping: Ping) -> None:
        for send in self._seen.sends:
            if type(send.message) is Ack and send.to == src and send.message.seq == ping.seq:
                return
        raise AssertionError(f"the node did not acknowledge a ping from {src}")

    def heard(self, src: str) -> None:
        if self._probe is not None and src == self._probe.target:
            self._probe.was_heard = True

    def requested(self, request: PingRequest) -> None:
        pings = self._seen.sent(Ping, request.target)
        is_member = request.target != self._core.id and not self._core.members.has_left(request.target)
        by_design(pings or not is_member, "the node ignored a request to probe a member")

    def nack_sent(self) -> None:
        now_ns = self._seen.now.monotonic_ns
        self.nacks_ns.append(now_ns)
        while self.nacks_ns[0] < now_ns - self._core.config.probe_timeout_ms * MS:
            self.nacks_ns.popleft()
