"""Finds the hunks that cause a failure, by running it with some of them reverted (harness/gating/README.md).

A pass does not prove a cause: any change of timing leads a run elsewhere, and so past a rare failure.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from itertools import combinations, count, islice

from msgspec.structs import replace

from harness.gating.simulated.cause.hunks import Hunk, SplitChange
from harness.gating.simulated.cause.mixtures import Interference, MixtureRun, Mixtures, OutOfTimeError
from harness.gating.simulated.cause.related_hunks import Group, groups, suppliers, with_new_logic
from harness.planning.other_version import in_version
from harness.planning.plan import make_plan
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.shrinking.delta_debugging import minimize

STRETCH_MAX = 1.5
"""Timers that differ by up to this factor are a small change of timing."""
TIMER_FAILURES = 6
"""how many similar runs must fail, while the base passes all, before a change of timers alone is blamed"""
BASE_RUNS = 8
"""how many similar runs the base must pass before an only suspect is blamed, if there is time"""
SEARCH_SHARE, BRIEF_SHARE = 0.75, 0.2
"""the share of the remaining time for similar runs, if they must decide or can only overrule"""
NONE: Group = frozenset()


class UndecidedError(Exception):
    """The experiments cannot tell. The message says why."""


class Suspects:
    """Experiments on a run that fails with ``signature``. They raise UndecidedError and OutOfTimeError."""

    def __init__(self, spec: RunSpec, signature: str, change: SplitChange, mixtures: Mixtures) -> None:
        self.aside = NONE
        """hunks without which the run is the same. They stay reverted"""
        self.partners = NONE
        """hunks that the harmful ones need to do their harm, such as those that set a flag which they read"""
        self.evidence = ""
        """why the other hunks were ruled out"""
        self._spec, self._signature, self._change, self._mixtures = spec, signature, change, mixtures
        self._runs: dict[Group, MixtureRun] = {}
        self.failing = self.without(NONE)
        if signature not in self.failing.signatures:
            raise UndecidedError("the failure did not occur again")

    def without(self, hunks: Group) -> MixtureRun:
        """Return the run with these hunks reverted too."""
        reverted = self.aside | hunks
        if reverted not in self._runs:
            self._runs[reverted] = self._mixtures.run(self._spec, reverted)
        return self._runs[reverted]

    def is_cured(self, run: MixtureRun) -> bool:
        return self._works(run) and self._signature not in run.signatures

    def harmful(self, base: str) -> Group:
        """Return the fewest hunks to which the failure can be traced. ``base`` is the version without any."""
        suspects = groups(self._change, self._change.hunks)
        suspects = self._only_difference(suspects, base) or self._joined(self._with_effect(suspects))
        if not suspects:
            raise UndecidedError("the run fails with all changed statements reverted, too")
        self.evidence = "no other edit affects this run"
        culprit = self._narrowed(self._chosen(suspects))
        # The syntax only suggests what belongs together. Runs must confirm it before several edits are named.
        if len(parts := self._by_definition(culprit)) > 1:
            culprit, self.partners = self._chosen(self._joined(parts)), NONE
        if not self.is_cured(self.without(culprit)):
            raise UndecidedError("the suspected edits cannot be reverted on their own")
        return culprit

    def _by_definition(self, hunks: Group) -> list[Group]:
        owners = dict.fromkeys(hunk.owner for hunk in self._change.hunks if hunk in hunks)
        return [frozenset(hunk for hunk in hunks if hunk.owner == owner) for owner in owners]

    def _works(self, run: MixtureRun) -> bool:
        """Return whether a mixture ran without errors of its own, such as a state with the wrong layout."""
        return run.is_complete and run.crashes <= self.failing.crashes

    def _repeats(self, hunks: Group, other: MixtureRun) -> bool:
        """Return whether the run without ``hunks`` takes the same course as ``other``, with the same result."""
        run = self._mixtures.run(self._spec, self.aside | hunks, Interference(follow=other))
        return run.is_complete and run.signatures == other.signatures

    def _only_difference(self, suspects: list[Group], base: str) -> list[Group]:
        """If some hunks cannot be reverted at all, return any group whose reversal alone gives the base's run."""
        if self._works(self.without(NONE.union(*suspects))):
            return []
        passing = self._mixtures.run(in_version(self._spec, base), NONE)
        found = (group for group in suspects if self._repeats(group, passing))
        return list(islice(found, 1)) if self.is_cured(passing) else []

    def _with_effect(self, suspects: list[Group]) -> list[Group]:
        """Return the groups that affect the run, and set the others aside."""
        everything = NONE.union(*suspects)
        if self._signature in self.without(everything).signatures:
            return []
        kept = _fewest(suspects, lambda part: self._repeats(everything.difference(*part), self.failing))
        self.aside = everything.difference(*kept)
        return kept

    def _joined(self, suspects: list[Group]) -> list[Group]:
        """Drop the pairs that have no effect together. Join those that only call the same new function, and those
        of which one breaks without the other.
        """
        for one, other in combinations(suspects, 2):
            rest, both = [group for group in suspects if group not in (one, other)], one | other
            if with_new_logic(self._change, one) == with_new_logic(self._change, other):
                return self._joined([*rest, both])
            if rest and self._repeats(both, self.failing):
                self.aside |= both
                return self._joined(rest)
            if not all(self._works(self.without(g)) for g in (one, other)) and self._works(
                self.without(both)
            ):
                return self._joined([*rest, both])
        return suspects

    def _chosen(self, suspects: list[Group]) -> Group:
        """Return the group that makes runs fail without the others."""
        stretches = {group: self._stretch(group) for group in suspects}
        acting = [group for group, stretch in stretches.items() if stretch is None or stretch > STRETCH_MAX]
        if len(suspects) == 1 and stretches[suspects[0]] is None:
            self._check_base(suspects[0])
            return suspects[0]
        is_likely = len(acting) == 1 and stretches[acting[0]] is None
        everything, failures = NONE.union(*suspects), Counter[Group]()
        for spec in self._similar(BRIEF_SHARE if is_likely else SEARCH_SHARE):
            if any(stretches[group] for group in failures):
                self._rule_out_base(spec, everything)
            for group in suspects:
                if self._fails(spec, everything - group):
                    self._rule_out_base(spec, everything)
                    failures[group] += 1
                    # Half of a refactoring fails on its own too, but then so does the other half.
                    is_needed = self._works(self.without(group)) and not self.without(group).signatures
                    if is_needed and failures[group] >= (TIMER_FAILURES if stretches[group] else 1):
                        which = "this run" if spec is self._spec else "a similar run"
                        self.evidence = f"{which} fails without the other edits, and passes without this one"
                        return group
        if is_likely and not failures.keys() - acting:
            self.evidence = "the other edits that affect this run only change timers slightly"
            return acting[0]
        if len(suspects) == 1:
            raise UndecidedError("the only edit that affects this run changes timers, and similar runs pass")
        raise UndecidedError(f"{len(suspects)} edits affect this run, and none was seen to fail on its own")

    def _stretch(self, group: Group) -> float | None:
        """If a group changes only the durations of timers in this run, return the largest factor."""
        run = self._mixtures.run(
            self._spec, self.aside | group, Interference(follow=self.failing, retimed=True)
        )
        return run.stretch if run.is_complete and self._signature in run.signatures else None

    def _fails(self, spec: RunSpec, hunks: Group) -> bool:
        run = self.without(hunks) if spec is self._spec else self._mixtures.run(spec, self.aside | hunks)
        return self._works(run) and bool(run.signatures)

    def _check_base(self, everything: Group) -> None:
        for spec in islice(self._similar(BRIEF_SHARE), 1, BASE_RUNS + 1):
            if self._signature in self._mixtures.run(spec, self.aside | everything).signatures:
                self._rule_out_base(spec, everything)

    def _rule_out_base(self, spec: RunSpec, everything: Group) -> None:
        if self._fails(spec, everything):
            raise UndecidedError("a similar run fails without the change, which may only expose an older bug")

    def _similar(self, share: float) -> Iterator[RunSpec]:
        """Yield the run, and then similar ones for a share of the remaining time."""
        began = time.monotonic()
        end = began + share * (self._mixtures.until - began)
        yield self._spec
        for spec in similar_runs(self._spec):
            if time.monotonic() + self._mixtures.run_s > end:
                return
            yield spec

    def _narrowed(self, culprit: Group) -> Group:
        """Return the fewest hunks of ``culprit`` whose reversal gives the same run as that of all."""
        cured = self.without(culprit)

        def suffices(hunks: Iterable[Hunk]) -> bool:
            return self._repeats(frozenset(hunks), cured)

        whole, partners = culprit, NONE
        if len(parts := self._by_definition(whole)) > 1:
            # A signature and its calls can only be left out together, which removing hunks in turn would miss.
            bodies = [frozenset(hunk for hunk in part if hunk.is_in_body) or part for part in parts]
            singles = [frozenset({hunk}) for hunk in self._change.hunks if hunk in whole]
            found = [*filter(suffices, bodies)] or [*islice(filter(suffices, singles), 1)]
            # A function that obeys a new argument is less to blame than the caller that passes it.
            culprit, *others = [part for part in found if not suppliers(part, whole)] or found or [whole]
            partners = NONE.union(*others)
        kept = [hunk for hunk in self._change.hunks if hunk in culprit]
        fewest = _fewest(kept, suffices, optional=len(self._by_definition(culprit)) == 1)
        culprit = frozenset(fewest)
        self._runs.setdefault(self.aside | culprit, cured)
        self.partners = (partners | suppliers(culprit, whole)) - culprit
        return culprit


