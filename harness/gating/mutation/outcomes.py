"""Says what became of mutants."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from enum import IntEnum
from typing import NamedTuple

from harness.gating.mutation.operators import Mutant
from harness.gating.mutation.search import Search
from harness.sim.triggers import Sightings
from nemeses.phrases import count

ACTIONS_MAX = 3


class State(IntEnum):
    UNREACHED = 1
    UNTRIGGERED = 2
    NO_DIFFERENCE = 3
    NOT_TRIED = 4
    DIFFERED = 5
    NOTICED = 6


SURVIVORS = {
    State.DIFFERED: "acted differently without a failure",
    State.NO_DIFFERENCE: "showed no difference",
    State.UNTRIGGERED: "needed a case that never arose",
    State.UNREACHED: "never ran",
}


class Outcome(NamedTuple):
    state: State
    text: str


def outcome_of(mutant: Mutant, seen: Sightings, search: Search | None) -> Outcome:
    """Return a mutant's outcome. It has no ``search`` if it needed none, or got no time."""
    if not seen.is_reached:
        return Outcome(State.UNREACHED, "survived: no run reached it")
    if not seen.is_met:
        when = mutant.trigger.when
        case = f"the {'two sides were' if when == 'equal' else 'condition was'} never {when}"
        return Outcome(State.UNTRIGGERED, f"survived: {'it never waited' if mutant.kind == 'wait' else case}")
    if search is not None and search.noticed:
        return Outcome(State.NOTICED, f"noticed: {search.noticed}")
    if search is not None and search.error:
        return Outcome(State.NOT_TRIED, f"not tried: {search.error}")
    if search is None or not search.is_tried:
        return Outcome(State.NOT_TRIED, "not tried: too little time")
    survived = f"survived {count(search.runs, 'run')}"
    if actions := ", ".join([*search.differences()][:ACTIONS_MAX]):
        text = f"{survived}, although it acted differently in at least {search.corpus.differing} ({actions})"
        return Outcome(State.DIFFERED, text)
    return Outcome(State.NO_DIFFERENCE, f"{survived}, and sent and stored the same")


def tally(outcomes: Collection[Outcome]) -> str:
    """Return sentences that account for every mutant."""
    states = Counter(outcome.state for outcome in outcomes)
    untried = states[State.NOT_TRIED]
    if untried == len(outcomes):
        return f"Not tried: {count(untried, 'mutant')}."
    text = f"The runs noticed {states[State.NOTICED]} of {count(len(outcomes) - untried, 'mutant')}"
    if kinds := [f"{states[state]} {words}" for state, words in SURVIVORS.items() if states[state]]:
        text += f"; {', '.join(kinds)}"
    return f"{text}. Not tried: {untried} more." if untried else f"{text}."
