"""The rules of joining and reconnecting."""

from __future__ import annotations

from nodes.design_choices import departs
from nodes.gossip.invariants.observed import Observed, by_design
from nodes.gossip.invariants.specification import GONE
from nodes.gossip.messages import (
    PushPull,
)


class Exchanges:
    """Checks that one node keeps in touch with all its neighbours."""

    def __init__(self, seen: Observed) -> None:
        self._seen, self._core = seen, seen.core
        self.attempts: list[set[str]] = []
        """the targets of the latest attempts to reconnect, while the same members were dead or had left"""

    def check_reconnect(self) -> None:
        """Check a step of the ``reconnect`` timer."""
        core, members = self._core, self._core.members
        gone = {claim.member for claim in members.differing() if claim.state in GONE}
        if core.config.members:
            gone.update(filter(members.has_left, members.near))
        targets = gone.intersection(members.near) - {core.id}
        if not targets:
            return
        asked = self._asked()
        if not asked:
            departs(
                f"the node contacted no peer when its `reconnect` timer fired, although {min(targets)} was gone"
            )
        self.attempts.append(asked)
        if len(self.attempts) > len(targets):
            if missed := targets.difference(*self.attempts):
                departs(f"the node left out {min(missed)} in a round of attempts to reconnect")
            self.attempts.clear()

    def exchanged(self) -> None:
        """Note a step of the ``push_pull`` timer, in which a node that is joining takes further turns."""
        if self.attempts:
            self.attempts[-1] |= self._asked()

    def _asked(self) -> set[str]:
        return {
            send.to for send in self._seen.sends if type(send.message) is PushPull and send.message.answer
        }

    def check_joined(self) -> None:
        """Check a step in which a peer has returned its view."""
        core = self._core
        is_announced = core.config.tags.items() <= dict(core.members.claim(core.id).tags).items()
        by_design(is_announced, "the node had joined without announcing its tags")
