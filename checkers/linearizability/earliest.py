"""Binary search for the shortest non-linearizable prefix of one key's history."""

from __future__ import annotations

import numpy as np

from checkers.linearizability.budget import Budget, BudgetExceededError
from checkers.linearizability.engines import INVALID, UNKNOWN, Engine
from checkers.linearizability.objects import CRASHED, Objects
from checkers.models import Model

EFFORT = 3_000_000
"""how many configurations to explore for one key; a limit of time would not give the same result everywhere"""


def first_impossible(objects: Objects, model: Model, engine: Engine, position: int, budget: Budget) -> int:
    """Return the position of the earliest completion at which the history stops being linearizable.

    ``position`` is a known upper bound. If the budget runs out, the best bound so far is returned.
    """
    if engine.exact:
        return position
    ends = np.sort(objects.end[objects.end != CRASHED])
    # Binary search works because every extension of a non-linearizable prefix is non-linearizable.
    low, high = 0, int(np.searchsorted(ends, position))
    part = budget.counted(EFFORT)
    looks = 0
    while low < high:
        looks += 1
        # The first violation is usually at ``high`` itself, which one probe at ``high - 1`` confirms. Every third
        # probe bisects, to keep the worst case logarithmic.
        at = high - 1 if looks % 3 else (low + high) // 2
        prefix = objects.until(int(ends[at]))
        try:
            budget.charge(len(prefix.begin), 0)
        except BudgetExceededError:
            return int(ends[high])
        status, positions, _ = engine.decide(prefix, model, part)
        if status[0] == UNKNOWN:
            budget.spent = part.spent
            return int(ends[high])
        if status[0] == INVALID:
            high = int(np.searchsorted(ends, min(positions[0], ends[at])))
        else:
            low = at + 1
    return int(ends[low])
