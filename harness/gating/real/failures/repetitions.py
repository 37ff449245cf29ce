"""Executes the rounds that attribute a failure on a real cluster. findings.py words what they have shown.

``Attribution.examine`` has the steps: make the failure frequent, and then compare the versions.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial

from checkers.declarations import Severity
from harness.diagnosis import declared
from harness.diagnosis.identity import Identity
from harness.diagnosis.repeated_lines import are_alike
from harness.executing.executor import Priority
from harness.gating.attribution import (
    ALONE,
    BASE,
    CHANGE,
    MIXED,
    Experiment,
    FailureCase,
    ObservedRun,
    Origin,
    Round,
    RoundLimits,
    RoundTally,
)
from harness.gating.real.executing.runs import CLUSTERS_MAX, PAIR, Runs
from harness.gating.real.failures.frequency_search import FrequencySearch
from harness.gating.real.failures.repetition_queue import QueuedRun, RepetitionQueue, Urgency
from harness.gating.real.versions.system_and_budget import Subject
from harness.planning.guest import attempt, with_timing
from harness.planning.spec import RunSpec
from splitbrain_io.english import count

SEARCH_SHARE = 0.5
"""Making a failure frequent takes at most this share of the remaining time. The rest is for the comparison."""
OLD_SHARE = 3
"""While the hunt goes on, an old failure gets one in so many of the clusters."""
BASE_SHARE = 3
"""In the first turn of a search, the base gets one in so many of the clusters."""
SEARCHES_MAX = 3
"""Unfamiliar log lines lead to at most this many searches, because the change may only have reworded them."""
CLEAR_EXCESS = 2
"""A comparison gets the whole machine once the change has failed this many times more than the base."""
GRACE_S = 90.0
"""The repetitions of an old failure should end within this long after the budget."""


class Attribution(Experiment):
    """Finds the origins of the failures of a real system."""

    limits = RoundLimits(if_known=3, if_unknown=8, if_leaning=40)

    def __init__(
        self, subject: Subject, runs: Runs, accepted: Collection[str], note: Callable[[str], None]
    ) -> None:
        super().__init__(accepted)
        self.shared: list[str] = []
        """The change edits these files, but the base uses them too. A failure of the base then proves nothing."""
        self.has_base = True
        """This is false if the base fails without faults. Nothing is repeated then."""
        self.cut_short: set[QueuedRun] = set()
        """These runs have an old failure, and the budget has ended their repetitions."""
        self._subject = subject
        self._runs = runs
        self._note = note
        self._queue = RepetitionQueue()
        self._old_lines: set[str] = set()
        """Nodes kept logging these lines in outages that the base has too."""
        self._examined_outages: list[frozenset[str]] = []
        """These are the repeated log lines of each run that has been examined."""

    def saw_on_base(self, run: ObservedRun) -> None:
        super().saw_on_base(run)
        self._old_lines |= run.repeated_lines

    def examine(
        self, run: ObservedRun, arms: Sequence[str] = ALONE, same: Mapping[str, ObservedRun] = {}
    ) -> list[FailureCase]:
        """Attribute a run's failures, and any others that its repetitions show. Several threads may call this."""
        queued = QueuedRun(
            run,
            arm=arms[-1],
            urgency_of=partial(self._urgency, arms),
            is_compared=partial(self._is_compared, run, arms),
            pairs_that_fit=self._runs.pairs_that_fit([run]),
            turn_s=run.spec.time_limit,
        )
        with self._queue.joined(queued):
            self._queue.await_turn()
            queued.is_suspect = queued.urgency is not Urgency.OLD
            cases = self._compare_under_both_schedules(queued, arms, same)
            self._count_examination(run.repeated_lines)
        for repetition in queued.failed_repetitions:
            if not _has_new(cases) and self._has_other_failure(repetition, run, arms):
                cases += self.examine(repetition, arms)
        for case in cases:
            if case.is_new:
                return [case]
        return cases

    def _count_examination(self, lines: frozenset[str]) -> None:
        """Count an outage's log lines as old once several outages like it have been examined."""
        self._examined_outages.append(lines)
        examinations = sum(are_alike(lines, other) for other in self._examined_outages)
        if examinations >= SEARCHES_MAX:
            self._old_lines |= lines

    def _compare_under_both_schedules(
        self, queued: QueuedRun, arms: Sequence[str], same: Round
    ) -> list[FailureCase]:
        """Compare the versions where a run's failure is frequent, and then under the run's own schedule.

        The first comparison shows quickly whether the base has the failure at all. It cannot show a rise if both
        versions then always fail, and the second one can.
        """
        cases: list[FailureCase] = []
        frequent = self._make_frequent(queued)
        if frequent is not None:
            cases = self._compare_arms(frequent, arms, {}, is_suspect=queued.is_suspect)
            if _has_new(cases) or _have_same_schedule_and_failures(frequent, queued.run):
                return cases
        cases += self._compare_arms(queued.run, arms, same, is_suspect=queued.is_suspect)
        return list(dict.fromkeys(cases))

    def _has_other_failure(self, repetition: ObservedRun, run: ObservedRun, arms: Sequence[str]) -> bool:
        """Return whether a repetition of a run has a failure that neither the run nor any examination has met."""
        if repetition.is_dismissible:
            return False
        for signature in self._unknown_signatures(repetition):
            failure = repetition.failure(signature)
            has_case = (failure.name, arms) in self._cases
            if not has_case and not run.has(failure):
                return True
        return False

    def _unknown_signatures(self, run: ObservedRun) -> list[str]:
        """Return the main anomalies of a run that no run of the base had, and that no checked-in line accepts."""
        unknown = []
        for signature in run.anomalies:
            if signature in run.side_effects:
                continue
            failure = run.failure(signature)
            if not self.base_has(failure) and self.name_of(failure) not in self._accepted:
                unknown.append(signature)
        return unknown

    def _urgency(self, arms: Sequence[str], queued: QueuedRun) -> Urgency:
        run = queued.run
        looks_new = any(case.looks_new for case in self._cases_of(run, arms))
        may_prove_new = looks_new and queued.schedule.may_lean(queued.arm)
        if self._unknown_signatures(run) or may_prove_new:
            return Urgency.UNDECIDED
        if run.worst_failure.crash:  # A known crash explains whatever the other nodes logged.
            return Urgency.OLD
        has_only_old_lines = run.repeated_lines <= self._old_lines
        return Urgency.OLD if has_only_old_lines else Urgency.UNFAMILIAR

    def _cases_of(self, run: ObservedRun, arms: Sequence[str]) -> list[FailureCase]:
        """Return the cases that already exist for a run's failures."""
        keys = [(f"{signature} {run.failure(signature).key}", arms) for signature in run.anomalies]
        return [self._cases[key] for key in keys if key in self._cases]

    def _make_frequent(self, queued: QueuedRun) -> ObservedRun | None:
        """Return a run of the schedule under which a failure that may be new recurs most often, if any does."""
        if not self._await_turn():
            return None
        run = queued.run
        unknown_signatures = self._unknown_signatures(run)
        signature = unknown_signatures[0] if unknown_signatures else run.anomalies[0]
        is_outage = declared.of_signature(signature).severity is Severity.LIVENESS
        unfamiliar_lines = run.repeated_lines - self._old_lines if is_outage else frozenset()
        if not unknown_signatures and not unfamiliar_lines:
            return None

        failure = run.failure(signature)
        search = FrequencySearch(run, signature, partial(self._shows_failure, failure, unfamiliar_lines))
        self._run_search(search, queued, with_base_runs=bool(unknown_signatures))
        has_recurred = any(set(other.anomalies) & set(run.anomalies) for other in queued.failed_repetitions)
        if run.is_dismissible and not has_recurred:
            queued.run = replace(run, passed_alone=search.own.passed)
        best = search.best
        if best is None or best.shown is None or queued.urgency is Urgency.OLD:
            return None

        recurrence = best.shown
        crashed_differently = not recurrence.has(failure)
        return replace(
            run,
            spec=best.spec,
            directory=recurrence.directory,
            anomalies=[signature],
            side_effects=(),
            failures=recurrence.failures if crashed_differently else run.failures,
            why=recurrence.why,
            # It has recurred, so passing rounds can no longer put it down to a lack of CPU time.
            is_doubtful=False,
        )

    def _shows_failure(
        self, failure: Identity, unfamiliar_lines: frozenset[str], repetition: ObservedRun
    ) -> bool:
        """Return whether a repetition has a failure, and one of the ``unfamiliar_lines`` if there are any."""
        is_unknown = failure.sign in self._unknown_signatures(repetition)
        if is_unknown and repetition.failure(failure.sign).crash:
            return True  # One defect can crash a node in several ways.
        if not repetition.has(failure):
            return False
        if not unfamiliar_lines:
            return True
        return not unfamiliar_lines.isdisjoint(repetition.repeated_lines)

    def _run_search(self, search: FrequencySearch, queued: QueuedRun, *, with_base_runs: bool) -> None:
        """Execute the runs that a search proposes, until it is over, its time is up, or the failure proves old."""
        time_left_s = self._runs.until - time.monotonic()
        until = time.monotonic() + SEARCH_SHARE * time_left_s
        while not search.is_over and time.monotonic() < until:
            if not self._await_turn():
                return
            if queued.urgency is Urgency.OLD or self._is_too_late(queued):
                return
            self._note(f"trying longer and repeated faults, to make {search.signature} frequent")
            clusters = PAIR * self._pairs_in_turn(queued)
            base_specs = self._first_base_runs(queued.run.spec, clusters) if with_base_runs else {}
            proposed = search.propose(clusters - len(base_specs))
            search_specs = {
                f"search-{number}": self._in_arm(spec, queued.arm) for number, spec in enumerate(proposed, 1)
            }
            ended = self._execute(queued, base_specs | search_specs, together=1)
            base_runs = ended[: len(base_specs)]
            search_runs = ended[len(base_specs) :]

            search.record(search_runs)
            queued.failed_repetitions += [run for run in search_runs if run.anomalies]
            queued.end_turn(has_shown_failure=any(search.shows(run) for run in ended))
            self._see_repetitions_on_base(queued.run, base_runs)
            with_base_runs = False

    def _first_base_runs(self, spec: RunSpec, clusters: int) -> dict[str, RunSpec]:
        """Return repetitions on the base for the first turn of a search.

        Most failures are old, and a few of these runs often show that. They then save the rest of the search.
        """
        on_base = self._in_arm(spec, BASE)
        numbers = range(max(1, clusters // BASE_SHARE))
        return {_run_name(BASE, number): attempt(on_base, number) for number in numbers}

    def _see_repetitions_on_base(self, failed_run: ObservedRun, base_runs: Sequence[ObservedRun]) -> None:
        """Remember the base's repetitions of a failed run.

        If the base has the same failure under the same faults, and logs much the same, all of the failed run's lines
        count as old. With other lines, the same faults may well cause two different outages.
        """
        for base_run in base_runs:
            self.saw_on_base(base_run)
            logs_alike = are_alike(base_run.repeated_lines, failed_run.repeated_lines)
            if logs_alike and base_run.has(failed_run.worst_failure):
                self._old_lines |= failed_run.repeated_lines

    def repeat(self, run: ObservedRun, arms: Sequence[str], done: int) -> Sequence[Round]:
        """Execute as many rounds at once as the machine has room for. An old failure leaves most to the hunt."""
        queued = self._queue.own_run
        is_first_turn = done == 0
        if is_first_turn:
            queued.schedule = RoundTally()
        if not self._await_turn():
            return []
        if self._is_too_late(queued) and self._is_compared(run, arms):
            self.cut_short.add(queued)
            return []

        clusters = PAIR * self._pairs_in_turn(queued)
        rounds_in_turn = max(1, clusters // len(arms))
        self._note(f"repeating {run.anomalies[0]} on both versions ({count(done, 'time')} so far)")
        rounds = self._execute_rounds(queued, run.spec, arms, range(done, done + rounds_in_turn))
        self._record_turn(queued, run.worst_failure, rounds)
        return rounds

    def _execute_rounds(
        self, queued: QueuedRun, spec: RunSpec, arms: Sequence[str], numbers: range
    ) -> list[Round]:
        """Execute the rounds with these numbers at once. All runs of a round have the same timing."""
        spec_by_arm = {arm: self._in_arm(spec, arm) for arm in arms}
        spec_by_name = {}
        for number in numbers:
            for arm in arms:
                spec_by_name[_run_name(arm, number)] = with_timing(spec_by_arm[arm], number)
        ended = self._execute(queued, spec_by_name, together=len(arms))
        run_by_name = dict(zip(spec_by_name, ended, strict=True))
        return [{arm: run_by_name[_run_name(arm, number)] for arm in arms} for number in numbers]

    def _record_turn(self, queued: QueuedRun, failure: Identity, rounds: Sequence[Round]) -> None:
        """Note what the rounds of a turn have shown, which decides how soon the run gets its next turn."""
        failed_arms = [arm for runs in rounds for arm, run in runs.items() if run.has(failure)]
        queued.end_turn(has_shown_failure=bool(failed_arms))
        queued.schedule.rounds += len(rounds)
        queued.schedule.failed.update(failed_arms)
        repetitions = [runs[queued.arm] for runs in rounds]
        queued.failed_repetitions += [run for run in repetitions if run.anomalies]
        self._see_repetitions_on_base(queued.run, [runs[BASE] for runs in rounds])

    def _pairs_in_turn(self, queued: QueuedRun) -> int:
        """Return how many pairs of runs the next turn of a search or a comparison has.

        Five pairs can prove a failure that always recurs. One that recurs less often needs many more, so a
        comparison gets the whole machine once the change has clearly failed more often than the base.
        """
        urgency = queued.urgency
        excess_failures = queued.schedule.failed[queued.arm] - queued.schedule.failed[BASE]
        if urgency is Urgency.UNDECIDED and excess_failures >= CLEAR_EXCESS:
            return queued.pairs_that_fit
        usual_pairs = min(queued.pairs_that_fit, CLUSTERS_MAX // PAIR)
        is_within_budget = self._overdue_s < 0
        if urgency is Urgency.OLD and is_within_budget:
            return max(1, usual_pairs // OLD_SHARE)
        return usual_pairs

    @property
    def _overdue_s(self) -> float:
        """The seconds since the budget ended and the extra time began. They are negative within the budget."""
        budget_end = self._runs.until - self._subject.minimum_work.extra_s
        return time.monotonic() - budget_end

    def _is_too_late(self, queued: QueuedRun) -> bool:
        """Return whether a run's next turn would take extra time, which is kept for undecided failures."""
        if queued.urgency is Urgency.UNDECIDED:
            return False
        return self._overdue_s + queued.turn_s > GRACE_S

    def _is_compared(self, run: ObservedRun, arms: Sequence[str]) -> bool:
        """Return whether the versions have been compared for each of a run's failures, under any schedule."""
        cases = self._cases_of(run, arms)
        return bool(cases) and all(case.total.rounds > 0 for case in cases)

    def _await_turn(self) -> bool:
        """Wait for more urgent repetitions, and return whether there can be further runs."""
        self._queue.await_turn()
        return self.has_base and self._runs.has_time()

    def _in_arm(self, spec: RunSpec, arm: str) -> RunSpec:
        """Return the same run on the versions of an arm."""
        subject = self._subject
        converters = {BASE: subject.on_base, CHANGE: subject.on_change, MIXED: subject.unmarked}
        convert = converters[arm]
        return convert(spec)

    def _execute(
        self, queued: QueuedRun, specs: Mapping[str, RunSpec], together: int
    ) -> Sequence[ObservedRun]:
        """Execute a turn's runs. The hunt begins no others while a lack of CPU may explain an undecided failure."""
        pauses_hunt = queued.run.is_doubtful and queued.urgency is Urgency.UNDECIDED
        priority = Priority.CONFIRMATION if pauses_hunt else Priority.COMPARISON
        with self._queue.executing():
            began = time.monotonic()
            ended = self._runs.execute(specs, together, priority)
            queued.turn_s = time.monotonic() - began
        queued.pairs_that_fit = self._runs.pairs_that_fit([queued.run, *ended])
        return ended

    def origin(self, case: FailureCase) -> Origin:
        origin = super().origin(case)
        base_proves_nothing = bool(self.shared) or not self.has_base
        if origin == "old" and base_proves_nothing:
            return "undecided"
        return origin

    def is_open(self, case: FailureCase) -> bool:
        """Return whether a case is undecided, and no checked-in line accepts it."""
        if self.origin(case) != "undecided":
            return False
        return not (self.may_accept(case) and self.is_accepted(case))

    def may_accept(self, case: FailureCase) -> bool:
        """Return whether a checked-in line can accept a case.

        The case must have been compared without looking new, unless there is no base to compare with.
        """
        if not self.has_base:
            return True
        return case.total.rounds > 0 and not case.looks_new


def _has_new(cases: Sequence[FailureCase]) -> bool:
    return any(case.is_new for case in cases)


def _have_same_schedule_and_failures(first: ObservedRun, second: ObservedRun) -> bool:
    """Return whether the repetitions of two runs would examine the same thing."""
    first_failures = [first.failure(signature) for signature in first.anomalies]
    second_failures = [second.failure(signature) for signature in second.anomalies]
    return first.spec == second.spec and first_failures == second_failures


def _run_name(arm: str, round_number: int) -> str:
    """Return the name of a repetition. Rounds are numbered from zero, but named from one."""
    return f"{arm}-{round_number + 1}"
