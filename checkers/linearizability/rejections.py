"""Checks the rejected compare-and-sets of registers that are linearizable without them.

A compare-and-set that found another value is a read whose result is unknown, except that it is not the expected
value. So the key is linearizable if a result can be chosen for each *rejection* such that the fast engines accept the
history. The likeliest results are tried all at once, and bisection finds those that do not fit. A rejection that
fits with no result, even without the other rejections, is a violation. If the choices keep conflicting, the key is
left to the general search.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

import numpy as np

from checkers.columns import Int64
from checkers.linearizability import register_search, zones
from checkers.linearizability.budget import Budget, BudgetExceededError
from checkers.linearizability.engines import (
    DECLINED,
    INVALID,
    UNKNOWN,
    VALID,
    Decisions,
    Engine,
    Witness,
    undecided,
)
from checkers.linearizability.lifetimes import Lifetimes
from checkers.linearizability.objects import CRASHED, NONE, Objects
from checkers.models import Model, Role

CONFLICTS_MAX = 20
"""The search for results gives up when one rejection has conflicted with the choices for others this often."""
CONFLICTING = "no consistent values were found for its rejected compare-and-sets"
OTHER = "some operations are not reads, writes or compare-and-sets of a single register"


class Register:
    """One key, with its positions and values renumbered so that checking it takes no time for other keys."""

    def __init__(self, objects: Objects, budget: Budget) -> None:
        effects = objects.effects
        count = len(objects.begin)
        self._budget = budget
        ranks = np.unique(np.concatenate((objects.begin, objects.end)), return_inverse=True)[1]
        begin, end = ranks[:count], np.where(objects.end == CRASHED, CRASHED, ranks[count:])
        unlike = np.full(count, NONE) if effects.unlike is None else effects.unlike
        all_values = np.concatenate((effects.need, effects.put, unlike, [effects.initial, NONE]))
        values, ids = np.unique(all_values, return_inverse=True)
        ids -= 1  # NONE is the smallest value, and stays -1.
        need, put, self._unlike = ids[: 3 * count].reshape(3, count)
        put = np.where(need == put, NONE, put)
        size, initial = len(values) - 1, int(ids[-2])
        self._case = zones.Case(np.array([0, count]), begin, end, need, put, size, initial, 2 * count)
        self._objects = replace(objects, begin=begin, end=end)
        self._objects.effects = effects._replace(need=need, put=put, size=size, initial=initial)
        self._objects.role_of = np.where(
            objects.role_of == Role.MISMATCH, np.int8(Role.READ), objects.role_of
        )
        self._lifetimes = Lifetimes(self._case)
        rejections = np.flatnonzero(self._unlike != NONE)
        self.rejections: list[int] = rejections[np.argsort(end[rejections])].tolist()
        """the indexes of the rejected compare-and-sets, in the order of their completions"""

    def results(self, rejection: int) -> list[int]:
        """Return each value that a rejection may have found, the likeliest first."""
        begin, end = self._case.begin[rejection], self._case.end[rejection]
        return self._lifetimes.values_during(begin, end, except_for=int(self._unlike[rejection]))

    def fits(self, results: dict[int, int]) -> bool:
        """Return whether the key is linearizable if these rejections read these values, and the others are ignored.

        Raises BudgetExceededError.
        """
        need = self._case.need.copy()
        need[list(results)] = list(results.values())
        self._budget.charge(1 + len(need) // 100, 0)
        status = zones.scanned(self._case._replace(need=need)).status[0]
        if status == DECLINED:
            self._objects.effects = self._objects.effects._replace(need=need)
            objects = self._objects.among(np.flatnonzero((need != NONE) | (self._case.put != NONE)))
            decisions = register_search.decide(objects, objects.model, self._budget)
            status = decisions.status[0]
            if status == UNKNOWN:
                raise BudgetExceededError(decisions.why[0])
        return bool(status == VALID)

    def is_wrong(self, rejection: int) -> bool:
        """Return whether the key had the expected value throughout this rejection, in every possible order."""
        return not any(self.fits({rejection: value}) for value in self.results(rejection))


def _choose(
    register: Register, rejections: Sequence[int], candidates: dict[int, list[int]], chosen: dict[int, int]
) -> int | None:
    """Add a result for each of the ``rejections`` to ``chosen``, or stop at the first that has none and return it.

    A result that fits moves to the front of its ``candidates``.
    """
    likeliest = {rejection: candidates[rejection][0] for rejection in rejections}
    if register.fits(chosen | likeliest):
        chosen |= likeliest
        return None
    if half := len(rejections) // 2:
        stuck = _choose(register, rejections[:half], candidates, chosen)
        return _choose(register, rejections[half:], candidates, chosen) if stuck is None else stuck
    [rejection] = rejections
    values = candidates[rejection]
    for value in values[1:]:
        if register.fits(chosen | {rejection: value}):
            values.remove(value)
            values.insert(0, value)
            chosen[rejection] = value
            return None
    return rejection


def _search(register: Register) -> tuple[int, int]:
    """Return VALID, INVALID or DECLINED, and the wrong rejection or NONE. Raises BudgetExceededError."""
    candidates = {rejection: register.results(rejection) for rejection in register.rejections}
    if wrong := [rejection for rejection, values in candidates.items() if not values]:
        return INVALID, wrong[0]
    order = list(candidates)
    conflicts: Counter[int] = Counter()
    while (stuck := _choose(register, order, candidates, {})) is not None:
        if not conflicts[stuck] and register.is_wrong(stuck):
            return INVALID, stuck
        conflicts[stuck] += 1
        if conflicts[stuck] > CONFLICTS_MAX:
            return DECLINED, NONE
        # It chooses first next time, and prefers another result, so that the same conflict does not repeat.
        order.remove(stuck)
        order.insert(0, stuck)
        candidates[stuck].append(candidates[stuck].pop(0))
    return VALID, NONE


def decide(objects: Objects, _model: Model, budget: Budget) -> Decisions:
    """Check the rejections of each key. The position of an invalid key is its wrong rejection's completion."""
    decisions = undecided(objects.keys)
    unsupported = objects.with_role(Role.OTHER)
    decisions.why.update(dict.fromkeys(unsupported, OTHER))
    objects.effects  # noqa: B018 (computed once for all keys)
    for key in sorted(set(range(objects.keys)).difference(unsupported)):
        only = objects.only(key)
        try:
            status, wrong = _search(Register(only, budget))
        except BudgetExceededError as error:
            decisions.status[key] = UNKNOWN
            decisions.why[key] = str(error)
            continue
        decisions.status[key] = status
        if status == DECLINED:
            decisions.why[key] = CONFLICTING
        elif status == INVALID:
            decisions.position[key] = only.end[wrong]
    return decisions


