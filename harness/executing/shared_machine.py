"""Divides the clusters that fit on a machine between a campaign and its *guests*: runs that other threads execute."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from threading import Condition


class SharedMachine:
    """Guests come first, and the campaign gets what they neither use nor have reserved.

    ``limit`` is the number of clusters at once. The campaign keeps it up to date.
    """

    def __init__(self, limit: int = 1) -> None:
        self.limit = limit
        self._highest = 0
        self.is_closed = False
        """Once the machine is closed, no further run is of any use."""
        self.has_guests = False
        """This stays true once there has been a guest."""
        self.on_wait: Callable[[float], None] = lambda _seconds: None
        """The campaign's thread calls this with the seconds for which guests have left it without any cluster."""
        self._changed = Condition()
        self._vacancy: Future[None] = Future()
        self._reserved: list[float] = []
        self._waiting: list[tuple[object, int]] = []
        """The waiting guests are in the order of their arrival, each with its number of clusters."""
        self.guests = 0
        """The guests are running this many clusters."""
        self._of_campaign = 0
        self._is_taken = False
        """The campaign has, or waits to have, the machine for a single run."""

    @property
    def capacity(self) -> int:
        """How many clusters guests may have. The limit falls after a campaign's heavy runs, which theirs are not."""
        return max(self.limit, self._highest)

    def close(self) -> None:
        """End all waiting. The campaign stops its runs."""
        with self._changed:
            self.is_closed = True
            self._notify()

    def reserve(self, clusters: float) -> Callable[[], None]:
        """Keep clusters free between the runs of guests, until the returned function is called."""

        def release() -> None:
            with self._changed:
                self._reserved.remove(clusters)
                self._notify()

        with self._changed:
            self._reserved.append(clusters)
        return release

    @contextmanager
    def reserving(self, clusters: float) -> Iterator[None]:
        release = self.reserve(clusters)
        try:
            yield
        finally:
            release()

    @contextmanager
    def guest(self, clusters: int) -> Iterator[None]:
        """Wait until these clusters can start together, and count them during the block."""
        turn = object(), clusters
        with self._changed:
            self.has_guests = True
            self._waiting.append(turn)
            self._changed.wait_for(
                lambda: self.is_closed or (self._waiting[0] is turn and self._fit(clusters))
            )
            self._waiting.remove(turn)
            self.guests += clusters
            self._changed.notify_all()
        try:
            yield
        finally:
            with self._changed:
                self.guests -= clusters
                self._notify()

    def _fit(self, clusters: int) -> bool:
        if self._is_taken:
            return False
        return self._of_campaign + self.guests + clusters <= max(self.capacity, clusters)

    def vacancy(self) -> Future[None]:
        """Return a future that ends when guests next free a cluster."""
        with self._changed:
            if self._vacancy.done() and not self.is_closed:
                self._vacancy = Future()
            return self._vacancy

    def admit(self, running: int, limit: int) -> bool:
        """Count one more cluster of the campaign if it fits beside those ``running``. Without any, wait for that."""
        with self._changed:
            self.limit = limit
            self._highest = max(limit, self._highest)
            self.count(running)
            if not (running or self._has_room()):
                began = time.monotonic()
                self._changed.wait_for(lambda: self.is_closed or self._has_room())
                self.on_wait(time.monotonic() - began)
            is_admitted = self._has_room() and not self.is_closed
            if is_admitted:
                self._of_campaign += 1
            return is_admitted

    def count(self, running: int) -> None:
        """Note how many clusters the campaign has."""
        with self._changed:
            self._of_campaign = running
            self._changed.notify_all()

    def _has_room(self) -> bool:
        wanted = self.guests + sum(clusters for _, clusters in self._waiting)
        return self._of_campaign + max(wanted, sum(self._reserved)) < self.limit

    @contextmanager
    def alone(self) -> Iterator[None]:
        """Let the guests' runs end, and begin no others during the block."""
        with self._changed:
            self._is_taken = True
            began = time.monotonic()
            self._changed.wait_for(lambda: not self.guests)
            self.on_wait(time.monotonic() - began)
        try:
            yield
        finally:
            with self._changed:
                self._is_taken = False
                self._changed.notify_all()

    def _notify(self) -> None:
        self._changed.notify_all()
        if not self._vacancy.done():
            self._vacancy.set_result(None)
