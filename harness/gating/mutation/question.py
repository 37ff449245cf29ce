"""Adds the mutants of a change to the answer to "Could the gate have noticed a mistake here?"."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

from harness.gating.answers import Answer, Finding, Inquiry, Place
from harness.gating.correctness import ChangeHunter
from harness.gating.decision import ANNOTATIONS_MAX
from harness.gating.mutation.advice import advice, has_invariants
from harness.gating.mutation.operators import quoted
from harness.gating.mutation.outcomes import Outcome, State, tally
from harness.gating.mutation.scheduling import MutantHunts
from harness.gating.mutation.selection import Target
from harness.planning.spec import RunSpec
from harness.sim.triggers import Sightings, Trigger

SHARE = 0.2
"""the most that the mutants take of the hunt's time"""
START_S, USUAL_S, CPU_S = 3.0, 5.0, 10.0
"""the time that is set aside for starting workers and for each mutant, and the most CPU time that one gets"""
DETAILS_MAX = 3
SURVIVED = 2
"""the rank of a mutant that acted differently without a failure"""


def wanted_s(targets: Sequence[Target], jobs: int, hunt_s: float) -> float:
    """Return how much of the hunt's time to set aside."""
    return min(SHARE * hunt_s, START_S + USUAL_S * len(targets) / jobs) if targets else 0.0


