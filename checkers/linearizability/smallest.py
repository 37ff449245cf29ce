"""Minimization of linearizability counterexamples.

A key's operations are split into groups whose removal cannot introduce a violation (``Engine.groups``). Groups are
then removed for as long as the rest remains non-linearizable.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from enum import Enum
from typing import Any, NamedTuple

import numpy as np

from checkers.columns import Int64
from checkers.linearizability import general_search, register_search, registers
from checkers.linearizability.budget import Budget, BudgetExceededError
from checkers.linearizability.earliest import first_impossible
from checkers.linearizability.engines import INVALID, Engine, Part
from checkers.linearizability.objects import CRASHED, Objects
from checkers.models import Model, thaw

CORE_MAX = 100
"""if the smallest part found has more operations, those around the impossible completion are shown instead"""
EFFORT = 20_000
"""how many configurations to explore to find the possible states before the impossible completion"""
LAST = 1
"""how many items the function ``fewest`` tries at first, from the beginning; then four times as many, and so on"""
TRIED_MAX = 200
"""after this many tries the search ends with the smallest part of the history found so far"""
AROUND = 1000
"""how many operations of a register, before and after the impossible completion, are used to find its states"""


class Extent(Enum):
    """Whether a counterexample's operations alone prove the violation, and whether it lists all possible states."""

    WHOLE = "these operations have no valid order, regardless of the other operations; all possible states are listed"
    ELEMENTS = (
        "these operations have no valid order; only the states that these operations produce are listed"
    )
    SOME = "these operations have no valid order; only some of the possible states are listed"
    NEARBY = "the operations up to that point have no valid order; all possible states are listed"


class Smallest(NamedTuple):
    """A minimized counterexample to linearizability.

    - ``position``: the history index of the first completion that cannot be linearized.
    - ``numbers``: the indexes of the operations involved, in order.
    - ``states``: the object's possible states just before that completion.
    - ``impossible``: the completions that cannot be linearized even if earlier violations are ignored.
    """

    position: int
    numbers: list[int]
    states: list[Any]
    extent: Extent
    impossible: Sequence[int] = ()


def smallest(objects: Objects, model: Model, engine: Engine, position: int, budget: Budget) -> Smallest:
    """Find a counterexample for one key's violation at or before ``position``; minimal if the budget suffices."""
    witness = engine.witness and engine.witness(objects, model, position, budget)
    if witness and witness.numbers:
        return Smallest(witness.position, witness.numbers, list(map(thaw, witness.states)), Extent.SOME)
    position = witness.position if witness else first_impossible(objects, model, engine, position, budget)
    part = _least(objects, model, engine, position, budget)
    if part is None or len(part.numbers) > CORE_MAX:
        states = _states(objects, model, position, budget)
        return Smallest(position, _nearby(objects, model, position), states, Extent.NEARBY)
    numbers = part.numbers.tolist()
    if model.roles is not None:
        impossible, states = register_search.dissect(_around(objects, position, part.numbers), budget)
        return Smallest(position, numbers, list(map(thaw, states)), Extent.WHOLE, impossible)
    some = engine.states and engine.states(objects, position)
    if some is not None:
        return Smallest(position, numbers, list(map(thaw, some)), Extent.SOME)
    found = general_search.decide(part.objects, model, budget.counted(EFFORT))
    ended = part.objects.end[part.objects.end != CRASHED]
    position = int(found.position[0] if found.status[0] == INVALID else ended.max())
    return Smallest(position, numbers, _states(part.objects, model, position, budget), Extent.ELEMENTS)


def _least(objects: Objects, model: Model, engine: Engine, position: int, budget: Budget) -> Part | None:
    """Shrink one key's history as far as the budget allows. None if ``engine`` cannot, or no subset fails."""
    if engine.groups is None:
        return None
    groups = engine.groups(objects, position)
    best: Part | None = None
    least = np.zeros(0, np.int64)
    tries = 0
    culprit = np.flatnonzero(objects.end == position)

    def impossible(some: Int64) -> bool:
        nonlocal best, least, tries
        if np.array_equal(some, least):
            return True
        tries += 1
        if tries > TRIED_MAX:
            raise BudgetExceededError(f"the limit of {TRIED_MAX} subsets was reached")
        part = groups.part(some)
        budget.charge(len(part.numbers), 0)
        found = bool(engine.decide(part.objects, model, budget).status[0] == INVALID)
        if found:
            best, least = part, some
        return found

    with suppress(BudgetExceededError):
        others = groups.members[groups.members != culprit]
        others = fewest(others, lambda some: impossible(np.concatenate((culprit, some))))
        # Every subset tried so far included ``culprit``. Try without it, in case it is not needed for the violation.
        if len(others) and not engine.exact:
            impossible(others)
    return best


def fewest(items: Int64, impossible: Callable[[Int64], bool]) -> Int64:
    """Return a minimal subset of ``items`` for which the predicate ``impossible`` holds, preferring early items."""
    needed = items[:0]
    while not impossible(needed) and len(items):
        count = LAST
        while count < len(items) and not impossible(np.concatenate((needed, items[:count]))):
            count *= 4
        items = items[:count]
        # Usually a single item is all that ``needed`` lacks, and repeated halving finds that item quickly.
        while len(items) > 1:
            half = len(items) // 2
            for part in (items[:half], items[half:]):
                if impossible(np.concatenate((needed, part))):
                    items = part
                    break
            else:
                break
        # Find the shortest prefix of ``items`` that satisfies the predicate: its last item is indispensable.
        low, high = 0, len(items)
        while high - low > 1:
            middle = (low + high) // 2
            if impossible(np.concatenate((needed, items[:middle]))):
                high = middle
            else:
                low = middle
        needed = np.concatenate((needed, items[high - 1 : high]))
        items = items[: high - 1]
    return needed


def _around(objects: Objects, position: int, numbers: Int64) -> Objects:
    """Return a register's history, reduced to the operations ``numbers`` and those near ``position``."""
    if len(objects.begin) <= AROUND:
        return objects
    at = int(np.searchsorted(objects.begin, position))
    near = np.arange(max(at - AROUND, 0), min(at + AROUND, len(objects.begin)))
    last = int(objects.begin[at + AROUND]) if at + AROUND < len(objects.begin) else len(objects.history)
    return registers.groups(objects, last).part(np.union1d(numbers, near)).objects


def _nearby(objects: Objects, model: Model, position: int) -> list[int]:
    """Return the operations concurrent with the one completed at ``position``, and the last update before it."""
    culprit = int(np.flatnonzero(objects.end == position)[0])
    near = (objects.begin < position) & (objects.end >= objects.begin[culprit])
    changes = ~np.isin(objects.f, [at for at, f in enumerate(objects.fs) if f in model.reads])
    before = np.flatnonzero(changes & (objects.end < objects.begin[culprit]))
    near[before[np.argsort(objects.end[before])[-1:]]] = True
    numbers: list[int] = np.flatnonzero(near).tolist()
    return numbers


def _states(objects: Objects, model: Model, position: int, budget: Budget) -> list[Any]:
    """Return the object's possible states just before ``position``, or [] if the budget runs out."""
    try:
        found = general_search.states_before(objects, model, position, budget.counted(EFFORT))
    except BudgetExceededError:
        return []
    return list(map(thaw, found))
