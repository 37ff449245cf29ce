"""Finds out by experiments which types of faults a failure needs.

A set of types suffices if a run that had only those has shown the failure. Types are removed from the reproducer for
as long as the failure still occurs. Related types are then tried in place of the remaining ones, and a run that found
the failure after only such types counts as one of those experiments. A set that is missed makes the failure cover
fewer runs, and never more.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import batched

from msgspec.structs import replace

from harness.diagnosis.fault_types import types_in
from harness.errors import HarnessError, UsageError
from harness.failures.known import Known, shown_in
from harness.failures.record import Example, Record, Reproducer, with_fewest_faults
from harness.failures.repeating import Trial, Trials, attempt
from harness.failures.sightings import reproducer_in
from harness.failures.stronger_schedules import with_repeated_faults
from harness.failures.varied_schedules import (
    related_to,
    with_only,
    with_related,
    with_schedule,
    without_settings,
)
from harness.planning.spec import RunSpec
from harness.running.run import execute
from harness.shrinking.search import shrink
from splitbrain_io.english import listing

RATE_RUNS = {True: 30, False: 5}
"""The reproducer's rate is measured in this many runs, by whether they are simulated."""
TRIES_MAX = {True: 100, False: 10}
"""A schedule gets as many runs as that rate requires, but at most this many."""
WHOLE_RUNS, WHOLE_TRIES = 3, 10
"""This many of the simulated runs that found the failure are varied too, each with this many seeds."""


