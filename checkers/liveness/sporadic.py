"""Estimates how often requests fail whatever their key, to tell a dead key from an unlucky one.

The estimate is the share of successes that follow a failure of the same kind of request, on the same key at the same
node. If errors are random, that is their rate. Dead keys, dead nodes and backups hardly raise it, however often they
fail, because they seldom succeed afterwards.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import NamedTuple


class Tally(NamedTuple):
    """How many ``successes`` followed another request, and how many of them were ``recoveries`` from a failure."""

    successes: int = 0
    recoveries: int = 0

    def rate_since(self, earlier: Tally) -> float:
        return (self.recoveries - earlier.recoveries) / max(1, self.successes - earlier.successes)


class SporadicErrors:
    """The errors of one kind of request."""

    def __init__(self) -> None:
        self.tally = Tally()
        self._has_failed: dict[Hashable, bool] = {}

    def add(self, node: str | None, key: Hashable, *, failed: bool) -> None:
        had_failed = self._has_failed.get((node, key))
        self._has_failed[node, key] = failed
        if not failed and had_failed is not None:
            self.tally = Tally(self.tally.successes + 1, self.tally.recoveries + had_failed)

    def interrupt(self) -> None:
        """Note a change of faults or phases, which explains the recoveries that follow."""
        self._has_failed.clear()

    def chance(self, failures: int, first: Tally, last: Tally) -> float:
        """Return how likely so many failures in a row are, at the rate between two tallies or of the run."""
        rate = max(last.rate_since(first), self.tally.rate_since(Tally()))
        return rate**failures if rate else 0.0
