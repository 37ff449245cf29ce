"""The named timers of a simulated node."""

from __future__ import annotations

from collections.abc import Callable

from harness.planning.random_streams import Stream
from harness.sim.clock_skew import MILLION, SimClock
from harness.sim.event_loop import World
from nodes.kernel import CancelTimer, SetTimer


class SimTimer:
    """A timer that is cheap to reset, because it has at most one live entry in the event queue.

    If the timer was pushed back, the entry fires early and is rescheduled. The random part of a delay is drawn
    only after its fixed part has elapsed; most timers are reset before then and never need a random number.
    """

    __slots__ = ("armed", "drawn", "earliest", "expired", "generation", "name", "planned", "spread")

    def __init__(self, name: str) -> None:
        self.name = name
        self.armed = False
        self.expired = False
        """whether it has fired, and was neither set nor cancelled since"""
        self.earliest = 0
        self.spread = 0
        self.drawn = False
        self.planned = 0
        """time of the entry in the heap, or 0 if there is none"""
        self.generation = 0


class Timers:
    """The timers of one node. ``fire(name)`` is called when a timer expires according to the node's own clock."""

    def __init__(self, world: World, clock: SimClock, stream: Stream, fire: Callable[[str], None]) -> None:
        self._world = world
        self._clock = clock
        self._stream = stream
        self._fire = fire
        self._timers: dict[str, SimTimer] = {}
        self._is_manual = False

    def set(self, effect: SetTimer) -> None:
        timer = self._timers.get(effect.name)
        if timer is None:
            timer = self._timers[effect.name] = SimTimer(effect.name)
        clock, low = self._clock, effect.delay_ns_min
        spread = effect.delay_ns_max - low
        if clock.rate_ppm:
            low, spread = clock.to_world(low), clock.to_world(spread)
        timer.earliest = earliest = self._world.time + low
        timer.spread = spread
        timer.armed = True
        timer.drawn = timer.expired = False
        if not timer.planned or timer.planned > earliest:
            self._plan(timer, earliest)

    def cancel(self, effect: CancelTimer) -> None:
        timer = self._timers.get(effect.name)
        if timer is not None:
            timer.armed = timer.expired = False

    def expired(self, name: str) -> bool:
        """Return whether a timer that fired while the node was not running is still due."""
        return name in self._timers and self._timers[name].expired

    def rescale(self, before_ppm: int) -> None:
        """Keep the armed timers' deadlines on the node's clock, whose rate was ``before_ppm`` until now."""
        now, old, new = self._world.time, MILLION + before_ppm, MILLION + self._clock.rate_ppm
        for timer in self._timers.values():
            if timer.armed and old != new:
                timer.earliest = now + -(-max(0, timer.earliest - now) * old // new)
                timer.spread = timer.spread * old // new
                self._plan(timer, timer.earliest)

    def clear(self) -> None:
        """Cancel all timers, when the node dies."""
        for timer in self._timers.values():
            timer.generation = -1
        self._timers = {}

    def set_manual(self, is_manual: bool) -> None:
        """Let timers fire only through ``fire``, or by themselves again. The overdue ones then fire at once."""
        self._is_manual = is_manual
        for timer in self._timers.values():
            timer.generation += 1
            timer.planned = 0
            if timer.armed:
                if timer.earliest < self._world.time:
                    timer.spread = max(0, timer.earliest + timer.spread - self._world.time)
                    timer.earliest = self._world.time
                self._plan(timer, timer.earliest)

    def pending(self) -> list[tuple[int, int, str]]:
        """Return each armed timer's earliest time, the spread of its random delay beyond that, and its name."""
        return [(timer.earliest, timer.spread, timer.name) for timer in self._timers.values() if timer.armed]

    def fire(self, name: str) -> bool:
        """Fire a timer if it is armed and its shortest delay has passed. Return whether it fired."""
        timer = self._timers.get(name)
        if timer is None or not timer.armed or timer.earliest > self._world.time:
            return False
        timer.armed = False
        timer.expired = True
        self._fire(name)
        return True

    def _plan(self, timer: SimTimer, time: int) -> None:
        if self._is_manual:
            return
        timer.planned = time
        timer.generation += 1
        self._world.at(time, self._due, timer, timer.generation)

    def _due(self, timer: SimTimer, generation: int) -> None:
        if timer.generation != generation:
            return
        timer.planned = 0
        if not timer.armed:
            return
        if self._world.time < timer.earliest:
            self._plan(timer, timer.earliest)
            return
        if not timer.drawn:
            timer.drawn = True
            extra = self._stream.below(timer.spread + 1)
            if extra:
                timer.earliest += extra
                self._plan(timer, timer.earliest)
                return
        self.fire(timer.name)
