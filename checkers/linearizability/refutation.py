"""Refutes a key's history in one pass, by conditions that every linearizable history meets.

A search proves a violation only by trying all orders, which can take for ever if many outcomes are unknown. This pass
needs no order. It follows the bounds that real time puts on the cells and amounts of a model's outline
(checkers/models/outlines.py). A model without an outline is checked against all states that it can reach.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from math import inf
from typing import Any, NamedTuple

import numpy as np

from checkers.linearizability.descriptions import brief
from checkers.linearizability.objects import CRASHED, NONE, Objects
from checkers.linearizability.states import Call, classes
from checkers.models import INCONSISTENT, Model, ModelError, thaw
from checkers.models.model import REFUSED_CAS
from checkers.models.outlines import (
    OUTLINES,
    SOME_VALUE,
    STATE,
    Adds,
    Fact,
    Name,
    Reads,
    ReadsAll,
    Rises,
    Sees,
    Uses,
    Writes,
)

STATES_MAX = 1000
STEPS_MAX = 200_000
"""limits on finding the reachable states of a model without an outline"""
CELLS_MAX = 100
"""If a set has more elements, a read of all of them is not checked for those that are ever removed."""
BEFORE = -1
"""the position at which the initial state was written"""


class Refutation(NamedTuple):
    """The position of a completion that no order allows, and a sentence that says why."""

    position: int
    why: str


def of_register(objects: Objects) -> Refutation | None:
    """Refute one register by its ``effects``, which the minimizer may have weakened."""
    effects = objects.effects
    facts = [
        [Reads(STATE, (need,))] * (need != NONE) + [Writes(STATE, put)] * (put != NONE)
        for need, put in zip(effects.need.tolist(), effects.put.tolist(), strict=True)
    ]
    return _first_violation(objects, facts, _Bounds([], effects.initial))


def of_model(objects: Objects, model: Model) -> Refutation | None:
    """Refute one key of any model. Malformed values are left for the search to report."""
    kinds, calls = classes(objects)
    outline = OUTLINES.get(model.step)
    if outline is not None and not model.functions.issuperset(
        call[0] for call in calls if call[0] != REFUSED_CAS
    ):
        return None
    try:
        if outline is None:
            return _unreachable(objects, model, [calls[kind] for kind in kinds.tolist()])
        facts = _with_each_cell([[*outline.of(*call)] for call in calls])
        bounds = _Bounds(outline.start(model.initial), outline.default)
        return _first_violation(objects, [facts[kind] for kind in kinds.tolist()], bounds)
    except ModelError, OverflowError:
        return None


def _events(objects: Objects) -> Iterator[tuple[int, int, bool]]:
    """Yield (position, operation, whether it completes there) in real-time order, without unknown outcomes."""
    count = len(objects.begin)
    positions = np.concatenate((objects.begin, objects.end))
    order = np.argsort(positions)[: np.count_nonzero(positions != CRASHED)]
    return zip(positions[order].tolist(), (order % count).tolist(), (order >= count).tolist(), strict=True)


def _first_violation(objects: Objects, facts: Sequence[Sequence[Fact]], bounds: _Bounds) -> Refutation | None:
    pending: dict[int, tuple[int, list[Any]]] = {}
    for position, number, completes in _events(objects):
        if not completes:
            pending[number] = position, bounds.begin(facts[number])
        elif why := bounds.complete(facts[number], *pending.pop(number), position):
            return Refutation(position, why)
    return None


def _with_each_cell(facts: list[list[Fact]]) -> list[list[Fact]]:
    """Replace each ``ReadsAll`` by reads of single cells."""
    if not any(isinstance(fact, ReadsAll) for some in facts for fact in some):
        return facts
    writes = [fact for some in facts for fact in some if isinstance(fact, Writes)]
    names = dict.fromkeys(write.name for write in writes)
    if len(names) > CELLS_MAX:
        cleared = {write.name for write in writes if not write.value}
        names = {name: None for name in names if name not in cleared}
    absent = {name: Reads(name, (False,)) for name in names}

    def expanded(fact: Fact) -> Iterable[Fact]:
        if not isinstance(fact, ReadsAll):
            return [fact]
        return (absent | {name: Reads(name, (True,)) for name in fact.names}).values()

    return [[one for fact in some for one in expanded(fact)] for some in facts]


@dataclass(slots=True)
class _Cell:
    written: dict[Any, int]
    """value -> the last completion of a write of it"""
    writing: defaultdict[Any, int] = field(default_factory=lambda: defaultdict(int))
    """value -> how many writes of it are in progress, or have an unknown outcome"""
    latest: Any = SOME_VALUE
    latest_begin: int = BEFORE
    """Of the completed operations that show a value, the last to begin showed ``latest``."""
    other_begin: int = BEFORE
    """the same for all other values"""

    def show(self, value: Any, begin: int) -> None:
        """Note that the cell had this value at some time after ``begin``."""
        if value == self.latest:
            self.latest_begin = max(self.latest_begin, begin)
        elif begin > self.latest_begin:
            self.latest, self.latest_begin, self.other_begin = value, begin, self.latest_begin
        else:
            self.other_begin = max(self.other_begin, begin)

    def replaced(self, value: Any) -> int:
        """Return a position after which the cell certainly had another value, so that earlier writes are gone."""
        return self.other_begin if value == self.latest else self.latest_begin

    def may_have(self, value: Any, since: int) -> bool:
        return bool(self.writing.get(value)) or self.written.get(value, -inf) >= since


@dataclass(slots=True)
class _Amount:
    """The sums of an amount's increases and decreases: of those that have begun, and of those that are done."""

    up_begun: float = 0
    up_done: float = 0
    down_begun: float = 0
    down_done: float = 0