def _fewest[T](items: list[T], holds: Callable[[list[T]], bool], *, optional: bool = False) -> list[T]:
    """Return a minimal part of ``items``, not empty, that ``holds``. If ``optional``, lack of time gives them all."""
    tried: list[list[T]] = [[]]

    def first(parts: Iterable[list[T]]) -> list[T] | None:
        for part in parts:
            if part not in tried:
                tried.append(part)
                if holds(part):
                    return part
        return None

    with suppress(*[OutOfTimeError] * optional):
        return minimize(items, first)
    return items


def similar_runs(spec: RunSpec) -> Iterator[RunSpec]:
    """Yield endless variations of a run: its faults at slightly other times, or with other random numbers."""
    planned = make_plan(spec)
    faults = planned.schedule.faults
    fixed = replace(planned.spec, nemesis=[], swarm=0, heal="all", faults=faults)
    for number in count(1):
        draws = Streams(spec.seed).stream("similar", str(number))
        percent = draws.between(80, 125) if number % 4 == 1 else 100
        reach_ms = max(1, max((fault.start_ms for fault in faults), default=0) >> draws.between(2, 7))
        shift_ms = draws.between(-reach_ms, reach_ms) if number % 4 > 1 else 0
        first = draws.below(len(faults) or 1) if number % 4 == 3 else 0
        moved = list(faults[:first])
        for fault in faults[first:]:
            start_ms = fault.start_ms and max(1, fault.start_ms * percent // 100 + shift_ms)
            stop_ms = max(start_ms + 1, fault.stop_ms * percent // 100 + shift_ms)
            moved.append(replace(fault, start_ms=start_ms, stop_ms=stop_ms))
        seed = spec.seed if faults and number % 4 else draws.below(1 << 32)
        time_limit = max(0.001, spec.time_limit * percent / 100 + shift_ms / 1000)
        operations = [
            one
            if one.final
            else replace(one, at_us=max(0, one.at_us * percent // 100 + shift_ms * 1000 * (not first)))
            for one in spec.operations
        ]
        yield replace(fixed, faults=moved, operations=operations, seed=seed, time_limit=time_limit)