class NeedsSearch:
    """Experiments with the reproducer ``spec``. ``run`` changes the record of the ``trials`` without saving it."""

    def __init__(self, trials: Trials, spec: RunSpec, note: Callable[[str], None] = lambda _: None) -> None:
        self._trials = trials
        self._record = trials.record
        self._spec = spec
        self._note = note
        self.results: list[Trial] = []
        self.has_recurred = False

    def run(self, *, is_brief: bool = False) -> None:
        """Set the failure's needs. If it does not recur, they begin with all the faults of its reproducer.

        A search that ``is_brief`` repeats the reproducer only until it fails, and tries no related faults.
        """
        record, spec = self._record, self._spec
        assert record.reproducer is not None
        record.needs = None
        if spec.simulated and not record.reproducer.is_shrunk:
            spec = self._shrunk(spec)
        spec = with_schedule(spec)
        best = self._measure(spec, 1 if is_brief else RATE_RUNS[spec.simulated])
        self.has_recurred = best is not None
        while best and best.faults and (smaller := self._with_fewer_types(best)):
            best = smaller
        found = [best or Example(spec, record.reproducer.faults)]
        if not is_brief:
            related = related_to(found[0].faults)
            found += [example for example in record.examples if related_to(example.faults) == related]
            found += self._with_related_types(best) if best else []
        record.needs = [example.faults for example in with_fewest_faults(found)]

    def _with_related_types(self, best: Example) -> list[Example]:
        """Try related types in place of the needed ones. Real clusters get few runs, so each has them repeatedly."""
        self._note(f"it follows {listing(best.faults) or 'no fault'}; trying related faults")
        specs = list(with_related(best.spec, best.faults))
        if best.spec.simulated:
            return self._shown_by(specs, is_one_enough=False) + self._in_whole_runs(best.faults)
        return self._shown_by([with_repeated_faults(spec) for spec in specs], is_one_enough=False)

    def _in_whole_runs(self, needed: list[str]) -> list[Example]:
        """Repeat runs that found the failure with only the faults that it needs, and then with related ones.

        A minimal run seldom fails with other seeds or faults, and ends before the failure has had its consequences.
        """
        spec, shown = self._spec, []
        found = [example.spec for example in self._record.examples if set(needed) <= set(example.faults)]
        for whole in [run for run in found if run.simulated][:WHOLE_RUNS]:
            here = replace(whole, system=spec.system, version=spec.version, checks_from=spec.checks_from)
            reduced = with_only(with_schedule(here), needed)
            attempts = [attempt(reduced, number) for number in range(WHOLE_TRIES)]
            if self._shown_by(attempts, is_one_enough=False, tries=1):
                shown += self._shown_by(
                    list(with_related(reduced, needed)), is_one_enough=False, tries=WHOLE_TRIES
                )
        # Random rounds have faults of all types, whatever their schedule says.
        return [example for example in shown if set(example.faults) <= set(types_in(example.spec.faults))]

    def _shrunk(self, spec: RunSpec) -> RunSpec:
        """Make the reproducer minimal, which removes faults far more surely than other seeds can."""
        trials, record = self._trials, self._record
        directory = trials.directory / "reproducer"
        self._note("shrinking the reproducer")
        with suppress(UsageError, HarnessError):
            failures = trials.known.identified(record.system, execute(spec, directory, report=False).failures)
            if failure := shown_in(record, failures):
                shrink(directory, 1, lambda *_: None, until=trials.until, report=False, failure=failure)
                record.reproducer = reproducer_in(trials.known, record, failure, directory)
                return record.reproducer.spec
        return spec

    def _measure(self, spec: RunSpec, runs_min: int) -> Example | None:
        """Measure how often the reproducer fails, and return its failed run with the fewest types of faults."""
        trials, reproducer = self._trials, self._record.reproducer
        assert reproducer is not None
        self._note("repeating the reproducer")
        shown: list[Example] = []
        failed = runs = 0
        for numbers in batched(range(TRIES_MAX[spec.simulated]), trials.at_once(spec), strict=False):
            if trials.is_over or (shown and numbers[0] >= runs_min):
                break
            for number, trial in zip(numbers, trials.run([attempt(spec, n) for n in numbers]), strict=True):
                shown += self._examples(trial)
                is_exact = number == 0 and (spec.simulated or spec.traits.has_seeded_timing)
                runs += trial.result != "unclear" and not is_exact
                failed += trial.result == "shown" and not is_exact
        if shown:
            reproducer.failed, reproducer.runs = failed, runs
        return min(shown, key=lambda example: len(example.faults), default=None)

    def _with_fewer_types(self, best: Example) -> Example | None:
        """Try no fault, each type alone, and all but each type. Return the failed run with the fewest."""
        types = best.faults
        subsets = [(), *((one,) for one in types), *(tuple(t for t in types if t != one) for one in types)]
        self._note(f"it follows {listing(types)}; trying fewer faults")
        specs = [
            without_settings(with_only(best.spec, kept), set(types).difference(kept))
            for kept in dict.fromkeys(subsets)
            if len(kept) < len(types)
        ]
        smaller = [one for one in self._shown_by(specs, is_one_enough=True) if len(one.faults) < len(types)]
        return min(smaller, key=lambda example: len(example.faults), default=None)

    def _shown_by(self, specs: Sequence[RunSpec], *, is_one_enough: bool, tries: int = 0) -> list[Example]:
        """Try each schedule in turn, until it has shown the failure or has passed often enough."""
        trials = self._trials
        tries = tries or min(TRIES_MAX[self._spec.simulated], self._record.clearing_runs)
        waiting = [(spec, number) for number in range(tries) for spec in specs]
        shown: list[Example] = []
        while waiting and not trials.is_over and not (shown and is_one_enough):
            at_once = trials.at_once(waiting[0][0])
            batch, waiting = waiting[:at_once], waiting[at_once:]
            for (spec, _), trial in zip(batch, trials.run([attempt(*one) for one in batch]), strict=True):
                if found := self._examples(trial):
                    shown += found
                    waiting = [one for one in waiting if one[0] is not spec]
        return shown

    def _examples(self, trial: Trial) -> list[Example]:
        """Count a run, and return it as an example if it has the failure."""
        self.results.append(trial)
        record = self._record
        own = [failure for failure in trial.failures if failure.id == record.id]
        record.anomalies = list(
            dict.fromkeys([*record.anomalies, *(a for one in own for a in one.consequences)])
        )
        return [Example(trial.spec, list(failure.faults)) for failure in own]


def split_off(known: Known, record: Record) -> Record | None:
    """Return another failure for the runs that were counted as this one, but lacked what it needs."""
    others = [example for example in record.examples if not record.can_follow(example.faults)]
    record.examples = []
    if not others or record.reproducer is None:
        return None
    first = others[0]
    reproducer = Reproducer(
        sign=record.reproducer.sign,
        faults=first.faults,
        directory=record.reproducer.directory,
        spec=replace(first.spec, version=None, checks_from=None),
    )
    record.failed_runs = max(1, record.failed_runs - len(others))
    return Record(
        id=known.new_id(record.system, record.key),
        title=record.title,
        system=record.system,
        key=record.key,
        anomalies=record.anomalies,
        is_beside_accepted=record.is_beside_accepted,
        first=record.first,
        last=record.last,
        failed_runs=len(others),
        runs=record.runs,
        reproducer=reproducer,
        examples=others,
    )
