"""Filtering of trace events from Byzantine nodes.

A node emits the event ``lying`` when the nemesis makes it Byzantine. All its later events are ignored for the rest of
the run, because its misbehaviour may have corrupted its own state.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import batched, chain

from checkers.faults import HONESTY, faults
from checkers.history import Op
from checkers.record import TraceEvent

LYING = "lying"
"""the trace event of a node on which a Byzantine fault was injected"""
BLOCK_EVENTS = 256


class ByzantineFilter:
    """A trace filter that remembers which nodes have turned Byzantine, so that their later events can be ignored."""

    def __init__(self) -> None:
        self._liars: set[str] = set()

    def accepts(self, node: str, kind: str) -> bool:
        """Process the next trace event, and return False if its node turned Byzantine before it."""
        if node in self._liars:
            return (
                kind == "invariants"
            )  # the simulator's count for the whole run, which it files under any node
        if kind == LYING:
            self._liars.add(node)
        return True

    def accepted(self, events: Sequence[TraceEvent]) -> Sequence[TraceEvent]:
        """Process the next trace events, and return those for which ``accepts`` is true."""
        if not self._liars and LYING not in [event.kind for event in events]:
            return events
        return [event for event in events if self.accepts(event.node, event.kind)]


class HonestTrace:
    """A re-iterable view of a trace that omits the events a node emitted after it turned Byzantine."""

    def __init__(self, trace: Iterable[TraceEvent]) -> None:
        self._trace = trace

    def __iter__(self) -> Iterator[TraceEvent]:
        blocks = batched(self._trace, BLOCK_EVENTS, strict=False)
        return chain.from_iterable(map(ByzantineFilter().accepted, blocks))


def liars(history: Iterable[Op]) -> tuple[str, ...]:
    """Return the nodes that the nemesis made Byzantine at any point in the run."""
    return tuple(sorted({node for f in faults(history) if HONESTY in f.takes for node in f.targets}))
