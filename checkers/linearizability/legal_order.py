"""Finds the longest legal order of one key: a linearization of everything that completed before a violation.

The engines only decide whether an order exists. This depth-first search builds one, and may give up.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator
from typing import Any, NamedTuple

import numpy as np

from checkers.linearizability.objects import CRASHED, NONE, Objects
from checkers.linearizability.states import Call
from checkers.models import INCONSISTENT, thaw

TRIES, TRIES_PER_OPERATION = 10_000, 5
"""the search gives up after this many configurations"""


class Step(NamedTuple):
    """An operation in a legal order: the position of its invocation, and the object's state after it."""

    position: int
    state: Any


class _Configuration(NamedTuple):
    """``turn`` counts the completions that are explained. ``waiting`` has the invoked operations not yet ordered."""

    turn: int
    waiting: frozenset[int]
    state: Any


def legal_order(objects: Objects, position: int) -> list[Step] | None:
    """Order the operations on the key of the completion at ``position``, so that all earlier completions are legal.

    Returns None if no order was found, or if the operation that completes at ``position`` could follow it.
    """
    culprits = np.flatnonzero(objects.end == position)
    if not len(culprits):
        return None
    (call,) = _calls(objects.among(culprits))
    key = int(np.searchsorted(objects.start, culprits[0], side="right")) - 1
    earlier = objects.only(key).until(position - 1)
    found = _Search(earlier).run()
    if found is None:
        return None
    steps = [Step(earlier.begin.item(number), thaw(state)) for number, state in found]
    is_ordered = any(step.position == objects.begin[culprits[0]] for step in steps)
    last = found[-1][1] if found else objects.model.initial
    return None if is_ordered or objects.model.step(last, *call) is not INCONSISTENT else steps


def _calls(objects: Objects) -> list[Call]:
    if not len(objects.begin):
        return []
    invoked, completed, _, value = objects.arguments
    return [
        (objects.fs[f], value(argument), None if result == NONE else value(result), result != NONE)
        for f, argument, result in zip(objects.f.tolist(), invoked.tolist(), completed.tolist(), strict=True)
    ]


class _Search:
    """Goes through the completions in order, and linearizes each operation as late as possible."""

    def __init__(self, objects: Objects) -> None:
        self._model = objects.model
        self._calls = _calls(objects)
        self._ends: list[int] = objects.end.tolist()
        completed = (number for number, end in enumerate(self._ends) if end != CRASHED)
        self._due = sorted(completed, key=self._ends.__getitem__)
        ends = [self._ends[number] for number in self._due]
        self._arrivals: list[set[int]] = [set() for _ in range(len(ends) + 1)]
        """for each turn, the operations invoked since the previous completion"""
        for number, begin in enumerate(objects.begin.tolist()):
            self._arrivals[bisect_left(ends, begin)].add(number)

    def run(self) -> list[tuple[int, Any]] | None:
        """Return each ordered operation with the state after it, or None."""
        if not self._due:
            return []
        first = _Configuration(0, frozenset(self._arrivals[0]), self._model.initial)
        choices = [self._successors(first, ())]
        path: list[tuple[int, Any]] = []
        seen = {first}
        states = [first.state]
        while choices and len(seen) < TRIES + TRIES_PER_OPERATION * len(self._calls):
            number, after = next(choices[-1], (NONE, first))
            if number == NONE:
                choices.pop()
                states.pop()
                del path[-1:]
            elif after not in seen:
                seen.add(after)
                path.append((number, after.state))
                if after.turn == len(self._due):
                    return path
                skipped = (states[-1],) if self._ends[number] == CRASHED else ()
                choices.append(self._successors(after, skipped))
                states.append(after.state)
        return None

    def _successors(
        self, at: _Configuration, skipped: tuple[Any, ...]
    ) -> Iterator[tuple[int, _Configuration]]:
        """Yield the operations that may come next, the one that completes first at the front.

        After an operation with an unknown outcome, ``skipped`` holds the state without it. That operation is
        needless if the next one leads to the same state either way.
        """
        step = self._model.step
        numbers = sorted(at.waiting, key=lambda number: (self._ends[number], number))
        for number in numbers:
            call = self._calls[number]
            if call[0] in self._model.reads and step(at.state, *call) is not INCONSISTENT:
                yield number, self._after(at, number, at.state)  # it changes nothing, so waiting cannot help
                return
        for number in numbers:
            call = self._calls[number]
            state = step(at.state, *call)
            is_idle = self._ends[number] == CRASHED and state == at.state
            if state is INCONSISTENT or is_idle or any(step(other, *call) == state for other in skipped):
                continue
            yield number, self._after(at, number, state)

    def _after(self, at: _Configuration, number: int, state: Any) -> _Configuration:
        turn = at.turn
        waiting = at.waiting - {number}
        while turn < len(self._due) and self._due[turn] not in waiting:
            turn += 1
            waiting |= self._arrivals[turn]
        return _Configuration(turn, waiting, state)
