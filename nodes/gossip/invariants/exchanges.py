"""The rules of joining, reconnecting, leaving and the exchange of whole views."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from nodes.design_choices import departs
from nodes.gossip.config import ADDRESS
from nodes.gossip.core import PUSH_PULL, RECONNECT
from nodes.gossip.invariants.observed import SLACK, Observed, by_design
from nodes.gossip.invariants.specification import GONE
from nodes.gossip.messages import (
    Claim,
    Compare,
    Missing,
    PushPull,
)
from nodes.gossip.outbox import MS


class Exchanges:
    """Checks that one node keeps in touch with all its neighbours."""

    def __init__(self, seen: Observed) -> None:
        self._seen, self._core = seen, seen.core
        self.attempts: list[set[str]] = []
        """the targets of the latest attempts to reconnect, while the same members were dead or had left"""
        self.left_ns = -1
        """when the node left; -1 until then"""
        self.has_handed_off = False
        """whether a peer has shown all of the node's updates since it left"""

    def check_begun(self, timer: str) -> None:
        """Check a step of the timer ``push_pull`` or ``reconnect``."""
        seen, core = self._seen, self._core
        asked = {send.to for send in seen.sends if type(send.message) is PushPull and send.message.answer}
        for peer in sorted(asked):
            self._check_whole(peer, ())
        if timer == PUSH_PULL:
            self._check_joining(asked)
        if timer == RECONNECT:
            targets = [claim.member for claim in core.members.differing() if claim.state in GONE]
            targets += (
                [name for name in core.members.near if core.members.has_left(name)]
                if core.config.members
                else []
            )
            targets = sorted({*targets}.intersection(core.members.near) - {core.id}) if targets else []
        else:
            targets = [] if asked else seen.living(core.members.near)
            if self.attempts:  # a node that is joining takes further turns
                self.attempts[-1] |= asked
        if targets and not asked:
            departs(
                f"the node contacted no peer when its `{timer}` timer fired, although {targets[0]} was a valid target"
            )
        if targets:
            self.attempts.append(asked)
            if len(self.attempts) > len(targets):
                if missed := {*targets}.difference(*self.attempts):
                    departs(f"the node left out {min(missed)} in a round of attempts to reconnect")
                self.attempts.clear()

    def _check_joining(self, asked: set[str]) -> None:
        """Check that a node which is no founder also tries those that may have replaced all members that it knows."""
        core, members = self._core, self._core.members
        is_unknown = members.has_left(core.id) or (core.restarted and not self._seen.has_joined)
        if is_unknown and not core.membership.left and not members.is_founder(core.id):
            gone = {name for name in members.near if name != core.id and members.of(name)[1] in GONE}
            self._seen.expect(not gone or asked & gone, "try a node that was gone while it joined")

    def check_hurry(self, dead: Iterable[str]) -> None:
        """Check that a node which has lost most of its neighbours tries to reconnect more often."""
        seen, config, near = self._seen, self._core.config, self._core.members.near
        has_lost_most = len({*dead}.intersection(near)) >= 2 * (1 + len(seen.living(near)))
        if has_lost_most and config.reconnect_interval_ms >= 2 * config.probe_timeout_ms:
            soon_ns = seen.now.monotonic_ns + config.reconnect_interval_ms * MS * 3 // 4
            by_design(
                seen.wakes(RECONNECT, soon_ns), "the node had lost most neighbours, but reconnected no sooner"
            )

    def _check_whole(self, peer: str, known: Sequence[Claim]) -> None:
        """Check that the step sends the version vector, and all of the view that is not ``known`` to the peer."""
        seen = self._seen
        told, vector = {}, None
        for send in seen.sends:
            if send.to == peer:
                if type(send.message) is Compare:
                    vector = send.message
                elif type(send.message) is PushPull:
                    for claim in send.message.claims:
                        told[claim.member] = claim.incarnation, claim.tags
        for claim in self._core.members.differing():
            if told.get(claim.member) != (claim.incarnation, claim.tags) and claim not in known:
                departs(f"the view that the node sent to {peer} left out {claim.member}")
        if self._core.members.of(peer)[1] in GONE:
            by_design(peer in told, f"the node did not tell {peer} that it was not a live member")
        seen.expect(vector, "send its version vector with its view")
        if vector and seen.was_away and not seen.has_joined:
            by_design(
                vector.ask_replaced, "the node had been away, but did not ask which updates were overwritten"
            )

    def received(self, src: str, message: PushPull) -> None:
        core = self._core
        if core.config.discover:
            self._check_address(src, message)
        if not message.answer:
            if core.config.tags:
                is_announced = core.config.tags.items() <= dict(core.members.claim(core.id).tags).items()
                by_design(is_announced, "the node had joined without announcing its tags")
            return
        responses = self._seen.sent(PushPull, src)
        by_design(responses and not responses[0].answer, "the node did not respond to a request for its view")
        self._check_whole(src, message.claims)

    def _check_address(self, src: str, message: PushPull) -> None:
        """Check that the node can respond to a peer that has moved, even if its incarnation is outdated."""
        for claim in message.claims:
            if claim.member == src and (address := dict(claim.tags).get(ADDRESS)):
                by_design(self._core.address(src) == address, f"the node did not note the address of {src}")

    def check_stranger(self, src: str, message: Any) -> None:
        """Check that a seed which has left says so to an unlisted node only if that cannot make it start alone."""
        serves = type(message) is Compare and not message.syncing
        is_told = self._core.id in self._seen.told(src)
        by_design(is_told or not serves, f"the node had left, and did not tell {src} so")
        is_silent = not (is_told or self._seen.sent(Compare, src) or self._seen.sent(Missing, src))
        by_design(
            serves or is_silent, f"the node had left, but let the new node {src} start without a member"
        )

    def check_referred(self, src: str, message: PushPull) -> None:
        """Check that a seed which has left names the members that it knew, and overrides nothing about them."""
        self._check_address(src, message)
        core, told = self._core, self._seen.told(src)
        mentioned = {src, core.id, *(claim.member for claim in message.claims)}
        half_ns = core.config.forget_after_s * 1000 * MS // 2
        knows_departure = any(
            claim.member == core.id and claim.state == "left" and claim.incarnation
            for claim in message.claims
        )
        if knows_departure and self._seen.now.monotonic_ns - self.left_ns >= half_ns:
            by_design(told.keys() <= {core.id}, f"the node had left long ago, but still referred {src}")
            return
        for claim in core.members.differing():
            if claim.state == "alive" and claim.member not in mentioned:
                by_design(
                    claim.member in told, f"the node had left, and did not refer {src} to {claim.member}"
                )
        is_harmless = all(
            claim.incarnation <= 1 and claim.state == "alive"
            for claim in told.values()
            if claim.member != core.id
        )
        by_design(is_harmless, "the node had left, but spread its outdated view")

    def check_timer(self, delay_ns: int) -> None:
        """Check that the node does not put off its periodic exchange."""
        seen, config = self._seen, self._core.config
        if delay_ns > SLACK * max(config.probe_interval_ms, config.gossip_interval_ms) * MS:
            by_design(
                delay_ns <= SLACK * config.push_pull_interval_ms * MS,
                "the node set its `push_pull` timer far beyond the configured interval",
            )
            seen.expect(PUSH_PULL not in seen.timers, "let its `push_pull` timer fire before it set it again")

    def check_retry(self) -> None:
        """Check that a node which is joining, syncing or leaving tries again long before a periodic exchange."""
        seen, config = self._seen, self._core.config
        soon_ms = max(
            SLACK * config.probe_interval_ms,
            SLACK * config.gossip_interval_ms,
            config.push_pull_interval_ms // SLACK,
        )
        if not seen.wakes(PUSH_PULL, seen.now.monotonic_ns + soon_ms * MS):
            departs("the node had yet to join, sync or hand off, but no timer to try again soon")
