"""Decides whose turn it is when several failed runs wait for their repetitions, each in its own thread."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from enum import IntEnum
from threading import Condition, get_ident

from harness.campaigns.executing.shared_machine import SharedMachine
from harness.gating.attribution import ObservedRun, RoundTally

FAINT_LEAD = 0.25
"""A schedule with a smaller lead is far from a proof, and gets no precedence over a run that has just failed."""


class Urgency(IntEnum):
    """What a failed run's repetitions can still change, the most urgent first."""

    UNDECIDED = 0
    """The base is not known to have its failure, or the change looks worse."""
    UNFAMILIAR = 1
    """The base has its anomaly, but the nodes repeated other log lines."""
    OLD = 2


@dataclass(eq=False)
class QueuedRun:
    """A failed run in the queue."""

    run: ObservedRun
    arm: str
    """the arm that has failed"""
    urgency: Callable[[QueuedRun], Urgency]
    schedule: RoundTally = field(default_factory=RoundTally)
    """the rounds of the schedule that it is comparing"""
    is_suspect: bool = False
    """whether its failure was not known to be old when it had its first turn"""
    fruitless: int = 0
    """how many of its turns in a row have not shown its failure"""
    pairs: int = 1
    """how many pairs of its runs fit on the machine"""
    has_recurred: bool = False
    """This is true once any of its repetitions has shown its failure."""
    further: list[ObservedRun] = field(default_factory=list)
    """its repetitions that have failed, except those of the base"""
    _release: Callable[[], None] | None = None

    def hold(self, release: Callable[[], None] | None) -> None:
        """Replace its reservation of clusters, which keeps the hunt from taking them between two turns."""
        if self._release is not None:
            self._release()
        self._release = release

    def end_turn(self, *, has_shown_failure: bool) -> None:
        self.has_recurred |= has_shown_failure
        self.fruitless = 0 if has_shown_failure else self.fruitless + 1

    def rank(self) -> tuple[Urgency, float, int, bool]:
        """The schedule that is nearest to a proof goes first, and one that shows nothing lets others pass.

        Among equals, a crash or a wrong result precedes an outage, whose runs are slower and more often starved.
        Old failures take few turns, and keep their order.
        """
        urgency = self.urgency(self)
        if urgency is Urgency.OLD:
            return urgency, 0.0, 0, False
        lead = max(FAINT_LEAD, self.schedule.lead(self.arm))
        return urgency, -lead, self.fruitless, not self.run.is_definite


class RepetitionQueue:
    """A thread that has joined holds the queue's lock, except while it waits for its turn or its runs."""

    def __init__(self) -> None:
        self._changed = Condition()
        self._places: dict[int, QueuedRun] = {}
        """by thread, in the order of arrival"""
        self._next: QueuedRun | None = None

    @property
    def place(self) -> QueuedRun:
        """The calling thread's place."""
        return self._places[get_ident()]

    @contextmanager
    def joined(self, place: QueuedRun) -> Iterator[None]:
        with self._changed:
            self._places[get_ident()] = place
            try:
                yield
            finally:
                del self._places[get_ident()]
                place.hold(None)
                self._choose_next()

    def await_turn(self) -> None:
        """Wait until no other place is more urgent. Runs that a less urgent one has begun go on meanwhile."""
        place = self.place
        self._choose_next()
        if self._next is not place:
            place.hold(None)
        self._changed.wait_for(lambda: self._next is place)

    def _choose_next(self) -> None:
        self._next = min(self._places.values(), key=QueuedRun.rank, default=None)
        self._changed.notify_all()

    @contextmanager
    def executing(self, machine: SharedMachine, clusters: float) -> Iterator[None]:
        """Let others join during the block, and keep so many clusters from the hunt until the next turn."""
        self.place.hold(machine.reserve(clusters))
        self._changed.release()
        try:
            yield
        finally:
            self._changed.acquire()
