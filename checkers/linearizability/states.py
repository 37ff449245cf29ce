"""Interning of model states as integer ids. The initial state is 0, and ids are never reused."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import numpy as np

from checkers.columns import Int64
from checkers.linearizability.objects import CRASHED, NONE, Objects
from checkers.models import INCONSISTENT, Model

Call = tuple[str, Any, Any, bool]
"""A step's arguments after the state: function, invoked value, completed value, whether the outcome is known."""


def classes(objects: Objects) -> tuple[Int64, list[Call]]:
    """Deduplicate operations by function, argument and result. Return their indexes, and the distinct calls."""
    invoked, completed, size, value = objects.arguments
    crashed = objects.end == CRASHED
    names = ((objects.f * (size + 1) + invoked + 1) * (size + 1) + completed + 1) * 2 + crashed
    _, firsts, kinds = np.unique(names, return_index=True, return_inverse=True)
    columns = (column[firsts].tolist() for column in (objects.f, invoked, completed, ~crashed))
    calls = [
        (objects.fs[f], value(asked), None if answered == NONE else value(answered), known)
        for f, asked, answered, known in zip(*columns, strict=True)
    ]
    return kinds.astype(np.int64, copy=False).reshape(-1), calls


class States:
    """A two-way mapping between the model states reached so far and their integer ids."""

    def __init__(self, model: Model) -> None:
        self._step = model.step
        self._states: dict[int, Any] = {0: model.initial}
        self._numbers: dict[Any, int] = {model.initial: 0}
        self._next = 1

    def __len__(self) -> int:
        return len(self._states)

    def __getitem__(self, number: int) -> Any:
        return self._states[number]

    def step(self, number: int, call: Call) -> int:
        """Apply ``call`` to state ``number``. Return the next state's id, or NONE if the model rejects it."""
        found = self._step(self._states[number], *call)
        if found is INCONSISTENT:
            return NONE
        after = self._numbers.get(found)
        if after is None:
            after = self._numbers[found] = self._next
            self._states[after] = found
            self._next += 1
        return after

    def keep(self, numbers: Iterable[int]) -> None:
        """Discard all states except those with the given ids."""
        self._states = {number: self._states[number] for number in sorted({*numbers})}
        self._numbers = {state: number for number, state in self._states.items()}
