"""Time and memory limits for linearizability searches."""

from __future__ import annotations

from collections.abc import Callable
from math import inf
from time import perf_counter
from typing import Any, NoReturn

from checkers.columns import Int64
lazy from checkers.linearizability.refutation import Refutation

CONFIGURATION_BYTES = 300
"""how many bytes a configuration of a search is assumed to take; the real number is lower"""
UNBOUNDED = 1 << 60
STRIDE = 1000
"""how many configurations may pass before the clock is read again"""
PATIENCE, PATIENCE_PER_OPERATION = 20_000, 30
"""A search that has explored more configurations of a key goes on only if one pass cannot refute the key. Most
searches end sooner, cost less than that pass, and find the earliest violation."""
IDLE_MAX = 100_000
"""A finished search holds on to its memory, so it is reused only if its longest key had fewer operations."""


class BudgetExceededError(Exception):
    """A search ran out of budget. The message names the limit; the history is linearizable up to ``position``."""

    def __init__(self, why: str) -> None:
        super().__init__(why)
        self.position = -1


class Budget:
    """Limits on a search's time, memory and explored states, fed by ``charge``. ``spent`` names the exceeded one."""

    def __init__(self, seconds: float, megabytes: float, configurations_max: int | None = None) -> None:
        self.configurations_max = configurations_max
        self.seconds = seconds
        self.of = seconds
        """the seconds of the whole budget, for messages; ``seconds`` is less if this is only a part of it"""
        self.megabytes = megabytes
        self.most = int(megabytes * 1_000_000 / CONFIGURATION_BYTES)
        self.configurations = 0
        self.spent = ""
        self._deadline = perf_counter() + seconds
        self._next_look = 0

    @property
    def out_of_time(self) -> str:
        """The reason with which a search ends at its deadline."""
        return f"the time budget of {self.of:g} s ran out"

    def share(self, parts: int) -> Budget:
        """Return a budget with 1/``parts`` of the remaining time and search states."""
        left = self.configurations_max
        if left is not None:
            left = (left - self.configurations) // parts
        return self._part(parts, left)

    def counted(self, configurations_max: int) -> Budget:
        """Return a budget with the remaining time and a limit of ``configurations_max`` search states.

        The deadline is ignored for the first 1000 states, so short histories give the same result on every machine.
        """
        part = self._part(1, configurations_max)
        part._next_look = 1000  # noqa: SLF001 - the same class
        return part

    def _part(self, parts: int, configurations_max: int | None) -> Budget:
        part = Budget(max(self._deadline - perf_counter(), 0.0) / parts, self.megabytes, configurations_max)
        part.of = self.of
        return part

    def charge(self, explored: int, held: int) -> None:
        """Count ``explored`` more states, with ``held`` in memory. Raises BudgetExceededError beyond a limit."""
        self.configurations += explored
        if held > self.most:
            self._ends(f"the memory budget of {self.megabytes:g} MB ran out")
        if self.configurations_max is not None and self.configurations > self.configurations_max:
            self._ends(f"the limit of {self.configurations_max} configurations was reached")
        if self.configurations >= self._next_look:
            self._next_look = self.configurations + 1000
            if perf_counter() > self._deadline:
                self._ends(self.out_of_time)

    def _ends(self, why: str) -> NoReturn:
        self.spent = why
        raise BudgetExceededError(why)


def effort(configurations_max: int, megabytes: float = 1000.0) -> Budget:
    """Create a deterministic budget, which limits the number of search states instead of the time."""
    return Budget(inf, megabytes, configurations_max)


class Allowance:
    """An adapter that lets a compiled search report its work to a ``Budget``. The remaining budget is split evenly
    among the keys still to check.

    The caller must set ``search``; the adapter reads ``search.current`` to learn which key is being checked.
    """

    def __init__(self, budget: Budget, keys: int) -> None:
        self.search: Any = None
        self._budget = budget
        self.keys = keys
        self._key = -1
        self._share = budget
        self._explored = 0
        self._start: Int64 | None = None
        self._refute: Callable[[int], Refutation | None] = lambda _: None
        self._refutations: dict[int, Refutation | None] = {}

    def refute_with(self, start: Int64, refute: Callable[[int], Refutation | None]) -> None:
        """End the search of a key early if ``refute`` succeeds. ``start`` is that of ``Objects``."""
        self._start, self._refute = start, refute

    def refutation(self, key: int) -> Refutation | None:
        if key not in self._refutations:
            self._refutations[key] = self._refute(key)
        return self._refutations[key]

    def _is_long(self, key: int) -> bool:
        """Return whether the search of this key has used up its patience."""
        beyond = self._share.configurations - PATIENCE
        if beyond <= 0 or self._start is None:
            return False
        return bool(beyond > PATIENCE_PER_OPERATION * (self._start[key + 1] - self._start[key]))

    def look(self, explored: int, held: int) -> int:
        """Charge the budget for a search that has visited ``explored`` states in total and uses ``held`` bytes.

        Returns how many more states it may visit before calling again. Raises BudgetExceededError.
        """
        budget = self._budget
        if self.search is not None:
            key = self.search.current
            if key != self._key:
                self._key = key
                # A reused search that explains one key still has the last key of the check before.
                self._share = budget.share(max(1, self.keys - key))
            new = explored - self._explored
            self._explored = explored
            if self._share is not budget:
                budget.configurations += new
            self._share.charge(new, held // CONFIGURATION_BYTES)
            if self._is_long(key) and self.refutation(key):
                raise BudgetExceededError("the key is refuted")
        share = self._share
        if share.configurations_max is None:
            return STRIDE
        return max(1, min(STRIDE, share.configurations_max - share.configurations + 1))
