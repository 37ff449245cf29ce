"""The rules of what a node gossips, and how it packs messages (SWIM, section 4.1)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from nodes.design_choices import departs
from nodes.gossip.core import GOSSIP
from nodes.gossip.invariants.data import Data
from nodes.gossip.invariants.observed import SLACK, Observed, by_design
from nodes.gossip.log import JOINED_BYTES_MAX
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
        self.members: dict[str, int] = {}
        """member -> how often the node must still send its latest change"""
        self._recovered = seen.logged.have.get(seen.logged.origin, 0)
        """the number of the node's last update before its start"""
        self._allowance = 0
        """how many more messages may gossip about the updates so far"""
        self.updates: dict[Dot, int] = {}
        """update that the node has yet to send -> the token of its write"""
        self._checked: tuple[Update, ...] = ()

    def member_changed(self, member: str) -> None:
        self.members[member] = -(-self._core.config.retransmit_mult // SLACK)

    def logged(self, records: int) -> None:
        digits = len(str(len(self._core.members.names)))
        self._allowance += records * SLACK * self._core.config.retransmit_mult * digits

    def claims_sent(self, to: str, claims: tuple[Claim, ...]) -> None:
        for claim in claims:
            if (owed := self.members.pop(claim.member, 0)) > 1:
                self.members[claim.member] = owed - 1
        if len(claims) > 1:  # an accusation and a refutation may exceed the limit
            self._check_size([claim for claim in claims if claim.member not in (to, self._core.id)])

    def updates_sent(self, updates: tuple[Update, ...], *, is_repair: bool) -> None:
        self._allowance -= not is_repair
        by_design(self._allowance >= 0, "the node gossiped its updates far more often than `retransmit_mult`")
        if updates == self._checked:
            return
        self._checked, are_joined = updates, False
        for update in updates:
            self.updates.pop((update.origin, update.seq), None)
            if update.after + 1 < update.seq or (update.over and update.gone):
                self._data.check_needs(update)
            are_joined |= update.joined
        if are_joined:
            self._check_groups(updates)
            followed = {(update.origin, update.after) for update in updates}
            for update in updates:
                if update.joined:
                    by_design(
                        update.dot in followed,
                        "the node sent update {} without the one joined to it",
                        update.dot,
                    )
        elif len(updates) > 1:  # the other fields may grow while an update is queued
            self._check_size(
                [(update.origin, update.stamp, update.f, update.key, update.value) for update in updates]
            )

    def _check_groups(self, updates: tuple[Update, ...]) -> None:
        """Check the limits on the updates that the node has made. Received or recovered groups may merge."""
        count = size = 0
        for update in updates:
            if update.joined and update.origin == self._seen.logged.origin and update.seq > self._recovered:
                count, size = count + 1, size + len(_encode(update.value))
                fits = count < self._core.config.joined_updates_max and size <= JOINED_BYTES_MAX
                by_design(fits, "the group of updates joined to {} exceeded its limit", update.dot)
            else:
                count = size = 0

    def _check_size(self, items: Sequence[Any]) -> None:
        if len(items) > 1 and sum(map(len, map(_encode, items))) > self._core.config.message_bytes_max:
            departs("the node exceeded `message_bytes_max` with a message that it could have split")

    def check_queued(self) -> None:
        seen, core = self._seen, self._core
        if self.members and not core.membership.news:
            departs(f"the node dropped its news about {min(self.members)} before it had sent it often enough")
        if self.updates and not core.replica.news:
            for dot, token in [*self.updates.items()]:
                if token > seen.stored:
                    break
                by_design(dot not in seen.logged.live, "the node neither sent nor queued update {}", dot)
                del self.updates[dot]
        if GOSSIP not in seen.timers and (core.membership.news or core.replica.news):
            by_design(not seen.living(core.members.near), "the node had news, but no `gossip` timer")

    def check_round(self) -> None:
        """Check a step of the ``gossip`` timer."""
        seen, core = self._seen, self._core
        self.check_queued()
        by_design(
            len({send.to for send in seen.sends}) <= core.config.gossip_nodes,
            "the node gossiped to more peers than `gossip_nodes`",
        )
        is_idle = (
            len(seen.sends) < core.config.gossip_nodes
            and (core.membership.news or core.replica.news)
            and len(seen.sends) < len(seen.living(core.members.near))
        )
        seen.expect(not is_idle, "send its news to `gossip_nodes` peers when its `gossip` timer fired")
