"""The rules of what a node gossips, and how it packs messages (SWIM, section 4.1)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from nodes.gossip.core import GOSSIP
from nodes.gossip.invariants.data import Data
from nodes.gossip.invariants.observed import Observed, require
from nodes.gossip.messages import (
    Claim,
    Dot,
    Update,
)

_encode = msgspec.msgpack.Encoder().encode


class Rumours:
    """Checks that one node passes on its news."""

    def __init__(self, seen: Observed, data: Data) -> None:
        self._seen, self._core, self._data = seen, seen.core, data
        self.members: set[str] = set()
        """the members whose latest change the node has yet to send"""
        self.updates: dict[Dot, int] = {}
        """update that the node has yet to send -> the token of its write"""
        self._checked: tuple[Update, ...] = ()

    def claims_sent(self, to: str, claims: tuple[Claim, ...]) -> None:
        for claim in claims:
            self.members.discard(claim.member)
        if len(claims) > 1:  # an accusation and a refutation may exceed the limit
            self._check_size([claim for claim in claims if claim.member not in (to, self._core.id)])

    def updates_sent(self, updates: tuple[Update, ...]) -> None:
        if updates == self._checked:
            return
        self._checked, are_joined = updates, False
        for update in updates:
            self.updates.pop((update.origin, update.seq), None)
            if update.after + 1 < update.seq or (update.over and update.gone):
                self._data.check_needs(update)
            are_joined |= update.joined
        if are_joined:
            followed = {(update.origin, update.after) for update in updates}
            for update in updates:
                if update.joined:
                    require(
                        update.dot in followed,
                        "the node sent update {} without the one joined to it",
                        update.dot,
                    )
        elif len(updates) > 1:  # the other fields may grow while an update is queued
            self._check_size(
                [(update.origin, update.stamp, update.f, update.key, update.value) for update in updates]
            )

    def _check_size(self, items: Sequence[Any]) -> None:
        if len(items) > 1 and sum(map(len, map(_encode, items))) > self._core.config.message_bytes_max:
            raise AssertionError(
                "the node exceeded `message_bytes_max` with a message that it could have split"
            )

    def check_queued(self) -> None:
        seen, core = self._seen, self._core
        if self.members and not core.membership.news:
            raise AssertionError(f"the node neither sent nor queued its news about {min(self.members)}")
        if self.updates and not core.replica.news:
            for dot, token in [*self.updates.items()]:
                if token > seen.stored:
                    break
                require(dot not in seen.logged.live, "the node neither sent nor queued update {}", dot)
                del self.updates[dot]
        if GOSSIP not in seen.timers and (core.membership.news or core.replica.news):
            require(not seen.living(core.members.near), "the node had news, but no `gossip` timer")

    def check_round(self) -> None:
        """Check a step of the ``gossip`` timer."""
        seen, core = self._seen, self._core
        self.check_queued()
        require(
            len({send.to for send in seen.sends}) <= core.config.gossip_nodes,
            "the node gossiped to more peers than `gossip_nodes`",
        )
        is_idle = (
            not seen.sends and (core.membership.news or core.replica.news) and seen.living(core.members.near)
        )
        seen.expect(not is_idle, "send its news when its `gossip` timer fired")
