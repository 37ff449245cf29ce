"""Decides whose turn it is when several failed runs wait for their repetitions, each in its own thread."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from enum import IntEnum
from threading import Condition, get_ident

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
    """The base has its failure, and nothing suggests another cause."""


@dataclass(eq=False)
class QueuedRun:
    """A failed run in the queue."""

    run: ObservedRun
    arm: str
    """The run has failed in this arm."""
    urgency_of: Callable[[QueuedRun], Urgency]
    """This function works out the run's urgency, which changes as other runs end."""
    is_compared: Callable[[], bool] = lambda: False
    """This function says whether the versions have been compared for each of the run's failures."""
    schedule: RoundTally = field(default_factory=RoundTally)
    """This counts the rounds of the schedule under which the versions are now being compared."""
    is_suspect: bool = False
    """This is true if the failure was not known to be old when the run had its first turn."""
    fruitless_turns: int = 0
    """This many turns in a row have not shown the failure."""
    pairs_that_fit: int = 1
    """This many pairs of its repetitions fit on the machine at once."""
    turn_s: float = 0.0
    """Its next turn is expected to take this long, which is as long as its last one."""
    failed_repetitions: list[ObservedRun] = field(default_factory=list)
    """These repetitions in the failed arm had an anomaly, which may be another one than the run's."""

    @property
    def urgency(self) -> Urgency:
        return self.urgency_of(self)

    def end_turn(self, *, has_shown_failure: bool) -> None:
        if has_shown_failure:
            self.fruitless_turns = 0
        else:
            self.fruitless_turns += 1

    def rank(self) -> tuple[Urgency, float, int, bool]:
        """Return the key by which the queue is ordered. The run with the lowest key has the next turn.

        Within one urgency, the schedule that is nearest to a proof goes first, and one that shows nothing lets
        others pass. Among equals, a crash or a wrong result precedes an outage, whose runs are slower and more often
        starved. Old failures keep the order of their arrival, but one that has never been compared goes first,
        because it would otherwise need extra time.
        """
        urgency = self.urgency
        if urgency is Urgency.OLD:
            return urgency, 0.0, 0, self.is_compared()
        lead = max(FAINT_LEAD, self.schedule.lead(self.arm))
        return urgency, -lead, self.fruitless_turns, not self.run.is_definite


class RepetitionQueue:
    """Lets the threads that examine failed runs take turns.

    A thread that has joined holds the queue's lock, except while it waits for its turn or its runs.
    """

    def __init__(self) -> None:
        self._changed = Condition()
        self._queued_by_thread: dict[int, QueuedRun] = {}
        """The runs are in the order of their arrival."""
        self._next: QueuedRun | None = None
        """This run has the next turn."""

    @property
    def own_run(self) -> QueuedRun:
        """The run with which the calling thread has joined."""
        return self._queued_by_thread[get_ident()]

    @contextmanager
    def joined(self, queued: QueuedRun) -> Iterator[None]:
        """Keep the calling thread's run in the queue during the block."""
        with self._changed:
            self._queued_by_thread[get_ident()] = queued
            try:
                yield
            finally:
                del self._queued_by_thread[get_ident()]
                self._choose_next()

    def await_turn(self) -> None:
        """Wait until no other run is more urgent. Repetitions that a less urgent one has begun go on meanwhile."""
        queued = self.own_run
        self._choose_next()
        self._changed.wait_for(lambda: self._next is queued)

    def _choose_next(self) -> None:
        self._next = min(self._queued_by_thread.values(), key=QueuedRun.rank, default=None)
        self._changed.notify_all()

    @contextmanager
    def executing(self) -> Iterator[None]:
        """Let others join during the block."""
        self._changed.release()
        try:
            yield
        finally:
            self._changed.acquire()
