"""The rules of the initial sync."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nodes.design_choices import departs
from nodes.gossip.core import PUSH_PULL, Gossip
from nodes.gossip.initial_sync import ASKED_MAX, age_max_ms
from nodes.gossip.invariants.observed import SLACK, Observed, by_design, require
from nodes.gossip.invariants.specification import GONE, covers, merge
from nodes.gossip.messages import (
    Compare,
    Have,
    Missing,
)
from nodes.gossip.outbox import MS
from nodes.gossip.overlay import neighbours
from nodes.kernel import (
    Effect,
    Now,
    Receive,
    Send,
    Start,
    Timer,
)

HOPS = 8
"""over how many nodes the name of an empty one must be able to travel"""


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
        self._asked: set[str] = set()
        self._rounds = self._now_ms = 0
        self._continued: Have = {}
        """where the truncated responses have ended"""

    def step(self, event: Any, effects: Sequence[Effect], now: Now) -> None:
        self._now_ms = now_ms = now.monotonic_ns // MS
        if type(event) is Start or (type(event) is Timer and event.name == PUSH_PULL):
            self._rounds += 1
            self._asked.update(effect.to for effect in effects if type(effect) is Send)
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
        config, nodes = self._core.config, len(self._core.members.names)
        age_ms, hop_ms = age_max_ms(config, nodes), config.probe_timeout_ms + 2 * config.gossip_interval_ms
        by_design(
            HOPS / SLACK <= age_ms / hop_ms <= SLACK * max(HOPS, nodes),
            "the time for which a node counts as empty did not suit the time that its name travels",
        )
        oldest_ms = self._now_ms - age_ms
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
        if not has_data and members.is_founder(members.me) and len(self._asked) < ASKED_MAX:
            for name in neighbours(self._core.config.overlay, members.names, members.me):
                is_spare = not members.is_founder(name) and members.of(name) == (0, "left")
                if is_spare and name in silent and name not in self._asked:
                    departs(
                        f"the node ended its initial sync empty, without asking whether {name} belonged to a cluster"
                    )

    def check_names(self, message: Compare) -> None:
        """Check what the node passes on about other empty nodes."""
        for name, age_ms in zip(message.also_syncing, message.ages_ms, strict=True):
            empty_ms = self._now_ms - age_ms
            # A name from a third node must age in transit, or two nodes could keep it fresh between them.
            if empty_ms != self._said_ms.get(name) and empty_ms >= self._reported_ms.get(name, empty_ms):
                departs(f"the node reported {name} as empty more recently than it could know")
        if self._said_ms and not message.also_syncing and self._core.config.overlay != "mesh":
            by_design(
                len(self._empty(self._said_ms)) == 1,
                "the node passed on none of the empty nodes that it knew",
            )

    def check_continued(self, seen: Observed, src: str, response: Missing) -> None:
        """Check that the node asks for the rest of a truncated response, but not again for a duplicate."""
        end = [update.dot for update in response.updates[-1:]]
        if covers(self._continued, end):
            by_design(not seen.sent(Compare, src), "the node asked twice for the rest of a response")
        else:
            by_design(seen.sent(Compare, src), "the node did not ask for the rest of a truncated response")
        merge(self._continued, end)

    def check_pending(self, seen: Observed) -> None:
        """Check a round after which the node still waits."""
        ahead = [peer for peer, offer in self._offers.items() if not covers(seen.logged.have, offer.items())]
        awaited = seen.living(ahead)
        for peer in awaited:
            if peer not in self._core.members.near:
                seen.expect(seen.sent(Compare, peer), "ask {} for the data that it had offered", peer)
        if self._has_waited() and not awaited:
            seen.expect(len(ahead) == len(self._offers), "end its initial sync after it had caught up")
            is_new = self._are_most(self._empty(self._said_ms))
            by_design(
                not is_new,
                "the node kept waiting for its initial sync, although a majority had reported having no data",
            )
