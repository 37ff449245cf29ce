"""Decides when a run may start.

Runs on real clusters mostly wait, and each has its own network, so many fit on a machine. They still compete for CPU
and memory, and a system may use a fixed port or path, so a failure beside others is not always the system's fault.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import IntEnum
from itertools import count
from statistics import fmean
from threading import Condition

from harness.errors import UsageError
from harness.executing.capacity import Capacity, Machine, is_observable, most_clusters, saturates
from harness.executing.planned_run import CLUSTERS_MAX
from harness.planning.spec import RunSpec
from harness.planning.system_under_test import SystemUnderTest
from harness.running.recording.resource_use import Use

POLL_S = 0.1
"""A run that waits for room asks again at this interval."""
GAP_S = (0.1, 5.0)
"""The time between the starts of two clusters is within these bounds, unless a start is known to take longer."""
FIRST_GAP_S = 0.5
"""Clusters start this many seconds apart until the use of a run has been measured."""
BUSY_CLUSTERS = 2
"""Even if other programs leave no CPU idle, this many clusters run, provided that they would fit without those."""
UNMEASURED_MAX = 4
"""At most this many clusters run of which no similar one has ended yet."""
OBSERVE_S = 3.0
"""Beyond ``BUSY_CLUSTERS``, such a cluster starts only once the previous one has shown its load for this long."""
HOLD_S = 2.0
"""After a comparison, a search leaves its clusters free for this long, because another usually follows."""


class Priority(IntEnum):
    """No run starts while one with a lower number is waiting."""

    CONFIRMATION = 0
    """A comparison of a failure that a lack of CPU may explain. While it runs, searches start nothing."""
    COMPARISON = 1
    SEARCH = 2


@dataclass(eq=False)
class Ticket:
    """Runs that start together, from their request until their end."""

    specs: Sequence[RunSpec]
    priority: Priority = Priority.SEARCH
    most: int = CLUSTERS_MAX
    """At most this many runs of their kind, simulated or real, may be under way with them."""
    number: int = 0
    """Tickets are numbered in the order of their admission."""
    cores: float = 0.0
    is_measured: bool = True
    is_shared: bool = False
    """Several clusters have run at once, one of them of this ticket."""
    was_saturated: bool = False
    """One of those took all the CPU time that it got, so the others would have starved however few they were."""

    @property
    def is_simulated(self) -> bool:
        return self.specs[0].simulated

    @property
    def size(self) -> int:
        """How many of the runs are under way at once."""
        return min(len(self.specs), self.most)


class Admission:
    """Tracks the runs that are under way on a machine, and limits their number. Any thread may use it.

    ``clusters`` is the number that the user asked for; None means as many as fit. If all runs test one ``system``,
    passing it saves loading each run's.
    """

    def __init__(
        self,
        clusters: int | None = None,
        system: SystemUnderTest | None = None,
        machine: Machine | None = None,
    ) -> None:
        self._machine = machine or Machine()
        self.capacity = Capacity(self._machine)
        self.start_s = 0.0
        """A cluster takes this long to start, if that is known."""
        self.is_closed = False
        """Once this is true, no further run is of any use."""
        self._stated = clusters
        self._system = system
        self._ceiling = CLUSTERS_MAX
        """Failed starts lower this limit."""
        self._changed = Condition()
        self._waiting: list[Ticket] = []
        self._running: list[Ticket] = []
        self._numbers = count(1)
        self._halved_at = 0
        """Tickets with lower numbers began before the limit was last halved, and so say nothing about the new one."""
        self._last_start = self._next_start = self._held_until = -math.inf

    def most(self, spec: RunSpec) -> int:
        """Return how many real clusters like this may run at once, however large the machine is."""
        try:
            if self._stated is None and not is_observable(spec):
                return 1
            return min(self._stated or CLUSTERS_MAX, self._ceiling, most_clusters(spec, self._system))
        except UsageError:  # The run itself will report it.
            return 1

    def at_once(self, spec: RunSpec) -> int:
        """Estimate how many real clusters like this can run at once now."""
        if self._stated is not None:
            return self.most(spec)
        with self._changed:
            capacity = self.capacity
            fitting = capacity.most(spec, running=0)
            if spec.traits.can_starve:
                if_busy = min(BUSY_CLUSTERS, capacity.fitting(capacity.cores_if_idle, spec))
                by_cpu = capacity.fitting(capacity.cores_available, spec)
                fitting = min(fitting, max(1, if_busy, by_cpu))
            return min(fitting, self.most(spec))

    @property
    def is_saturated(self) -> bool:
        """Whether a run is under way that takes all the CPU time that it gets."""
        with self._changed:
            return any(saturates(spec) for ticket in self._running for spec in ticket.specs)

    def has_room(self, ticket: Ticket) -> bool:
        """Return whether it is the ticket's turn, and its runs fit beside those that are under way."""
        with self._changed:
            self.capacity.sample(sum(running.cores for running in self._running))
            rivals = [other for other in self._waiting if other.is_simulated == ticket.is_simulated]
            first = min([*rivals, ticket], key=lambda rival: rival.priority)
            if self.is_closed or first is not ticket or self._must_yield(ticket):
                return False
            others = self._running_like(ticket)
            if not others:
                return True
            runs = sum(each.size for each in (ticket, *others))
            if runs > min(each.most for each in (ticket, *others)):
                return False
            if ticket.is_simulated:
                return True
            is_due = self._machine.now() >= self._next_start
            return is_due and (self._stated is not None or self._fits(ticket, others, runs))

    def _running_like(self, ticket: Ticket) -> list[Ticket]:
        return [other for other in self._running if other.is_simulated == ticket.is_simulated]

    def _must_yield(self, ticket: Ticket) -> bool:
        is_confirming = any(other.priority is Priority.CONFIRMATION for other in self._running)
        is_held = is_confirming or self._machine.now() < self._held_until
        return is_held and ticket.priority is Priority.SEARCH

    def _fits(self, ticket: Ticket, others: Sequence[Ticket], clusters: int) -> bool:
        capacity, spec = self.capacity, ticket.specs[0]
        if clusters > capacity.most(spec, running=clusters - ticket.size):
            return False
        if not spec.traits.can_starve:
            return True
        taken = sum(other.cores for other in others)
        if clusters <= BUSY_CLUSTERS:
            return ticket.size <= capacity.fitting(capacity.cores_if_idle - taken, spec)
        if not (capacity.similar_uses(spec) or self._fits_unmeasured(ticket, others)):
            return False
        return ticket.size <= capacity.fitting(capacity.cores_available - taken, spec)

    def _fits_unmeasured(self, ticket: Ticket, others: Sequence[Ticket]) -> bool:
        """Assume that a cluster of unknown need is like the running ones, and that these cause all the load."""
        capacity = self.capacity
        unmeasured = ticket.size + sum(other.size for other in others if not other.is_measured)
        if unmeasured > UNMEASURED_MAX * capacity.machines:
            return False
        is_observed = self._machine.now() >= self._last_start + OBSERVE_S / capacity.machines
        return is_observed and capacity.bears_growth(1 + ticket.size / sum(other.size for other in others))

    def try_admit(self, ticket: Ticket) -> bool:
        """Count the ticket's runs as under way if there is room for them, and return whether there was."""
        with self._changed:
            if not self.has_room(ticket):
                return False
            ticket.number = next(self._numbers)
            self._running.append(ticket)
            if not ticket.is_simulated:
                self._note_start(ticket)
            return True

    def _note_start(self, ticket: Ticket) -> None:
        spec = ticket.specs[0]
        ticket.cores = ticket.size * self.capacity.cores_needed(spec)
        ticket.is_measured = bool(self.capacity.similar_uses(spec))
        tickets = self._running_like(ticket)
        if sum(each.size for each in tickets) > 1:
            is_saturated = self.is_saturated
            for each in tickets:
                each.is_shared = True
                each.was_saturated |= is_saturated
        self._last_start = self._machine.now()
        if spec.traits.can_starve:
            self._next_start = self._last_start + ticket.size * self._gap_s(spec) / self.capacity.machines

    def _gap_s(self, spec: RunSpec) -> float:
        """Return the time between two starts on one machine, which is how long a start keeps its CPUs busy."""
        shortest_s, longest_s = GAP_S
        cores = self.capacity.cores
        uses = self.capacity.similar_uses(spec)
        if not uses:
            return max(min(FIRST_GAP_S, longest_s), self.start_s / cores)
        run_cpu_s = fmean(use.cpu_s for _, use in uses)
        busy_s = min(self.start_s or longest_s * cores, run_cpu_s)  # A start needs no more than a whole run.
        return max(shortest_s, busy_s / cores)

    def enqueue(self, ticket: Ticket) -> None:
        """Give a ticket its place in the queue. Call ``await_turn`` next."""
        with self._changed:
            self._waiting.append(ticket)

    def await_turn(self, ticket: Ticket, is_cancelled: Callable[[], bool]) -> bool:
        """Wait until an enqueued ticket is admitted. Return False if it never will be."""
        with self._changed:
            try:
                while not (self.is_closed or is_cancelled()):
                    if self.try_admit(ticket):
                        return True
                    self._changed.wait(POLL_S)
                return False
            finally:
                self._waiting.remove(ticket)
                self._changed.notify_all()

    def release(self, ticket: Ticket) -> None:
        """Note that a ticket's runs have ended, unless that is known."""
        with self._changed:
            if ticket not in self._running:
                return
            self._running.remove(ticket)
            if ticket.priority is not Priority.SEARCH and not ticket.is_simulated:
                self._held_until = self._machine.now() + HOLD_S
            self._changed.notify_all()

    def learn(self, ticket: Ticket, spec: RunSpec, use: Use) -> None:
        """Note what one of a ticket's runs has used."""
        with self._changed:
            self.capacity.add_use(spec, use)
            if ticket.is_shared and not ticket.was_saturated:
                self.capacity.adapt(was_starved=use.is_starved)

    def halve(self, ticket: Ticket) -> bool:
        """Halve the limit because a cluster failed to start beside others, and return whether the limit fell."""
        with self._changed:
            if ticket.number < self._halved_at:
                return False
            limit = self.at_once(ticket.specs[0])
            self._ceiling = max(1, limit // 2)
            self._halved_at = next(self._numbers)
            return self._ceiling < limit

    def recover(self, ticket: Ticket, clusters: int = 1) -> None:
        """Raise a halved limit by ``clusters``, unless the ticket began before the last halving."""
        with self._changed:
            if ticket.number > self._halved_at:
                self._ceiling = min(CLUSTERS_MAX, self._ceiling + clusters)

    def displaced_s(self, spec: RunSpec, use: Use) -> float:
        """Return how much time a run took from clusters like ``spec``, by using more than its share of the CPUs."""
        fair_cores = self.capacity.cores * self.capacity.machines / self.at_once(spec)
        return max(0.0, use.cpu_s / fair_cores - use.elapsed_s)

    def in_words(self, spec: RunSpec) -> str:
        """Say how many clusters like this run at once, and what one uses."""
        clusters = self.at_once(spec)
        pace = "one cluster at a time" if clusters == 1 else f"{clusters} clusters at once"
        uses = self.capacity.similar_uses(spec)
        if self._stated is not None or self.most(spec) == 1 or not uses:
            return pace
        _, use = uses[0]
        return (
            f"up to {pace}, because one cluster used {use.load:.2f} CPUs and {use.memory_mb} MB "
            "(override with --clusters)"
        )
