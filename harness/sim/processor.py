"""Simulates CPU throttling of a node."""

from __future__ import annotations

from collections.abc import Callable

from harness.sim.event_loop import World

PERIOD_NS = 100_000_000
"""a limited node gets its share anew in each period of this length, as in Linux"""
FULL_PERCENT = 100


class Processor:
    """A simulated CPU with an optional quota: the node runs at the start of each period and is stalled for the
    rest.

    ``is_up`` tells whether the node has a running process. ``go_on`` is called when the node may work again.
    """

    def __init__(self, world: World, is_up: Callable[[], bool], go_on: Callable[[], None]) -> None:
        self._world = world
        self._is_up = is_up
        self._go_on = go_on
        self._percent = FULL_PERCENT
        self._limits = 0
        """Incremented when the limit is set. Scheduled events from older generations are ignored."""
        self.stopped_at: int | None = None
        """when the node used up its share of this period, or None if it has not"""
        self._stopped_ns = 0

    @property
    def limited(self) -> bool:
        return self._percent < FULL_PERCENT

    @property
    def stopped_ns(self) -> int:
        """The total time for which the node was throttled."""
        running = self._world.time - self.stopped_at if self.stopped_at is not None and self._is_up() else 0
        return self._stopped_ns + running

    def limit(self, percent: int) -> None:
        self._percent = percent
        self._limits += 1
        self._continue()
        if self.limited:
            self._begin_period(self._limits)

    def _begin_period(self, limit: int, _: None = None) -> None:
        if limit != self._limits:
            return
        self._continue()
        time = self._world.time
        self._world.at(time + PERIOD_NS * self._percent // FULL_PERCENT, self._stop, limit, None)
        self._world.at(time + PERIOD_NS, self._begin_period, limit, None)

    def _stop(self, limit: int, _: None) -> None:
        if limit == self._limits:
            self.stopped_at = self._world.time

    def _continue(self) -> None:
        if self.stopped_at is None:
            return
        self._stopped_ns = self.stopped_ns
        self.stopped_at = None
        self._go_on()
