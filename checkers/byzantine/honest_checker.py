"""The base class of BFT checkers, which trust only the traces of honest members."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

import msgspec

from checkers.byzantine.signatures import Chain
from checkers.history import MalformedHistoryError, Op
from checkers.honest_trace import LYING, ByzantineFilter
from checkers.record import TraceEvent
from checkers.stepwise import Disturbances, Stepwise, names


class HonestChecker(Stepwise):
    """A checker that uses only the events of honest members. ``handlers`` maps each kind of event to its handler.

    Events are ignored until a ``started`` event has supplied the cluster's public keys. A member's events are also
    ignored once a fault makes it lie, or if it is listed in the option ``byzantine``.
    """

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self.liars = frozenset(names(self.options, "byzantine"))
        self.filter = ByzantineFilter()
        self.disturbances = Disturbances()
        self.chain: Chain | None = None
        self.handlers: dict[str, Callable[[TraceEvent], None]] = {"started": self._started}

    def observe(self, op: Op) -> None:
        self.disturbances.observe(op)

    def observe_trace(self, event: TraceEvent) -> None:
        take = self.handlers.get(event.kind)
        if take is None and event.kind != LYING:
            return  # fast path: no handler for this kind of event
        if not self.filter.accepts(event.node, event.kind) or event.node in self.liars:
            return
        if take is None or (self.chain is None and "chain" not in event.data):
            return
        try:
            take(event)
        except msgspec.ValidationError as e:
            raise MalformedHistoryError(
                f"trace event {event.index}: {event.kind} of {event.node}: {e}"
            ) from e

    def _started(self, event: TraceEvent) -> None:
        if self.chain is None and "chain" in event.data:
            self.chain = msgspec.convert(event.data, Chain)
