"""The rules of direct and indirect probes (SWIM, sections 3.1 and 4.3), and of local health (Lifeguard, 3.1)."""

from __future__ import annotations

from collections import deque

import msgspec

from nodes.design_choices import departs
from nodes.gossip.detector import INDIRECT
from nodes.gossip.invariants.observed import SLACK, Observed, by_design
from nodes.gossip.invariants.specification import GONE
from nodes.gossip.messages import (
    Ack,
    Nack,
    Ping,
    PingRequest,
)
from nodes.gossip.outbox import MS

RELAY = "relay"
"""the timer's name. It is not imported, because a harmless change may move the core's constant"""
RELAYS_MAX = 1000
"""how many unanswered probes for other nodes are remembered"""


class _Probe(msgspec.Struct, gc=False):
    """A probe, with the node's health and the incarnations of both sides when it began."""

    seq: int
    target: str
    incarnation: int
    own_incarnation: int
    health: int
    helpers: int = 0
    nacks: int = 0
    was_heard: bool = False
    """whether any message of the target has arrived, which a node may take for an answer"""


class Probes:
    """Follows one node's probes."""

    def __init__(self, seen: Observed) -> None:
        self._seen, self._core = seen, seen.core
        self._timeout_ns = seen.core.config.probe_timeout_ms * MS
        self.unanswered: dict[int, str] = {}
        """the number and target of the node's last probe, until it is acknowledged"""
        self._probe: _Probe | None = None
        self._idle = 0
        """the periods since the last probe in which there was a member to probe"""
        self.targets: list[str] = []
        """the targets of the latest probes, while the same members were alive"""
        self._listed = 0
        """the size of the address book during those probes"""
        self._relays: dict[int, tuple[str, int, int]] = {}
        """unanswered probe for another node -> that node, the number of its request, and when that arrived"""
        self._nacks_ns: deque[int] = deque()
        """when the nacks within a timeout of the last one were sent"""
        self.owed: list[int] = []
        """those of them for which no nack was sent yet"""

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
            by_design(
                not seen.living(core.members.near), "the node contacted no peer when its `probe` timer fired"
            )
            self._probe, self._idle = None, 0
            return
        self._idle += 1
        most = self._probe.health if self._probe else core.config.awareness_max_multiplier
        by_design(self._idle <= most, "the node skipped more probes than its local health allows")

    def _begun(self, target: str, ping: Ping) -> None:
        seen, core, config = self._seen, self._core, self._core.config
        self._check_number(ping.seq)
        if self._probe is not None:
            self._check_ended(self._probe)
        incarnation, state = core.members.of(target)
        health, near = core.membership.health, core.members.near
        if state == "suspect" and config.lifeguard:
            by_design(
                target in seen.told(target), "the node probed a suspect without telling it of the suspicion"
            )
        if health:
            is_allowed = config.lifeguard and 0 < health < config.awareness_max_multiplier
            by_design(is_allowed, "the node's local health was outside its configured range")
        if config.indirect_checks and len(near) > 2:
            self._check_timeout(1 + health)
        self._probe = _Probe(ping.seq, target, incarnation, core.membership.incarnation, health)
        self.unanswered, self._idle = {ping.seq: target}, 0
        if self._listed != len(core.members.names):  # a founder counts as alive even before it is discovered
            self._listed, self.targets = len(core.members.names), []
        self.targets.append(target)
        if len(self.targets) >= 2 * len(near):
            if missed := {*seen.living(near)}.difference(self.targets):
                departs(f"the node did not probe {min(missed)} in two rounds")
            self.targets.clear()

    def _check_timeout(self, factor: int) -> None:
        """Check that both the direct probe and the indirect ones get their share of the period."""
        seen, now_ns = self._seen, self._seen.now.monotonic_ns
        latest_ns = (self._timeout_ns + self._core.config.probe_interval_ms * MS) // 2
        by_design(
            seen.wakes(INDIRECT, now_ns + factor * latest_ns),
            "the node began a probe with no timer for indirect probes",
        )
        by_design(
            SLACK * (seen.timers.get(INDIRECT, now_ns) - now_ns) >= factor * self._timeout_ns,
            "the node gave its direct probe too little time",
        )

    def _check_number(self, seq: int) -> None:
        if seq in self._relays or (self._probe is not None and seq == self._probe.seq):
            departs("the node gave two probes the same number")

    def _check_ended(self, probe: _Probe) -> None:
        core = self._core
        health = core.membership.health
        if self.unanswered and not probe.was_heard:
            has_changed = core.members.of(probe.target) != (probe.incarnation, "alive")
            by_design(has_changed, "the node did not suspect the target of an unanswered probe")
        by_design(
            SLACK * self._idle >= probe.health, "the node found itself slow, but gave its probe no more time"
        )
        if not core.config.lifeguard or core.membership.incarnation != probe.own_incarnation:
            return  # a refutation changes the health too
        if not self.unanswered:
            by_design(
                not health or health < probe.health, "an answered probe did not improve the local health"
            )
        elif not probe.was_heard and (probe.nacks < probe.helpers or not probe.helpers):
            is_worse = health > probe.health or health == core.config.awareness_max_multiplier - 1
            by_design(is_worse, "a probe that lacked nacks did not worsen the local health")
        else:
            by_design(
                health <= probe.health + 1 + max(0, probe.helpers - probe.nacks),
                "a probe cost more local health than its missing responses",
            )

    def timed_out(self) -> None:
        """Check a step of the ``indirect`` timer."""
        seen, probe = self._seen, self._probe
        if probe is None or not self.unanswered:
            return
        request = PingRequest(probe.seq, probe.target)
        helpers = [send.to for send in seen.sends if send.message == request]
        probe.helpers = len(helpers)
        others = {*helpers} - {probe.target}
        by_design(
            len(others) == len(helpers), "the node asked one member twice, or the target, to probe for it"
        )
        members, wanted = self._core.members, self._core.config.indirect_checks
        by_design(len(helpers) <= wanted, "the node asked for more indirect probes than `indirect_checks`")
        if len(helpers) < wanted and not probe.was_heard and members.of(probe.target)[1] not in GONE:
            able = [name for name in seen.living(members.near) if members.of(name)[1] == "alive"]
            if idle := {*able} - others - {probe.target}:
                departs(f"the node's probe timed out, but it did not ask {min(idle)} to try")

    def pinged(self, src: str, ping: Ping) -> Ack:
        """Return the response."""
        for send in self._seen.sends:
            ack = send.message
            if type(ack) is Ack and send.to == src and ack.seq == ping.seq:
                by_design(ack.wall_ns == self._seen.now.wall_ns, "an ack did not carry the node's wall clock")
                return ack
        raise AssertionError(f"the node did not acknowledge a ping from {src}")

    def heard(self, src: str) -> None:
        if self._probe is not None and src == self._probe.target:
            self._probe.was_heard = True

    def nacked(self, nack: Nack) -> None:
        if self._probe is not None and nack.seq == self._probe.seq:
            self._probe.nacks += 1

    def acked(self, ack: Ack) -> None:
        self.unanswered.pop(ack.seq, None)
        seen, relay = self._seen, self._relays.pop(ack.seq, None)
        if relay is None and not seen.sends:
            return
        forwarded = [send for send in seen.sends if type(send.message) is Ack]
        for send in forwarded:
            is_asked = relay is not None and (send.to, send.message.seq) == relay[:2]
            by_design(is_asked, "the node forwarded an ack that answered no request of the receiver")
            by_design(not send.message.wall_ns, "a forwarded ack carried a clock reading")
        if relay is not None and seen.now.monotonic_ns < relay[2] + self._timeout_ns:
            by_design(forwarded, "the node did not forward the ack of an indirect probe")
        if ack.seq in self.owed:
            self.owed.remove(ack.seq)

    def requested(self, src: str, request: PingRequest) -> None:
        seen = self._seen
        pings = seen.sent(Ping, request.target)
        is_member = request.target != self._core.id and not self._core.members.has_left(request.target)
        by_design(pings or not is_member, "the node ignored a request to probe a member")
        by_design(not seen.sent(Ack, src), "the node acknowledged an indirect probe before its target did")
        for ping in pings:
            self._check_number(ping.seq)
            self._relays[ping.seq] = src, request.seq, seen.now.monotonic_ns
            self.owed.append(ping.seq)
        if len(self._relays) > RELAYS_MAX + len(self.owed):
            del self._relays[next(seq for seq in self._relays if seq not in self.owed)]

    @property
    def relays(self) -> int:
        """How many probes for other nodes the node has a reason to remember."""
        return len(self.owed) + len(self._nacks_ns)

    def nack_sent(self, to: str, nack: Nack) -> None:
        now_ns = self._seen.now.monotonic_ns
        self._nacks_ns.append(now_ns)
        while self._nacks_ns[0] < now_ns - self._timeout_ns:
            self._nacks_ns.popleft()
        for seq in self.owed:
            if self._relays[seq][:2] == (to, nack.seq):
                self.owed.remove(seq)
                waited_ns = now_ns - self._relays[seq][2]
                by_design(
                    SLACK * waited_ns >= self._timeout_ns,
                    "the node sent a nack before the target could respond",
                )
                return

    def check_owed(self) -> None:
        if self._core.config.lifeguard:
            due_ns = self._relays[self.owed[0]][2] + self._timeout_ns
            by_design(
                self._seen.wakes(RELAY, due_ns), "an indirect probe had no timer that sends its nack in time"
            )
