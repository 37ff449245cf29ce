"""The rules of when a suspicion begins and ends (SWIM, section 4.2; Lifeguard, section 3.2)."""

from __future__ import annotations

from math import log, log10
from typing import Any

import msgspec

from nodes.design_choices import departs
from nodes.gossip.invariants.observed import SLACK, Observed, by_design, require
from nodes.gossip.invariants.probes import Probes
from nodes.gossip.invariants.specification import GONE
from nodes.gossip.membership import SUSPICION
from nodes.gossip.messages import (
    Claim,
    Ping,
    PushPull,
    State,
)
from nodes.gossip.outbox import MS
from nodes.kernel import (
    Start,
    Timer,
)

ROUNDING = 0.9
"""the share of Lifeguard's shortened timeout that must pass, however a node computes logarithms"""


class _Suspicion(msgspec.Struct):
    incarnation: int
    since_ns: int
    accusers: set[str]
    """those that the node has certainly heard since then"""
    size: int
    """the size of the cluster; 0 if it has changed since then"""


class Suspicions:
    """Follows the accusations that one node makes and hears."""

    def __init__(self, seen: Observed, probes: Probes) -> None:
        self._seen, self._core, self._probes = seen, seen.core, probes
        self._accusers: dict[str, set[tuple[int, str]]] = {}
        """member -> (incarnation, accuser) of the suspicions and deaths that the node has seen"""
        self.pending: dict[str, _Suspicion] = {}
        self.has_changed = False
        """whether a deadline or the timer may have moved since ``check_timer``"""

    def heard(self, claim: Claim) -> None:
        self._accusers.setdefault(claim.member, set()).add((claim.incarnation, claim.by))
        suspicion = self.pending.get(claim.member)
        if suspicion and suspicion.incarnation == claim.incarnation and claim.by not in suspicion.accusers:
            suspicion.accusers.add(claim.by)
            self.has_changed = True

    def probe_failed(self, member: str) -> None:
        """Note that the node itself may confirm a suspicion, which leaves no event in the trace."""
        claim = Claim(member, "suspect", self._core.members.of(member)[0], self._core.id)
        sends = self._seen.sends
        if not sends or any(
            type(send.message) is Ping and send.message.seq for send in sends
        ):  # the probe is over
            self._accusers.setdefault(member, set()).add((claim.incarnation, claim.by))
            if self._probes.has_failed:
                self.heard(claim)

    def changed(self, claim: Claim, was: State, event: Any) -> None:
        member = claim.member
        before, self.has_changed = self.pending.pop(member, None), True
        if before is not None and before.incarnation != claim.incarnation:
            before = None
        if "left" in (was, claim.state):
            for other in self.pending.values():
                other.size = 0
        if claim.state == "suspect":
            now_ns, size = self._seen.now.monotonic_ns, self._core.members.size
            self.pending[member] = before or _Suspicion(claim.incarnation, now_ns, {claim.by}, size)
        if claim.state in ("suspect", "dead") and type(event) is not Start:
            self._check_accusation(claim, was, before, event)

    def _check_accusation(self, claim: Claim, was: State, before: _Suspicion | None, event: Any) -> None:
        member = claim.member
        accusers = {one for one in self._accusers.get(member, ()) if one[0] >= claim.incarnation}
        self._accusers[member] = accusers | {(claim.incarnation, claim.by)}
        if type(event) is not Timer:
            if claim.state == "dead" and was not in GONE:
                is_shared = any(by != claim.by for _, by in accusers)
                by_design(is_shared, f"the node marked {member} as dead based on a report from only one node")
                is_rumour = type(event.message) is not PushPull
                by_design(
                    is_rumour,
                    f"the node took the death of {member} from a view that may predate a partition's end",
                )
        elif claim.state == "suspect":
            require(
                member in self._probes.unanswered.values(),
                f"the node suspected {member}, although its last probe was answered or went to another node",
            )
        else:
            timeout_ns = self._least_ns(len(accusers))
            by_design(
                before is not None and before.since_ns + timeout_ns <= self._seen.now.monotonic_ns,
                f"the node declared {member} dead without having suspected that incarnation for a whole timeout",
            )

    def _least_ns(self, accusers: int) -> float:
        """Return how long a suspicion must last that this many members share."""
        config = self._core.config
        shortest_ns = config.suspicion_mult * config.probe_interval_ms * MS
        if not self._is_lengthened(self._core.members.size):
            return shortest_ns
        if accusers <= 1:
            return shortest_ns * config.suspicion_max_timeout_mult
        left = max(0, 1 - log(accusers, config.suspicion_mult - 1))
        return shortest_ns * (1 + ROUNDING * left * (config.suspicion_max_timeout_mult - 1))

    def check_warned(self, claim: Claim) -> None:
        """Check that a neighbour hears at once of another node's suspicion, unless it gets Lifeguard's extra time."""
        core = self._core
        is_urgent = core.config.lifeguard and not self._is_lengthened(core.members.size)
        if (
            is_urgent
            and claim.member in self.pending
            and claim.by != core.id
            and claim.member in core.members.near
        ):
            self._seen.expect(
                claim.member in self._seen.told(claim.member), "warn a suspect that had little time"
            )

    def _is_lengthened(self, size: int) -> bool:
        return self._core.config.lifeguard and 2 < self._core.config.suspicion_mult <= size

    def check_timer(self) -> None:
        """Check that every suspicion will end in time."""
        self.has_changed = False
        config, nodes = self._core.config, len(self._core.members.names)
        nodes += len(config.members) if config.discover else 0  # it may not list them yet
        for member, one in self.pending.items():
            timeout_ns = config.suspicion_mult * max(1, log10(nodes)) * config.probe_interval_ms * MS
            is_confirmed = one.size and len(one.accusers) >= config.suspicion_mult - 1
            if self._is_lengthened(one.size or nodes) and not is_confirmed:
                timeout_ns *= config.suspicion_max_timeout_mult
            if not self._seen.wakes(SUSPICION, one.since_ns + SLACK * timeout_ns):
                departs(f"the node suspected {member}, but had no timer that ends the suspicion in time")
