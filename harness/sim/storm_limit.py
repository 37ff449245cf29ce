"""Detects message storms by limiting the events that a simulated node may handle per virtual second.

A storm would otherwise run forever and exhaust memory. Once a node exceeds the limit, the next ``SAMPLE`` events are
summarized in a ``storm`` trace event, and all nodes are halted. The limit uses virtual time, so it is deterministic.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Any

import msgspec

from harness.planning.spec import SECOND, RunSpec
from nemeses.steps import TICK_NS
from nemeses.types.request import BURST
from nodes.kernel import Event, Receive, Request, Timer

EVENTS = 10_000
EVENTS_AN_OPERATION = 20
"""The limit grows by this many events for each node and each operation that clients may start in a second. In correct
systems a node handles about one event for an operation.
"""
EVENTS_IN_ROUNDS = 2 * SECOND // TICK_NS
"""In rounds, no latency slows an exchange down. Each tick may bring a node a message, and the end of its batch."""
SAMPLE = 20_000
SHOWN_MAX = 8
"""the trace shows at most this many kinds of messages, the most frequent first"""


def limit(spec: RunSpec) -> int:
    """Return how many events a node may handle in a virtual second."""
    at_once = sum(int(fault.parameters.get("clients", 0)) for fault in spec.faults if fault.shape == BURST)
    return EVENTS + int(EVENTS_AN_OPERATION * (spec.rate + at_once) * len(spec.node_names()))


class Budget(msgspec.Struct):
    """A node's event budget: ``left`` events remain of the allowance granted at virtual time ``since`` (ns)."""

    left: int
    since: int = 0


class Pace:
    """Detects message storms: over ``each`` events per node and virtual second. Reports them through ``trace``."""

    def __init__(self, each: int, trace: Callable[[str, str, dict[str, Any]], None]) -> None:
        self.each = each
        self._trace = trace
        self._budgets: list[Budget] = []
        self.stormy = ""
        """the node that went over the limit"""
        self._began = 0
        self._seen: Counter[str] = Counter()
        self._left = SAMPLE

    @property
    def has_reported(self) -> bool:
        """Whether a storm is in the trace. A burst that ends before the sample is complete is not."""
        return not self._left

    def budget(self) -> Budget:
        made = Budget(self.each)
        self._budgets.append(made)
        return made

    def change_limit(self, by: int, time: int) -> None:
        """Raise or lower the limit, and count from ``time`` on."""
        if not self.stormy:
            self.each += by
            for budget in self._budgets:
                budget.left = self.each
                budget.since = time

    def halt(self, node: str) -> None:
        """Let no node handle another event, because ``node`` has failed in a way that ends the run."""
        self.stormy = node
        self._left = 0
        for budget in self._budgets:
            budget.left = 0

    def allows(self, node: str, budget: Budget, event: Event, time: int) -> bool:
        """Return whether a node that has exhausted its event budget may handle ``event``.

        The budget is refilled if it lasted at least one virtual second. Otherwise this is a message storm, and only
        ``SAMPLE`` more events are allowed, for diagnosis.
        """
        if not self.stormy:
            if time - budget.since >= SECOND:
                budget.left, budget.since = self.each - 1, time
                return True
            self.stormy, self._began = node, time
            # Nodes call ``allows`` only when they have spent their budget. Set the budgets of all nodes to 0, so that
            # from now on every event is counted.
            for other in self._budgets:
                other.left = 0
        if self._left:
            self._left -= 1
            self._seen[_describe(node, event)] += 1
            if not self._left:
                self._report_storm(time)
        return self._left > 0

    def _report_storm(self, time: int) -> None:
        seen = sorted(self._seen.items(), key=lambda item: (-item[1], item[0]))
        data = {"limit": self.each, "sample_ns": time - self._began, "seen": dict(seen[:SHOWN_MAX])}
        self._trace(self.stormy, "storm", data)


def _describe(node: str, event: Event) -> str:
    """Describe an event, as in ``n0 sent append_entries to n1``."""
    match event:
        case Receive():
            return f"{event.src} sent {event.message.__struct_config__.tag} to {node}"
        case Request():
            return f"clients asked {node} to {event.body.get('type')}"
        case Timer():
            return f"{node} was woken by its timer {event.name}"
    return f"{node} received a {type(event).__name__.lower()} event"
