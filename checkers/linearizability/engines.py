"""The interface and registry of engines, the algorithms that check linearizability.

An engine checks all keys in one call, to avoid per-key overhead. The specialized engines are fast but *decline* keys
that do not meet their preconditions; those keys go to the next engine in ``Model.engines``. ``search`` (for
registers) and ``table`` (for any model) are the general fallbacks.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from difflib import get_close_matches
from importlib import import_module
from typing import Any, Final, NamedTuple

import numpy as np

from checkers.columns import Int8, Int64
from checkers.linearizability.budget import Allowance, Budget, BudgetExceededError
from checkers.linearizability.objects import Objects
from checkers.models import Model, ModelError
from checkers.result import Anomaly

VALID: Final = 0
INVALID: Final = 1
UNKNOWN: Final = 2
"""the budget ran out before the key was decided"""
DECLINED: Final = 3
"""the engine's conditions do not hold for this key"""


class Decisions(NamedTuple):
    """The verdicts of one checking algorithm, indexed by key.

    - ``status``: VALID, INVALID, UNKNOWN, or DECLINED if the algorithm does not apply.
    - ``position``: a history index. For an invalid key, the prefix that ends there is non-linearizable. For an
      unknown key, the history is linearizable up to there.
    - ``why``: the reason for each unknown or declined key, such as "the time budget of 60 s ran out".
    """

    status: Int8
    position: Int64
    why: dict[int, str]


class Part(NamedTuple):
    """A subset of one key's operations. ``numbers`` holds their indexes in the full set."""

    objects: Objects
    numbers: Int64


class Groups(NamedTuple):
    """A grouping of one key's operations, for minimizing a counterexample. Removing whole groups from a linearizable
    history keeps it linearizable.

    - ``members``: one representative operation per group, the most relevant first.
    - ``part``: builds the sub-history that contains only the groups of the given representatives.
    """

    members: Int64
    part: Callable[[Int64], Part]


class Witness(NamedTuple):
    """A counterexample to linearizability on one key.

    - ``position``: the history index of the first completion that cannot be linearized.
    - ``numbers``: the indexes of operations that cannot be linearized, regardless of all others.
    - ``states``: states that the object may have had just before that completion.
    """

    position: int
    numbers: list[int]
    states: list[Any]


@dataclass(frozen=True, slots=True)
class Engine:
    """An algorithm that checks linearizability. ``decide`` returns a verdict for every key, within one shared budget.

    ``exact`` is true if the position that it reports for an invalid key is always the earliest failing completion.

    The optional hooks help to explain a violation. Each receives the operations of a single key:

    - ``groups(objects, position)`` groups the operations invoked before ``position``, for minimizing the
      counterexample.
    - ``states(objects, position)`` returns some possible states just before ``position``, or None to use a generic
      search.
    - ``witness`` returns a counterexample, or None if it cannot. It may be incomplete if the budget runs out.
    - ``tell`` returns a finished anomaly, or None to use the generic explanation.
    """

    name: str
    decide: Callable[[Objects, Model, Budget], Decisions]
    groups: Callable[[Objects, int], Groups] | None = None
    states: Callable[[Objects, int], list[Any] | None] | None = None
    exact: bool = False
    witness: Callable[[Objects, Model, int, Budget], Witness | None] | None = None
    tell: Callable[[Objects, Model], Anomaly | None] | None = None


ENGINES: dict[str, str] = {
    "zones": "checkers.linearizability.zones:ENGINE",
    "search": "checkers.linearizability.register_search:ENGINE",
    "queue": "checkers.linearizability.datatypes.containers:QUEUE",
    "unordered-queue": "checkers.linearizability.datatypes.containers:UNORDERED_QUEUE",
    "priority-queue": "checkers.linearizability.datatypes.containers:PRIORITY_QUEUE",
    "stack": "checkers.linearizability.datatypes.containers:STACK",
    "counter": "checkers.linearizability.datatypes.counter:ENGINE",
    "mutex": "checkers.linearizability.datatypes.mutex:ENGINE",
    "append": "checkers.linearizability.datatypes.appends:ENGINE",
    "set": "checkers.linearizability.datatypes.sets:ENGINE",
    "table": "checkers.linearizability.general_search:ENGINE",
}
"""name -> ``module:attribute``, imported on first use"""


def engine_named(name: str) -> Engine:
    """Import and return the checking algorithm called ``name``. Raises ModelError if there is none."""
    place = ENGINES.get(name)
    if place is None:
        near = get_close_matches(name, sorted(ENGINES), 1)
        hint = f"; did you mean {near[0]!r}?" if near else ""
        raise ModelError(f"unknown engine {name!r} (available: {', '.join(ENGINES)}){hint}")
    module, attribute = place.split(":")
    engine: Engine = getattr(import_module(module), attribute)
    return engine


def undecided(keys: int) -> Decisions:
    """Allocate per-key verdicts for the caller to fill in, all initially DECLINED (not handled)."""
    return Decisions(np.full(keys, DECLINED, np.uint8), np.full(keys, -1, np.int64), {})


def each_within(allowance: Allowance, decide: Callable[[int], None], decisions: Decisions) -> None:
    """Run a compiled search over all keys. If one key exhausts its budget or is refuted, continue with the next.

    ``decide(k)`` must check key k and all later keys.
    """
    key = 0
    while key < allowance.keys:
        try:
            decide(key)
        except BudgetExceededError as e:
            key = allowance.search.current
            if refuted := allowance.refutation(key):
                decisions.status[key], decisions.position[key] = INVALID, refuted.position
            else:
                decisions.position[key], decisions.why[key] = allowance.search.proved, str(e)
            key += 1
        else:
            break
