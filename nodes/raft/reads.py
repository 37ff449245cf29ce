"""Reads that bypass the log (thesis 6.4): a majority confirms the leader as of the start of a heartbeat round."""

from __future__ import annotations

from collections import deque
from collections.abc import Container

from nodes.raft.messages import PendingRead

TABLE_LIMITS = {"_began": lambda rounds: rounds.number - rounds.confirmed}


class Rounds:
    """A leader's numbered heartbeat rounds. ``contact_ns``: when the last one acknowledged by a majority began."""

    __slots__ = ("_answered", "_began", "_lease_after", "_others", "confirmed", "contact_ns", "number")

    def __init__(self) -> None:
        self.number = 0
        self.reset(0, 0)

    def reset(self, others: int, now_ns: int) -> None:
        """Reset for a new leader, which needs acknowledgements from ``others`` peers for a majority."""
        self._others = others
        self._answered: dict[str, int] = {}
        self._began: deque[tuple[int, int]] = deque()
        self.confirmed = 0
        """number of the last round that a majority answered; 0: none yet"""
        self.contact_ns = now_ns
        self.revoke_lease()

    def change(self, voters: Container[str], others: int) -> None:
        """Switch to a new set of voters. A majority now needs acknowledgements from ``others`` peers."""
        self._others = others
        self._answered = {peer: number for peer, number in self._answered.items() if peer in voters}
        self._count()
        self.revoke_lease()  # it was granted by a majority of the old voters

    def revoke_lease(self) -> None:
        """Let only rounds that begin after this call grant a lease."""
        self._lease_after = self.number

    def grants_lease(self, now_ns: int, lease_ns: float) -> bool:
        return self.confirmed > self._lease_after and now_ns - self.contact_ns < lease_ns

    def begin(self, now_ns: int) -> None:
        self.number += 1
        self._began.append((self.number, now_ns))
        self._count()

    def answer(self, peer: str, number: int) -> None:
        """Record a peer's acknowledgement of heartbeat round ``number``, which also covers all earlier rounds."""
        if number > self._answered.get(peer, 0):
            self._answered[peer] = number
            self._count()

    def answered_by(self, others: int) -> int:
        """Return the latest heartbeat round acknowledged by at least ``others`` peers."""
        if not others:
            return self.number
        numbers = sorted(self._answered.values(), reverse=True)
        return numbers[others - 1] if len(numbers) >= others else 0

    def _count(self) -> None:
        self.confirmed = self.answered_by(self._others)
        while self._began and self._began[0][0] <= self.confirmed:
            self.contact_ns = self._began.popleft()[1]


class Reads:
    """The reads that wait at a leader. One round confirms a whole batch, while the next batch queues up."""

    __slots__ = ("confirming", "queued", "round")

    def __init__(self) -> None:
        self.queued: list[PendingRead] = []
        self.confirming: list[PendingRead] = []
        self.round = 0
        """the heartbeat round that ``confirming`` waits for"""

    def confirm_by(self, number: int) -> None:
        """Make the queued reads wait for the heartbeat round ``number``."""
        self.confirming, self.queued, self.round = self.queued, [], number

    def take_queued(self) -> list[PendingRead]:
        queued, self.queued = self.queued, []
        return queued

    def take_confirming(self) -> list[PendingRead]:
        confirming, self.confirming = self.confirming, []
        return confirming
