"""Decides when a new member has caught up with the log enough to become a voter (Raft thesis 4.2.1)."""

from __future__ import annotations

ROUNDS_MAX = 10
PATIENCE = 10
"""a new member that gets no part of the log in this many election time-outs is too slow"""


class CatchUp:
    """A tracker of a new member's catch-up progress (Raft thesis 4.2.1).

    Each round replicates the entries that the leader had when the round began. The member has caught up once a round
    completes within an election timeout.
    """

    __slots__ = ("_began_ns", "_had", "_moved_ns", "_rounds", "_target", "at")

    def __init__(self, at: int, target: int, now_ns: int) -> None:
        self.at = at
        """the log index of the configuration that made the new member a learner"""
        self._target = target
        self._began_ns = self._moved_ns = now_ns
        self._had = (0, 0)
        self._rounds = 1

    def judge(self, has: tuple[int, int], last_index: int, now_ns: int, election_ns: int) -> bool | None:
        """Return True if the member has caught up, False if it is too slow, and None if it needs more time.

        ``has``: (index of the last entry that the member has, how many bytes of a snapshot it has received).
        """
        if has != self._had:
            self._had, self._moved_ns = has, now_ns
        if has[0] >= self._target:
            if now_ns - self._began_ns <= election_ns:
                return True
            self._target, self._began_ns = last_index, now_ns
            self._rounds += 1
        if self._rounds > ROUNDS_MAX or now_ns - self._moved_ns > PATIENCE * election_ns:
            return False
        return None
