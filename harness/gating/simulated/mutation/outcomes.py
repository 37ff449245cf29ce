"""Says what became of mutants."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from enum import Enum
from typing import NamedTuple

from harness.gating.simulated.mutation.operators import Mutant
from harness.gating.simulated.mutation.search import Search
from harness.sim.triggers import Sightings
from splitbrain_io.english import count

ACTIONS_MAX = 3


class MutantState(Enum):
    UNREACHED = 1
    UNTRIGGERED = 2
    NO_DIFFERENCE = 3
    NOT_TRIED = 4
    DIFFERED = 5
    NOTICED = 6


SURVIVORS = {
    MutantState.DIFFERED: "acted differently without a failure",
    MutantState.NO_DIFFERENCE: "showed no difference",
    MutantState.UNTRIGGERED: "needed a case that never arose",
    MutantState.UNREACHED: "never ran",
}


class MutantResult(NamedTuple):
    state: MutantState
    text: str


def outcome_of(mutant: Mutant, seen: Sightings, search: Search | None) -> MutantResult:
    """Return a mutant's outcome. It has no ``search`` if it needed none, or got no time."""
    if not seen.is_reached:
        return MutantResult(MutantState.UNREACHED, "survived: no run reached it")
    if not seen.is_met:
        when = mutant.trigger.when
        case = f"the {'two sides were' if when == 'equal' else 'condition was'} never {when}"
        return MutantResult(
            MutantState.UNTRIGGERED, f"survived: {'it never waited' if mutant.kind == 'wait' else case}"
        )
    if search is not None and search.noticed:
        return MutantResult(MutantState.NOTICED, f"noticed: {search.noticed}")
    if search is not None and search.error:
        return MutantResult(MutantState.NOT_TRIED, f"not tried: {search.error}")
    if search is None or not search.is_tried:
        return MutantResult(MutantState.NOT_TRIED, "not tried: too little time")
    survived = f"survived {count(search.runs, 'run')}"
    if actions := ", ".join([*search.differences()][:ACTIONS_MAX]):
        text = f"{survived}, although it acted differently in at least {search.corpus.differing} ({actions})"
        return MutantResult(MutantState.DIFFERED, text)
    return MutantResult(MutantState.NO_DIFFERENCE, f"{survived}, and sent and stored the same")


def tally(outcomes: Collection[MutantResult]) -> str:
    """Return sentences that account for every mutant."""
    states = Counter(outcome.state for outcome in outcomes)
    untried = states[MutantState.NOT_TRIED]
    if untried == len(outcomes):
        return f"Not tried: {count(untried, 'mutant')}."
    text = f"The runs noticed {states[MutantState.NOTICED]} of {count(len(outcomes) - untried, 'mutant')}"
    if kinds := [f"{states[state]} {words}" for state, words in SURVIVORS.items() if states[state]]:
        text += f"; {', '.join(kinds)}"
    return f"{text}. Not tried: {untried} more." if untried else f"{text}."