def witness(objects: Objects, _model: Model, position: int, budget: Budget) -> Witness:
    """Return the rejection that completed at ``position``, and the operations that show the key's value then.

    Those are the write of the expected value, the first to show it, and the completion that ruled out other values.
    """
    wrong = int(np.flatnonzero(objects.end == position)[0])
    ends: list[int] = np.sort(objects.end[(objects.end >= position) & (objects.end != CRASHED)]).tolist()

    def is_proved_by(end: int) -> bool:
        prefix = objects.until(end)
        return Register(prefix, budget).is_wrong(int(np.flatnonzero(prefix.end == position)[0]))

    proved = ends[-1]
    with suppress(BudgetExceededError):
        proved = ends[bisect_left(ends, True, hi=len(ends) - 1, key=is_proved_by)]
    effects = objects.effects
    assert effects.unlike is not None
    expected = effects.unlike[wrong]
    earlier = objects.begin < position
    writes = np.flatnonzero(earlier & (effects.put == expected))[-1:]
    shown: Int64 = np.flatnonzero(earlier & ((effects.put == expected) | (effects.need == expected)))
    first_shown = shown[np.argsort(objects.end[shown])[:1]]
    last = np.flatnonzero(objects.end == proved)
    return Witness(proved, np.unique(np.concatenate((writes, first_shown, [wrong], last))).tolist(), [])


ENGINE = Engine("rejections", decide, witness=witness)
