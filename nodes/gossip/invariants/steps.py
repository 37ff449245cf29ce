"""Follows a run: checks each step, and now and then rehearses a restart."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Sequence
from functools import partial
from typing import Any

from nodes.description import WatchesSyncs
from nodes.gossip.core import Gossip
from nodes.gossip.detector import PROBE
from nodes.gossip.invariants.node import Node
from nodes.gossip.invariants.observed import NODES_MAX, Cluster
from nodes.gossip.invariants.rehearsal import Rehearsal
from nodes.gossip.invariants.tables import LIMITS
from nodes.invariants.declared import Step
from nodes.invariants.tables import Tables
from nodes.kernel import Effect, Now, Receive, Request, Start, Timer

FIRST_REHEARSAL_STEP, REHEARSAL_STEPS = 160, 600
"""A rehearsal costs as much as checking 200 steps. The gaps grow with the run, so a long one pays little for them."""
PAST_MAX = 200
"""how many of a node's events a rehearsal chooses from"""
UPDATES_MAX = 400
"""a run with more updates has no further rehearsals"""


class Steps(WatchesSyncs):
    """Checks each step of a run against the protocol's rules.

    ``is_embedded``: whether gossip is part of a node with its own rules for compaction, access and timestamps.
    """

    def __init__(self, *, is_embedded: bool = False) -> None:
        self._cluster = Cluster(is_embedded=is_embedded)
        self._nodes: dict[str, Node] = {}
        self._past: dict[str, deque[Receive | Request]] = defaultdict(partial(deque, maxlen=PAST_MAX))
        self._tables = Tables(LIMITS)
        self._steps = 0
        self._rehearsal_step = FIRST_REHEARSAL_STEP

    def __call__(self, node: str, core: Gossip, event: Any, effects: Sequence[Effect], now: Now) -> None:
        kind = type(event)
        if kind is Start:
            self._cluster.has_losses |= node in self._nodes and not event.recovered
            self._nodes[node] = Node(core, self._cluster, event.recovered)
        self._nodes[node].step(event, effects, now)
        if kind is Timer and event.name == PROBE:
            self._tables.tick(core, Step(node, event, now.monotonic_ns), len(core.members.names))
        self._steps += 1
        # A subclass may need more than its settings to be copied.
        if (
            (kind is Receive or kind is Request)
            and type(core) is Gossip
            and 1 < len(core.members.names) <= NODES_MAX
        ):
            self._past[node].append(event)
            if self._steps >= self._rehearsal_step and len(self._cluster.made.updates) <= UPDATES_MAX:
                self._rehearsal_step = self._steps + REHEARSAL_STEPS + self._steps // 4
                Rehearsal(self._nodes[node], self._past[node], self._tables).check()

    def synced(self, node: str, token: int) -> None:
        self._nodes[node].data.synced(token)
