"""The linearizability search for registers with repeated values. Its loop is kernels/register_search_loop.py."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

import numpy as np

from checkers.kernels import register_search_loop as kernel
from checkers.kernels import view
from checkers.linearizability import registers
from checkers.linearizability.budget import IDLE_MAX, Allowance, Budget, BudgetExceededError
from checkers.linearizability.engines import DECLINED, UNKNOWN, Decisions, Engine, each_within
from checkers.linearizability.objects import NONE, Objects, flat
from checkers.models import Model, Role
lazy from checkers.linearizability import refutation

EFFORT = 3_000_000
"""how many configurations to explore for one key; a limit of time would not give the same result everywhere"""
IMPOSSIBLE_MAX = 8
"""how many completions of a key are reported as impossible, at most"""
UNSUPPORTED = "some operations are not reads, writes or compare-and-sets of a single register"


class Violations(NamedTuple):
    """The linearizability violations of one register.

    ``impossible`` holds the positions of completions that cannot be linearized even if earlier violations are
    ignored. ``states`` holds the values that the register may have had before the first one.
    """

    impossible: list[int]
    states: list[Any]


def decide(objects: Objects, _model: Model, budget: Budget) -> Decisions:
    """Check each key as a register. Keys with unsupported operations are marked DECLINED."""
    status, position = np.full(objects.keys, UNKNOWN, np.uint8), np.full(objects.keys, NONE, np.int64)
    why = dict.fromkeys(_unsupported_keys(objects), UNSUPPORTED)
    for key in why:
        status[key] = DECLINED
    decisions = Decisions(status, position, why)
    allowance = Allowance(budget, objects.keys)
    allowance.refute_with(objects.start, lambda key: refutation.of_register(objects.only(key)))
    with _loaded(objects, allowance) as found:
        registers = objects.effects
        arguments = flat(objects.start), flat(registers.need), flat(registers.put), registers.initial
        results = view(status), view(position)
        each_within(allowance, lambda key: found.decide(key, *arguments, *results), decisions)
    return decisions


_idle: list[kernel.Search] = []
"""a finished search for reuse, because creating one takes longer than checking a small history"""


@contextmanager
def _loaded(objects: Objects, allowance: Allowance) -> Iterator[kernel.Search]:
    if _idle:
        found = _idle.pop()
        found.again(allowance.look)
    else:
        found = kernel.Search(allowance.look)
    allowance.search = found
    longest = max(objects.longest, 1)
    found.load(flat(objects.begin), flat(objects.end), objects.effects.size, longest)
    yield found
    if longest < IDLE_MAX and not _idle:
        found.again(_no_budget)
        _idle.append(found)


def _no_budget(_explored: int, _held: int) -> int:
    """Ignore progress. A search cached for reuse gets this callback, so that its ``Budget`` can be collected."""
    return 1


def _unsupported_keys(objects: Objects) -> list[int]:
    """Return the keys with non-register operations or failed compare-and-sets, which this search cannot handle."""
    return [*objects.with_role(Role.OTHER), *objects.with_role(Role.MISMATCH)]


def dissect(objects: Objects, budget: Budget, most: int = IMPOSSIBLE_MAX) -> Violations:
    """Find up to ``most`` linearizability violations of one register; fewer or none if the budget runs out."""
    positions, states = np.empty(most, np.int64), np.empty(objects.effects.size, np.int64)
    need, put, _, initial, value = objects.effects[:5]
    with _loaded(objects, Allowance(budget.counted(EFFORT), objects.keys)) as found:
        m = len(objects.begin)
        values = found.number(0, 0, m, flat(need), flat(put), initial)
        try:
            failures = found.dissect(m, values, EFFORT // 2, view(positions), view(states))
        except BudgetExceededError as e:
            budget.spent = str(e)
            return Violations([], [])
        codes = sorted(states[: found.state_count].tolist())
        return Violations(positions[:failures].tolist(), [value(code) for code in codes])


ENGINE = Engine("search", decide, registers.groups, exact=True)
