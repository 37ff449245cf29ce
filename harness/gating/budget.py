"""The time that a gate has for one system, and the shares of it that its steps may take."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import NamedTuple

FIRST_TURN_SHARE = 0.25
"""The hunt runs for this share before another question can end the gate."""
HUNT_SHARE = 0.4
"""The hunt gets at least this share, and also the time that other questions leave."""
UPGRADES_SHARE = 0.2
"""Simulated upgrades take at most this share. Real ones are a fixed list of runs."""
SIMULATED_COSTS_SHARE = 0.4
REAL_COSTS_SHARE = 0.2
"""The comparison of costs takes at most these shares. Real ones may take twice that if the hunt has room."""
BASE_CHECKS_SHARE = 0.6
"""If the change edits the checks, this share of the time for hunting goes to a hunt with the base's checks."""
REPETITIONS_SHARE = 1 / 3
REPETITIONS_MIN_S = 30.0
"""All repetitions of failed runs together get this share, but at least this many seconds.

A comparison on which the verdict depends gets its first few rounds even so (attribution.py).
"""
QUESTION_S = 120.0
"""The base is asked for at most this long whether it has a failure."""


class Allowance(NamedTuple):
    """One failure's share of the time for repetitions that is left, so that some remains for the next."""

    share: float
    most_s: float


KNOWN = Allowance(1 / 3, QUESTION_S)
UNKNOWN = Allowance(2 / 3, QUESTION_S)
RISING = Allowance(5 / 6, 170.0)
"""This is for a failure of the base that the change seems to have more often."""


class Budget:
    """So many ``seconds``, which begin now."""

    def __init__(self, seconds: float = math.inf, clock: Callable[[], float] = time.monotonic) -> None:
        self.seconds = seconds
        self.now = clock
        self.until = clock() + seconds
        self._repetitions_s = max(REPETITIONS_SHARE * seconds, REPETITIONS_MIN_S)
        """This much is left for repetitions."""

    @property
    def left_s(self) -> float:
        return self.until - self.now()

    def hunting_s(self, spent_s: float = 0.0) -> float:
        """Return the time for the rest of a hunt that has had ``spent_s``."""
        return max(self.left_s, HUNT_SHARE * self.seconds - spent_s)

    @contextmanager
    def outside(self) -> Iterator[None]:
        """Do not count the time of the block, such as a build."""
        began = self.now()
        yield
        self.until += self.now() - began

    def repetitions_until(self, allowance: Allowance) -> float:
        """Return when the repetitions of a failure must end if they begin now.

        Unless it is known, they may outlast the budget, because they decide whether the change is stopped.
        """
        seconds = min(allowance.most_s, allowance.share * self._repetitions_s)
        if allowance is KNOWN:
            seconds = min(seconds, max(self.left_s, 0.0) + REPETITIONS_MIN_S)
        return self.now() + seconds

    @contextmanager
    def repeating(self) -> Iterator[None]:
        """Count the time of the block as that of repetitions."""
        began = self.now()
        yield
        self._repetitions_s -= self.now() - began