class Mutations:
    """The outcomes of a change's mutants, in all protocols so far."""

    def __init__(self) -> None:
        self.outcomes: dict[Target, Outcome] = {}
        self.change_differs = False
        """false while the change has been compared with the base, and has always acted the same"""
        self.with_invariants: set[Target] = set()
        """the mutants that were hunted in a protocol that has invariants"""
        self._has_mutants = False
        self._advice = ""

    @property
    def has_shown_none(self) -> bool:
        """Whether the runs could tell no mutant from the unmutated code, or there is none."""
        return all(outcome.state <= State.NO_DIFFERENCE for outcome in self.outcomes.values())

    def still_open(self, targets: Sequence[Target]) -> list[Target]:
        """Leave out the mutants that the hunt of another protocol has noticed."""
        self._has_mutants |= bool(targets)
        noticed = {target for target, outcome in self.outcomes.items() if outcome.state == State.NOTICED}
        return [target for target in targets if target not in noticed]

    def hunt(
        self,
        inquiry: Inquiry,
        hunter: ChangeHunter,
        targets: Sequence[Target],
        sightings: Mapping[Trigger, Sightings],
    ) -> list[tuple[RunSpec, str]]:
        """Hunt mutants after ``hunter`` has passed the change. Return the runs that the change itself failed."""
        self.change_differs |= bool(hunter.scheduler.differing) or not hunter.origins.base_is_complete
        failures = {*hunter.short.failures, *hunter.old}
        # No run records a constant, which may be evaluated on import.
        constants = (target.mutant.trigger for target in targets if target.mutant.kind == "constant")
        sightings = {**sightings, **{one: Sightings(is_reached=True, is_met=True) for one in constants}}
        space = hunter.scheduler.space
        hunts = MutantHunts(space, hunter.short, failures, sightings, inquiry.seed, CPU_S, inquiry.until)
        for target, outcome in hunts.run(targets, inquiry.jobs).items():
            self.outcomes[target] = max(outcome, self.outcomes.get(target, outcome))
        if has_invariants(space.system):
            self.with_invariants.update(targets)
        self._advice = self._advice or advice(space.system, {one: self.outcomes[one] for one in targets})
        return hunts.unmutated_failures

    def add_to(self, answer: Answer, *, is_reached: bool = False) -> None:
        """Complete an answer that lists the statements that never ran.

        If the change ``is_reached`` by many runs, only the mutants that show an untested case need a reviewer.
        """
        if not self.outcomes:
            why = (
                "No mutant was tried."
                if self._has_mutants
                else "The change has nothing that the gate can mutate."
            )
            answer.summary = f"{why} {answer.summary}"
            return
        states = [outcome.state for outcome in self.outcomes.values()]
        answer.summary = f"{tally(self.outcomes.values())} {answer.summary}"
        if self._advice:
            answer.summary = f"{answer.summary.rstrip()} {self._advice}"
        answer.findings = [*self._findings(is_reached=is_reached), *answer.findings]
        if 2 * states.count(State.NOT_TRIED) > len(states) and not is_reached:
            answer.weak.append(
                "there was no time to try whether mistakes in the changed lines would show; allow more --minutes"
            )
        answer.table = [["Line", "Mutant", "Result"]]
        for target in sorted(self.outcomes, key=lambda one: (one.place.file, one.place.first)):
            where = f"{Path(target.place.file).name}:{target.place.first}"
            answer.table.append([where, _described(target), self.outcomes[target].text])

    def _findings(self, *, is_reached: bool) -> list[Finding]:
        """Return a warning for each of the lines that most need a reviewer."""
        concerns = {target: concern for target in self.outcomes if (concern := self._concern(target))}
        warning = {one for one in concerns if not is_reached or self._is_untested(one)}
        by_line: dict[Place, list[Target]] = {}
        for target in sorted(concerns, key=lambda one: (one not in warning, concerns[one][0])):
            by_line.setdefault(target.place, []).append(target)
        # Each function gets its first warning before any gets a second.
        firsts = {targets[0].mutant.function: place for place, targets in reversed(by_line.items())}
        lines = sorted(by_line.items(), key=lambda line: line[0] not in firsts.values())
        findings = [
            Finding(
                text=f"Check {targets[0].mutant.function} by hand: {concerns[targets[0]][1]}.",
                level="warning" if targets[0] in warning else "note",
                details=[
                    f"Mutant: {_described(one)}; {self.outcomes[one].text}." for one in targets[:DETAILS_MAX]
                ],
                places=[place],
            )
            for place, targets in lines
        ]
        return sorted(findings, key=lambda one: not one.warns)[:ANNOTATIONS_MAX]

    def _is_untested(self, target: Target) -> bool:
        """Return whether code was deleted, a case never arose, or no invariant could have noticed a difference."""
        state = self.outcomes[target].state
        is_unwatched = state == State.DIFFERED and target not in self.with_invariants
        return target.is_deleted or state <= State.UNTRIGGERED or is_unwatched

    def _concern(self, target: Target) -> tuple[int, str] | None:
        """Return the rank of a mutant's warning and its reason; None if it needs none."""
        mutant, outcome = target.mutant, self.outcomes[target]
        code = "a wait for the disk" if mutant.kind == "wait" else quoted(mutant.original)
        # If the change acted like the base in the runs in which the mutant did not, it lacks this mistake.
        differed = outcome.state == State.DIFFERED and (self.change_differs or not outcome.differs_in_replay)
        if target.base is not None:
            is_cleared = outcome.state == State.DIFFERED and not differed
            return None if is_cleared else _of_removed(code, outcome.state, is_deleted=target.is_deleted)
        if (
            mutant.kind == "constant"
        ):  # one that acted differently and survived shows that the value has a margin
            is_unseen = outcome.state == State.NO_DIFFERENCE
            return (1, f"no run told {code} from {mutant.replacement}") if is_unseen else None
        if target.restores_base and outcome.state in (State.UNTRIGGERED, State.NO_DIFFERENCE):
            return 0, f"no run told {code} from the base's {quoted(mutant.replacement)}"
        if outcome.state == State.UNTRIGGERED and mutant.kind == "condition":
            return 1, f"{code} was never {mutant.trigger.when}, so no run tested that case"
        return (
            (SURVIVED, "a mistake here changed what the nodes did, but no check failed") if differed else None
        )


def _of_removed(code: str, state: State, *, is_deleted: bool) -> tuple[int, str] | None:
    """Code that was only rewritten has its own mutants, so it takes more to warn of it."""
    if state == State.NOTICED or (state in (State.NO_DIFFERENCE, State.NOT_TRIED) and not is_deleted):
        return None
    if state == State.NOT_TRIED:
        return 3, f"the change removes {code}, and the gate has not tried whether that is needed"
    rank = 3 if state == State.NO_DIFFERENCE else 0
    return rank, f"the change removes {code}, and no run showed whether that is needed"


def _described(target: Target) -> str:
    return target.mutant.description if target.base is None else f"in the base, {target.mutant.description}"
