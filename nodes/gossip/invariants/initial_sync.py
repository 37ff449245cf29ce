"""The rules of the initial sync."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.design_choices import departs
from nodes.gossip.core import PUSH_PULL, Gossip
from nodes.gossip.initial_sync import age_max_ms
from nodes.gossip.invariants.observed import Observed, by_design, require
from nodes.gossip.invariants.specification import GONE, covers, merge
from nodes.gossip.messages import (
    Compare,
    Have,
    Missing,
)
from nodes.gossip.outbox import MS
from nodes.kernel import (
    Now,
    Receive,
    Start,
    Timer,
)


class InitialSync:
    """The checks of when a node that has started empty begins to serve."""

    def __init__(self, core: Gossip) -> None:
        self._core = core
        self._offers: dict[str, Have] = {}
        """peer that has data -> the version vector that it last showed"""
        self._said_ms: dict[str, int] = {}
        """node -> when it last said itself that it is empty"""
        self._reported_ms: dict[str, int] = {}
        """node -> when it was last empty according to anybody"""
        self._rounds = self._now_ms = 0
        self._continued: Have = {}
        """where the truncated responses have ended"""

    def step(self, event: Any, now: Now) -> None:
        self._now_ms = now_ms = now.monotonic_ns // MS
        if type(event) is Start or (type(event) is Timer and event.name == PUSH_PULL):
            self._rounds += 1
        elif type(event) is Receive and type(message := event.message) is Compare:
            if not message.syncing:
                self._offers[event.src] = message.have
                self._said_ms.pop(event.src, None)
                self._reported_ms.pop(event.src, None)
                return
            self._offers.pop(event.src, None)
            if self._core.members.is_listed(event.src):
                self._said_ms[event.src] = self._reported_ms[event.src] = now_ms
            for name, age_ms in zip(message.also_syncing, message.ages_ms, strict=True):
                self._reported_ms[name] = max(now_ms - age_ms, self._reported_ms.get(name, now_ms - age_ms))

    def _has_waited(self) -> bool:
        """Return whether the node has asked for data throughout a probe interval."""
        return self._rounds * self._core.config.gossip_interval_ms > self._core.config.probe_interval_ms

    def _empty(self, when_ms: dict[str, int]) -> set[str]:
        """Return this node and those that were empty so recently that they still count."""
        oldest_ms = self._now_ms - age_max_ms(self._core.config, len(self._core.members.names))
        return {self._core.id, *(name for name, ms in when_ms.items() if ms >= oldest_ms)}

    def _are_most(self, empty: set[str]) -> bool:
        """Return whether these are a majority of all nodes, or of both the current members and their founders."""
        members = self._core.members

        def most_of(group: Sequence[str]) -> bool:
            return not group or len(empty.intersection(group)) > len(group) // 2

        current = [name for name in members.names if name in empty or not members.has_left(name)]
        return most_of(members.names) or (
            most_of(current) and most_of([*filter(members.is_founder, current)])
        )

    def check_ended(self, have: Have) -> None:
        members, empty = self._core.members, self._empty(self._reported_ms)
        ahead = [peer for peer, offer in self._offers.items() if not covers(have, offer.items())]
        for peer in ahead:
            if members.of(peer)[1] not in GONE:
                raise AssertionError(
                    f"the node ended its initial sync without the data that {peer} had offered"
                )
        has_data = len(ahead) < len(self._offers)
        require(
            has_data or self._are_most(empty),
            "the node ended its initial sync without copying a peer's data or confirming that a majority of "
            "nodes had no data",
        )
        silent = {*members.names} - empty - self._offers.keys()
        if has_data:
            silent = {name for name in silent.intersection(members.near) if members.of(name)[1] not in GONE}
        if silent and not self._has_waited():
            departs(f"the node ended its initial sync before {min(silent)} had time to respond")

    def check_continued(self, seen: Observed, src: str, response: Missing) -> None:
        """Check that a duplicate of a truncated response does not multiply the transfer."""
        end = [update.dot for update in response.updates[-1:]]
        if covers(self._continued, end):
            by_design(not seen.sent(Compare, src), "the node asked twice for the rest of a response")
        merge(self._continued, end)

    def check_pending(self, seen: Observed) -> None:
        """Check a round after which the node still waits."""
        ahead = [peer for peer, offer in self._offers.items() if not covers(seen.logged.have, offer.items())]
        if self._has_waited() and not seen.living(ahead):
            seen.expect(len(ahead) == len(self._offers), "end its initial sync after it had caught up")
            is_new = self._are_most(self._empty(self._said_ms))
            by_design(
                not is_new,
                "the node kept waiting for its initial sync, although a majority had reported having no data",
            )