class _Bounds:
    """What the operations so far imply about each cell and amount, in any order that real time allows."""

    def __init__(self, start: Iterable[Fact], default: Any) -> None:
        self._cells: dict[Name, _Cell] = defaultdict(lambda: _Cell({default: BEFORE}))
        self._amounts: dict[Name, _Amount] = defaultdict(_Amount)
        self._highest: dict[Name, float] = defaultdict(lambda: -inf)
        for fact in start:
            if isinstance(fact, Writes):
                self._cells[fact.name] = _Cell({fact.value: BEFORE})
            elif isinstance(fact, Adds):
                self._amounts[fact.name] = _Amount(fact.change, fact.change)

    def begin(self, facts: Sequence[Fact]) -> list[Any]:
        """Add an invocation. Return, for each fact, what was already certain."""
        return [self._begin(fact) for fact in facts]

    def _begin(self, fact: Fact) -> Any:
        match fact:
            case Reads():
                return [*map(self._cells[fact.name].replaced, fact.values)]
            case Writes():
                self._cells[fact.name].writing[fact.value] += 1
            case Adds() if fact.change > 0:
                self._amounts[fact.name].up_begun += fact.change
            case Adds():
                self._amounts[fact.name].down_begun -= fact.change
            case Uses():
                self._amounts[fact.name].down_begun += fact.count
            case Sees():
                return self._amounts[fact.name].up_done, self._amounts[fact.name].down_done
            case Rises():
                return self._highest[fact.name]
        return None

    def complete(self, facts: Sequence[Fact], begin: int, certain: list[Any], end: int) -> str:
        """Add a completion. Say why it is impossible, or return ""."""
        writes = [fact for fact in facts if isinstance(fact, Writes)]
        for write in writes:  # an operation cannot read its own write
            self._cells[write.name].writing[write.value] -= 1
        for fact, before in zip(facts, certain, strict=True):
            if why := self._complete(fact, begin, before):
                return why
        for write in writes:
            cell = self._cells[write.name]
            cell.written[write.value] = end
            if write.is_certain and write.value is not SOME_VALUE:
                cell.show(write.value, begin)
        return ""

    def _complete(self, fact: Fact, begin: int, before: Any) -> str:
        match fact:
            case Reads():
                return self._read(fact, begin, before)
            case Adds(is_certain=True) if fact.change > 0:
                self._amounts[fact.name].up_done += fact.change
            case Adds(is_certain=True):
                self._amounts[fact.name].down_done -= fact.change
            case Uses():
                amount = self._amounts[fact.name]
                amount.down_done += fact.count
                if amount.down_done > amount.up_begun:
                    return (
                        f"{_named(fact.name)} would be negative: the operations so far take {amount.down_done}, "
                        f"but supply at most {amount.up_begun}."
                    )
            case Sees():
                amount = self._amounts[fact.name]
                if fact.least > (most := amount.up_begun - before[1]):
                    return f"{_named(fact.name)} was at most {most}, but this result needs {fact.least}."
                if amount.down_begun != inf and fact.most < (least := before[0] - amount.down_begun):
                    return f"{_named(fact.name)} was at least {least}, but this result needs {fact.most}."
            case Rises():
                if fact.number < before + fact.is_new:
                    return f"{_named(fact.name)} had already reached {before} when this operation began."
                self._highest[fact.name] = max(self._highest[fact.name], fact.number)
        return ""

    def _read(self, fact: Reads, begin: int, replaced: list[int]) -> str:
        cell = self._cells[fact.name]
        for value, since in zip(fact.values, replaced, strict=True):
            if cell.may_have(value, since) or cell.may_have(SOME_VALUE, since):
                if len(fact.values) == 1:
                    cell.show(value, begin)
                return ""
        if not fact.values:
            return f"{_named(fact.name)} cannot have had another value."
        values = " or ".join(brief(thaw(value)) for value in fact.values)
        if cell.written.get(SOME_VALUE, BEFORE) != BEFORE or any(
            value in cell.written for value in fact.values
        ):
            why = "it had changed before this operation began, and nothing could have changed it back"
        elif SOME_VALUE in cell.written:
            why = "no operation so far could have written that, and the initial value was gone or different"
        else:
            why = "no operation so far could have written that"
        return f"{_named(fact.name)} cannot have been {values}: {why}."


def _named(name: Name) -> str:
    words, *values = name
    return " ".join([str(words), *(brief(thaw(value)) for value in values)])


def _unreachable(objects: Objects, model: Model, calls: Sequence[Call]) -> Refutation | None:
    """Find an operation that fits no state which the operations so far can reach, in any order and number."""
    states = [model.initial]
    known = {model.initial}
    begun: set[Call] = set()
    possible: set[Call] = set()
    for position, number, completes in _events(objects):
        call = calls[number]
        if completes and call not in possible:
            return Refutation(position, "no state that the operations so far can reach allows this result.")
        if call in begun:
            continue
        begun.add(call)
        steps = [(state, call) for state in states]
        for state, one in steps:  # it grows with each new state
            try:
                after = model.step(state, *one)
            except Exception:  # noqa: BLE001 (a user's model need not handle a state that no real order reaches)
                return None
            if after is INCONSISTENT:
                continue
            possible.add(one)
            if after not in known:
                known.add(after)
                states.append(after)
                if len(states) > STATES_MAX or len(states) * len(begun) > STEPS_MAX:
                    return None
                steps += [(after, other) for other in begun]
    return None
