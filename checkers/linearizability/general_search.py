"""The linearizability search for any model's transition function. Its loop is kernels/general_search_loop.py."""

from __future__ import annotations

from typing import Any

import numpy as np
from numpy.typing import NDArray

from checkers.kernels import general_search_loop as kernel
from checkers.kernels import view
from checkers.linearizability.budget import Allowance, Budget
from checkers.linearizability.engines import UNKNOWN, Decisions, Engine, each_within, undecided
from checkers.linearizability.objects import Objects, flat
from checkers.linearizability.states import Call, States, classes
from checkers.models import Model
lazy from checkers.linearizability import refutation

STEPS_MAX = 100_000
"""if more steps are remembered, those of states that no configuration has any more are forgotten"""


class Steps:
    """A model's transitions over integer ids. Operations equal in function, argument and result share a *class*."""

    def __init__(self, model: Model) -> None:
        self.states = States(model)
        self.operations: list[Call] = []
        """class -> what the model's step gets for its operations"""

    def after(self, state: int, kind: int) -> int:
        """Apply ``operations[kind]`` to a state id. Return the next state's id, or NONE if the model rejects it."""
        return self.states.step(state, self.operations[kind])

    def keep(self, numbers: list[int]) -> None:
        """Discard all states except the initial one and those with the given ids."""
        self.states.keep((0, *numbers))

    def reads(self, model: Model) -> NDArray[np.uint8]:
        """Return a mask of the entries in ``operations`` that are read-only."""
        return np.array([operation[0] in model.reads for operation in self.operations] or [False], np.uint8)


def decide(objects: Objects, model: Model, budget: Budget) -> Decisions:
    decisions = undecided(objects.keys)
    status, position, _ = decisions
    status[:] = UNKNOWN
    allowance = Allowance(budget, objects.keys)
    allowance.refute_with(objects.start, lambda key: refutation.of_model(objects.only(key), model))
    found, steps, kinds = _loaded(objects, model, allowance)
    reads = view(steps.reads(model))
    arguments = flat(objects.start), flat(objects.begin), flat(objects.end), kinds, reads
    results = view(status), view(position)
    each_within(allowance, lambda key: found.decide(key, *arguments, *results), decisions)
    return decisions


def states_before(objects: Objects, model: Model, position: int, budget: Budget) -> list[Any]:
    """Return the states that a single key may have had just before its first linearizability violation.

    Returns [] if that violation is not at ``position``.

    Raises BudgetExceededError.
    """
    found, steps, kinds = _loaded(objects, model, Allowance(budget, objects.keys))
    count = int(np.searchsorted(objects.begin, position))
    found.reads = view(steps.reads(model))
    at = found.key(flat(objects.begin), flat(objects.end), kinds, 0, count)
    return [steps.states[number] for number in found.states()] if at == position else []


def _loaded(objects: Objects, model: Model, allowance: Allowance) -> tuple[kernel.Table, Steps, Any]:
    """Return the compiled search, the transition function, and each operation's index in ``Steps.operations``."""
    steps = Steps(model)
    kinds, steps.operations = classes(objects)
    found = kernel.Table(allowance.look, steps.after, steps.keep, STEPS_MAX)
    allowance.search = found
    return found, steps, flat(kinds)


ENGINE = Engine("table", decide, exact=True)
