"""Plays rounds: takes steps from a list or from the search, and makes the deliveries between them."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Container, Iterable
from typing import Protocol

from msgspec.structs import replace

from harness.planning.random_streams import mix
from harness.sim.rounds.manual_cluster import US, ManualCluster, Moment, Parts, in_words
from nemeses.steps import AT_ONCE, TICK_NS, Step

CLIENT_DELAY_NS = 300
"""the time between a client and a node. A request arrives before the next tick"""
ROUND_MAX = 400
"""After this many deliveries, or more in a large cluster, the next step is due: some protocols never fall silent."""


class Source(Protocol):
    """Where steps come from."""

    planned: deque[Step]

    def plan(self, now_us: int) -> None:
        """Add to ``planned``, which is empty, unless there are no more steps."""
        ...

    def interrupts(self, moment: Moment, nth: int) -> bool:
        """Return whether the first of ``planned`` is to be taken at this ``nth`` occurrence of a moment."""
        ...


class Script:
    """Steps that were written down."""

    def __init__(self, steps: Iterable[Step]) -> None:
        self.planned = deque(steps)

    def plan(self, now_us: int) -> None:
        """Add nothing."""

    def interrupts(self, moment: Moment, nth: int) -> bool:
        awaited = self.planned[0].when if self.planned else ""
        return awaited.startswith(moment[1]) and awaited == in_words(moment, nth)


class Player:
    """Takes one step or makes one delivery at each tick, until ``close``. ``taken`` repeats that as a ``Script``.

    The kinds of step in ``without`` count as impossible.
    """

    def __init__(
        self, parts: Parts, source: Callable[[ManualCluster], Source], without: Container[str] = ()
    ) -> None:
        self._without = without
        self.cluster = ManualCluster(parts, self._wake)
        self.taken: list[Step] = []
        self._source = source(self.cluster)
        self._world = parts.world
        self._origin_ns = parts.world.time
        self._deliveries_max = max(ROUND_MAX, 4 * len(parts.nodes) ** 2)
        self._batch_ns = parts.batch_ns
        self._handled_ns = 0
        """by this time, the nodes have handled all that was delivered"""
        self._deliveries = 0
        """since the last step or timer"""
        self._moments: dict[Moment, int] = {}
        """how often each has occurred since the last step"""
        self._is_waiting = True
        self._tick_number = 0
        """the number of the one planned tick that still counts"""
        self._wake()

    def close(self) -> None:
        self._tick_number += 1
        self.cluster.close()

    def _wake(self) -> None:
        """Plan a tick, as a client or another fault has made a node act between two steps."""
        if self._is_waiting:
            self._is_waiting = False
            self._tick_number += 1
            self._world.at(self._on_grid(self._world.time + TICK_NS), self._tick, self._tick_number)

    def _on_grid(self, time_ns: int) -> int:
        """Round up to a time that a step can state."""
        return time_ns + (self._origin_ns - time_ns) % US

    def _tick(self, number: int, _: None) -> None:
        if number != self._tick_number:
            return
        self._is_waiting = False
        world = self._world
        next_ns: int | None
        if self._continue_round():
            next_ns = world.time
        elif world.time < self._handled_ns:
            next_ns = self._handled_ns
        else:
            next_ns = self._begin_round()
        if next_ns == world.time:
            next_ns = world.time + TICK_NS
            self._handled_ns = next_ns + self._batch_ns
        else:
            self._is_waiting = True
        if next_ns is not None:
            world.at(next_ns, self._tick, number)

    def _continue_round(self) -> bool:
        """Make the next delivery, or take a step that interrupts the round. Return False if the round is over."""
        cluster = self.cluster
        source = self._source
        while source.planned and source.planned[0].when == AT_ONCE:
            if self._take():
                return True
        while cluster.passed:
            if self._is_interrupted(cluster.passed.popleft()):
                return True
        delivery = cluster.next_delivery()
        if delivery is None or self._deliveries >= self._deliveries_max:
            return False
        if not self._is_interrupted(delivery[:3]):
            self._deliveries += 1
            cluster.deliver(cluster.queue.popleft())
        return True

    def _is_interrupted(self, moment: Moment) -> bool:
        """Take the step that waits for this moment, if there is one."""
        nth = self._moments[moment] = self._moments.get(moment, 0) + 1
        return self._source.interrupts(moment, nth) and self._take()

    def _begin_round(self) -> int | None:
        """Return the time of the next timer or step, if there is one. If it is due, fire or take it."""
        now = self._world.time
        if self.cluster.run_until_ns and (due := self._fire_in_order()) is not None:
            return due
        planned = self._source.planned
        while True:
            if not planned:
                self._source.plan((now - self._origin_ns) // US)
            if not planned:
                return None
            due = self._origin_ns + planned[0].at_us * US
            if due > now:
                return due
            if planned[0].when:  # its moment has not come
                planned[0] = replace(planned[0], when="")
            if self._take():
                return now

    def _fire_in_order(self) -> int | None:
        """Return the time of the next timer of a step ``run``, if there is one. If it is due, fire it."""
        cluster = self.cluster
        first = None
        due = cluster.run_until_ns
        for number, node in enumerate(cluster.nodes.values()):
            for earliest, spread, name in () if node.name == cluster.resting else node.timers.pending():
                if spread and earliest < due:
                    earliest += _random_delay(number, earliest, spread)  # noqa: PLW2901
                if earliest < due:
                    due = earliest
                    first = node, name
        if first is None:
            cluster.run_until_ns = 0
            return None
        if due > self._world.time:
            return due + (cluster.run_until_ns - due) % cluster.stride_ns
        self._deliveries = 0
        first[0].timers.fire(first[1])
        return self._world.time

    def _take(self) -> bool:
        """Take the first planned step. If it is impossible, leave no trace of it, and return False."""
        planned = self._source.planned
        step = planned.popleft()
        while step.do in self._without or not self.cluster.perform(step):
            if not planned or planned[0].when != AT_ONCE:
                return False
            step = replace(planned.popleft(), when=step.when)
        self._deliveries = 0
        self._moments.clear()
        self.taken.append(replace(step, at_us=(self._world.time - self._origin_ns) // US))
        return True


def _random_delay(node_number: int, earliest: int, spread: int) -> int:
    """Return the random part of a timer's delay. It depends on no stream, so it seldom changes during shrinking."""
    return mix((earliest // spread << 16) + node_number) * spread >> 64
