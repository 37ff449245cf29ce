"""The rules of joining, reconnecting, leaving and the exchange of whole views."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from nodes.gossip.core import PUSH_PULL, RECONNECT
from nodes.gossip.invariants.observed import SLACK, Observed, require
from nodes.gossip.members import GONE
from nodes.gossip.messages import (
    Claim,
    Compare,
    PushPull,
)
from nodes.gossip.outbox import MS


class Exchanges:
    """Checks that one node keeps in touch with all its neighbours."""

    def __init__(self, seen: Observed) -> None:
        self._seen, self._core = seen, seen.core
        self.attempts: list[set[str]] = []
        """the targets of the latest attempts to reconnect, while the same members were dead or had left"""
        self.has_handed_off = False
        """whether a peer has shown all of the node's updates since it left"""

    def check_begun(self, timer: str) -> None:
        """Check a step of the timer ``push_pull`` or ``reconnect``."""
        seen, core = self._seen, self._core
        asked = {send.to for send in seen.sends if type(send.message) is PushPull and send.message.answer}
        for peer in sorted(asked):
            self._check_whole(peer, ())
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
            raise AssertionError(
                f"the node contacted no peer when its `{timer}` timer fired, although {targets[0]} was a valid target"
            )
        if targets:
            self.attempts.append(asked)
            if len(self.attempts) > len(targets):
                if missed := {*targets}.difference(*self.attempts):
                    raise AssertionError(
                        f"the node left out {min(missed)} in a round of attempts to reconnect"
                    )
                self.attempts.clear()

    def check_hurry(self, dead: Iterable[str]) -> None:
        """Check that a node which has lost most of its neighbours tries to reconnect more often."""
        seen, config, near = self._seen, self._core.config, self._core.members.near
        has_lost_most = len({*dead}.intersection(near)) >= 2 * (1 + len(seen.living(near)))
        if has_lost_most and config.reconnect_interval_ms >= 2 * config.probe_timeout_ms:
            soon_ns = seen.now.monotonic_ns + config.reconnect_interval_ms * MS * 3 // 4
            require(
                seen.wakes(RECONNECT, soon_ns), "the node had lost most neighbours, but reconnected no sooner"
            )

    def _check_whole(self, peer: str, known: Sequence[Claim]) -> None:
        """Check that the step sends the version vector, and all of the view that is not ``known`` to the peer."""
        seen = self._seen
        told, vector = set(), None
        for send in seen.sends:
            if send.to == peer:
                if type(send.message) is Compare:
                    vector = send.message
                elif type(send.message) is PushPull:
                    for claim in send.message.claims:
                        told.add(claim.member)
        for claim in self._core.members.differing():
            if claim.member not in told and claim not in known:
                raise AssertionError(f"the view that the node sent to {peer} left out {claim.member}")
        seen.expect(vector, "send its version vector with its view")
        if vector and seen.was_away and not seen.has_joined:
            require(
                vector.ask_replaced, "the node had been away, but did not ask which updates were overwritten"
            )

    def received(self, src: str, message: PushPull) -> None:
        core = self._core
        if not message.answer:
            if core.config.tags:
                is_announced = core.config.tags.items() <= dict(core.members.claim(core.id).tags).items()
                require(is_announced, "the node had joined without announcing its tags")
            return
        responses = self._seen.sent(PushPull, src)
        require(responses and not responses[0].answer, "the node did not respond to a request for its view")
        self._check_whole(src, message.claims)

    def check_referred(self, src: str, message: PushPull) -> None:
        """Check that a seed which has left names the members that it knew, and overrides nothing about them."""
        core, told = self._core, self._seen.told(src)
        mentioned = {src, core.id, *(claim.member for claim in message.claims)}
        for claim in core.members.differing():
            if claim.state == "alive" and claim.member not in mentioned:
                require(claim.member in told, f"the node had left, and did not refer {src} to {claim.member}")
        is_harmless = all(
            claim.incarnation <= 1 and claim.state == "alive"
            for claim in told.values()
            if claim.member != core.id
        )
        require(is_harmless, "the node had left, but spread its outdated view")

    def check_retry(self) -> None:
        """Check that a node which is joining, syncing or leaving tries again long before a periodic exchange."""
        seen, config = self._seen, self._core.config
        soon_ms = max(
            SLACK * config.probe_interval_ms,
            SLACK * config.gossip_interval_ms,
            config.push_pull_interval_ms // SLACK,
        )
        if not seen.wakes(PUSH_PULL, seen.now.monotonic_ns + soon_ms * MS):
            raise AssertionError("the node had yet to join, sync or hand off, but no timer to try again soon")
