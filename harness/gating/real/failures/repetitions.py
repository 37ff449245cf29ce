"""Executes the rounds that attribute a failure on a real cluster, and reports what they have shown."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial

from checkers.declarations import Severity
from harness.diagnosis import declared
from harness.diagnosis.identity import Identity
from harness.gating.answers import Answer, Finding
from harness.gating.attribution import (
    ALONE,
    BASE,
    CHANGE,
    MIXED,
    OLD_FAILURES,
    Experiment,
    FailureCase,
    ObservedRun,
    Origin,
    Round,
    RoundLimits,
    RoundTally,
)
from harness.gating.real.executing.runs import CLUSTERS_MAX, PAIR, Runs
from harness.gating.real.failures.rare_failures import FrequencySearch
from harness.gating.real.failures.repetition_queue import QueuedRun, RepetitionQueue, Urgency
from harness.gating.real.versions.subject import Subject
from harness.gating.results.failed_runs import SUBJECT, finding_of_run
from harness.gating.versions.acceptance import OF_THE_BASE
from harness.gating.versions.changed_files import IGNORED_FILE
from harness.limitations import LESS_LOAD, MORE_TIME, Kind, Limitation
from harness.planning.guest import with_timing
from harness.planning.spec import RunSpec
from splitbrain_io.english import count, listing

NAMES_MAX = 3
SEARCH_SHARE = 0.5
"""the most of the remaining time in which a failure is made frequent; the rest is for the comparison"""
OLD_SHARE = 3
"""While the hunt goes on, an old failure gets one in so many of the clusters."""
GRACE_S = 45.0
"""Until this long after the budget, an old failure still gets the repetitions that it needs."""
REMEDY = (
    f"Give each version its own with --build, merge that edit separately, or list it in {IGNORED_FILE} if it "
    "cannot affect the system."
)
TEXTS = {
    "new": f"New failure: {SUBJECT}.",
    "old": "The base has this failure too, so it does not stop the change.",
    "starved": "That run lacked CPU time, and none of its repetitions failed.",
    "undecided": "This failure may be new.",
}
OLD_ELSEWHERE = "The base had this failure in another run, so it does not stop the change."


class Attribution(Experiment):
    """The origins of the failures of a real system."""

    limits = RoundLimits(if_known=3, if_unknown=8, if_leaning=40)

    def __init__(
        self, subject: Subject, runs: Runs, accepted: Collection[str], note: Callable[[str], None]
    ) -> None:
        super().__init__(accepted)
        self.shared: list[str] = []
        """what the change edits although the base uses it too, so that a failure of the base proves nothing"""
        self.has_base = True
        """whether the base works without faults; if not, nothing is repeated"""
        self._subject = subject
        self._runs = runs
        self._note = note
        self._queue = RepetitionQueue()
        self._old_lines: set[str] = set()
        """what nodes kept logging in the outages that the base has too"""
        self._cut_short: set[QueuedRun] = set()
        """the runs with an old failure whose repetitions the budget has ended"""

    def saw_on_base(self, run: ObservedRun) -> None:
        super().saw_on_base(run)
        self._old_lines |= run.repeated_lines

    def examine(
        self, run: ObservedRun, arms: Sequence[str] = ALONE, same: Mapping[str, ObservedRun] = {}
    ) -> list[FailureCase]:
        """Compare the versions where a run's failure is frequent, and then under the run's own schedule.

        The first comparison shows quickly whether the base has the failure at all. It cannot show a rise if both
        versions then always fail, and the second one can. Several threads may call this.
        """
        urgency = partial(self._urgency, arms)
        place = QueuedRun(run, arms[-1], urgency, pairs=self._runs.pairs_that_fit([run]))
        with self._queue.joined(place):
            self._queue.await_turn()
            place.is_suspect = urgency(place) is not Urgency.OLD
            frequent = self._made_frequent(run, arms)
            cases = super().examine(frequent, arms) if frequent else []
            is_repeated = frequent and _subject_of(frequent) == _subject_of(run)
            if not (is_repeated or any(case.is_new for case in cases)):
                cases = list(dict.fromkeys([*cases, *super().examine(run, arms, same)]))
        for again in place.further:
            if not any(case.is_new for case in cases) and self._has_other_failure(again, run, arms):
                cases = [*cases, *self.examine(again, arms)]
        return [case for case in cases if case.is_new][:1] or cases

    def is_suspect(self) -> bool:
        return self._queue.place.is_suspect

    def _has_other_failure(self, again: ObservedRun, run: ObservedRun, arms: Sequence[str]) -> bool:
        """Return whether a repetition of a run has a failure that neither the run nor any examination has met."""
        failures = map(again.failure, self._unknown_signatures(again))
        others = [one for one in failures if not run.has(one) and (one.name, arms) not in self._cases]
        return bool(others) and not again.is_doubtful

    def _unknown_signatures(self, run: ObservedRun) -> list[str]:
        """Return the main anomalies of a run that neither a run of the base nor a line knows."""
        failures = [
            run.failure(signature) for signature in run.anomalies if signature not in run.side_effects
        ]
        return [one.sign for one in failures if not (self.base_has(one) or one.name in self._accepted)]

    def _urgency(self, arms: Sequence[str], place: QueuedRun) -> Urgency:
        run = place.run
        looks_new = any(case.looks_new for case in self._cases_of(run, arms))
        if self._unknown_signatures(run) or (looks_new and place.schedule.may_lean(place.arm)):
            return Urgency.UNDECIDED
        if run.failure(run.anomalies[0]).crash:  # A known crash explains whatever the other nodes logged.
            return Urgency.OLD
        return Urgency.OLD if run.repeated_lines <= self._old_lines else Urgency.UNFAMILIAR

    def _cases_of(self, run: ObservedRun, arms: Sequence[str]) -> list[FailureCase]:
        keys = [(run.failure(signature).name, arms) for signature in run.anomalies]
        return [self._cases[key] for key in keys if key in self._cases]

    def _made_frequent(self, run: ObservedRun, arms: Sequence[str]) -> ObservedRun | None:
        """Return a run of the schedule under which a failure that may be new recurs most often, if any does."""
        place = self._queue.place
        if not self._await_turn():
            return None
        unknown = self._unknown_signatures(run)
        signature = next(iter(unknown), run.anomalies[0])
        is_outage = declared.of_signature(signature).severity is Severity.LIVENESS
        lines = run.repeated_lines - self._old_lines if is_outage else frozenset()
        if not (unknown or lines):
            return None

        def shows(again: ObservedRun) -> bool:
            if signature in self._unknown_signatures(again) and again.failure(signature).crash:
                return True  # one defect can crash a node in several ways
            return again.has(run.failure(signature)) and (not lines or bool(lines & again.repeated_lines))

        search = FrequencySearch(run, signature, shows)
        until = time.monotonic() + SEARCH_SHARE * (self._runs.until - time.monotonic())
        # Many failures are old and certain to recur, which one run of the base shows.
        of_base = {BASE: self._in_arm(run.spec, BASE)} if unknown else {}
        while not search.is_over and time.monotonic() < until and self._await_turn():
            if place.urgency(place) is Urgency.OLD or self._is_late(arms, self.limits.if_unknown):
                break
            self._note(f"trying longer and repeated faults, to make {signature} frequent")
            clusters = PAIR * self._pairs(is_first_turn=not search.has_begun)
            proposed = enumerate(search.propose(clusters - len(of_base)), 1)
            specs = {f"search-{number}": self._in_arm(spec, arms[-1]) for number, spec in proposed}
            ended = self._execute(specs | of_base, 1)
            search.record(ended[: len(specs)])
            place.further += [one for one in ended[: len(specs)] if one.anomalies]
            place.end_turn(has_shown_failure=any(map(shows, ended)))
            self._see_repetitions_on_base(ended[len(specs) :])
            of_base = {}
        if search.best is None or (shown := search.best.shown) is None or place.urgency(place) is Urgency.OLD:
            return None
        # It has recurred, so passing rounds can no longer put it down to a lack of CPU time.
        only_this = replace(run, anomalies=[signature], side_effects=(), is_doubtful=False)
        failures = run.failures if shown.has(run.failure(signature)) else shown.failures
        return replace(
            only_this, failures=failures, spec=search.best.spec, directory=shown.directory, why=shown.why
        )

    def _see_repetitions_on_base(self, runs: Sequence[ObservedRun]) -> None:
        """If the base fails under the same faults, the failed run's lines may only be reworded."""
        place = self._queue.place
        for run in runs:
            self.saw_on_base(run)
            if run.has(place.run.failure(place.run.anomalies[0])):
                self._old_lines |= place.run.repeated_lines

    def repeat(self, run: ObservedRun, arms: Sequence[str], done: int) -> Sequence[Round]:
        """Execute as many rounds at once as the machine has room for. An old failure leaves most to the hunt."""
        place = self._queue.place
        if not done:
            place.schedule = RoundTally()
        if not self._await_turn():
            return []
        if self._is_late(arms, self.limits.if_unknown if done or place.is_suspect else 1):
            self._cut_short.add(place)
            return []
        pairs = self._pairs(is_first_turn=not done)
        self._note(f"repeating {run.anomalies[0]} on both versions ({count(done, 'time')} so far)")
        numbers = range(done, done + max(1, PAIR * pairs // len(arms)))
        specs = {arm: self._in_arm(run.spec, arm) for arm in arms}
        named = {f"{arm}-{number + 1}": with_timing(specs[arm], number) for number in numbers for arm in arms}
        ended = dict(zip(named, self._execute(named, len(arms)), strict=True))
        rounds = [{arm: ended[f"{arm}-{number + 1}"] for arm in arms} for number in numbers]
        failure = run.failure(run.anomalies[0])
        place.end_turn(has_shown_failure=any(again.has(failure) for again in ended.values()))
        place.schedule.rounds += len(rounds)
        place.schedule.failed.update(arm for runs in rounds for arm in arms if runs[arm].has(failure))
        place.further += [runs[arms[-1]] for runs in rounds if runs[arms[-1]].anomalies]
        self._see_repetitions_on_base([runs[BASE] for runs in rounds])
        return rounds

    def _pairs(self, *, is_first_turn: bool) -> int:
        """Return how many pairs of runs the next turn of a search or a comparison has.

        Five pairs can prove a failure that always recurs. One that recurs less often needs many more, and is worth
        more than the hunt, so its later turns get the whole machine.
        """
        place = self._queue.place
        urgency = place.urgency(place)
        if urgency is Urgency.UNDECIDED and place.has_recurred and not is_first_turn:
            return place.pairs
        usual = min(place.pairs, CLUSTERS_MAX // PAIR)
        if urgency is Urgency.OLD and self._overdue_s < 0:
            return max(1, usual // OLD_SHARE)
        return usual

    @property
    def _overdue_s(self) -> float:
        """For how long the budget has been over, not counting the extra time."""
        return time.monotonic() - (self._runs.until - self._subject.floor.extra_s)

    def _is_late(self, arms: Sequence[str], rounds: int) -> bool:
        """Return whether the extra time is not for this run, because so many ``rounds`` say that it is old."""
        place = self._queue.place
        cases = self._cases_of(place.run, arms)
        is_compared = bool(cases) and all(case.total.rounds >= rounds for case in cases)
        return self._overdue_s > GRACE_S and is_compared and place.urgency(place) is not Urgency.UNDECIDED

    def _await_turn(self) -> bool:
        """Wait for more urgent repetitions, and return whether there can be further runs."""
        self._queue.await_turn()
        return self.has_base and self._runs.has_time()

    def _in_arm(self, spec: RunSpec, arm: str) -> RunSpec:
        subject = self._subject
        return {BASE: subject.on_base, CHANGE: subject.on_change, MIXED: subject.unmarked}[arm](spec)

    def _execute(self, specs: Mapping[str, RunSpec], together: int) -> Sequence[ObservedRun]:
        """Execute a turn's runs. The hunt begins no others while a lack of CPU may explain an undecided failure."""
        place, machine = self._queue.place, self._runs.machine
        pauses_hunt = place.run.is_doubtful and place.urgency(place) is Urgency.UNDECIDED
        with self._queue.executing(machine, max(len(specs), machine.limit if pauses_hunt else 0)):
            ended = self._runs.execute(specs, len(specs), together)
        place.pairs = self._runs.pairs_that_fit([place.run, *ended])
        return ended

    def origin(self, case: FailureCase) -> Origin:
        origin = super().origin(case)
        is_unproven = origin == "old" and (self.shared or not self.has_base)
        return "undecided" if is_unproven else origin

    def is_open(self, case: FailureCase) -> bool:
        """Return whether a case is undecided, and no line accepts it."""
        return self.origin(case) == "undecided" and not (self._may_accept(case) and self.is_accepted(case))

    def _may_accept(self, case: FailureCase) -> bool:
        return not self.has_base or (case.total.rounds > 0 and not case.looks_new)

    def report(self, cases: Collection[FailureCase], answer: Answer) -> None:
        """Add a finding for each case. One that is undecided leaves the answer open."""
        cases = dict.fromkeys(cases)
        answer.findings += map(self._finding, cases)
        if any(self.origin(case) == "old" or self.is_accepted(case) for case in cases):
            answer.limitations.append(OLD_FAILURES)
        if any(self.origin(case) == "starved" for case in cases):
            answer.limitations.append(
                Limitation(Kind.BUSY_MACHINE, "a run that lacked CPU time failed", LESS_LOAD)
            )
        if still_open := [case for case in cases if self.is_open(case)]:
            subject = "a failure could not be attributed to either version"
            if all(map(self._may_accept, still_open)):
                answer.limitations.append(Limitation(Kind.UNATTRIBUTED, subject))
            else:
                answer.limitations.append(Limitation(Kind.ATTRIBUTION_UNFINISHED, subject, MORE_TIME))

    def _finding(self, case: FailureCase) -> Finding:
        origin = self.origin(case)
        if origin in ("new", "mixed"):
            return finding_of(case, TEXTS["new"])
        finding = finding_of(case, TEXTS[origin])
        finding.level, finding.is_undecided = "warning", self.is_open(case)
        if origin == "old" and not case.total.failed[BASE]:  # the count of repetitions does not show it
            finding.text = OLD_ELSEWHERE
        if origin == "old" and self._cut_short:
            runs = count(len(self._cut_short), "further run")
            finding.details.append(
                f"The budget ended before {runs} with an old failure had been fully repeated."
            )
        if origin == "undecided" and self._may_accept(case):
            finding.text = self._why_undecided(case)
            finding.key = OF_THE_BASE + case.failure.name
        return finding

    def _why_undecided(self, case: FailureCase) -> str:
        if not self.base_has(case.failure) and self.has_base:
            return "This failure is too rare to tell whether it is new."
        if not (self.shared and self.base_has(case.failure)):
            return "The base fails without faults, so it cannot show whether this failure is new."
        return (
            f"Both versions have this failure, but the base did not run with its own "
            f"{listing(self.shared, NAMES_MAX)}. {REMEDY}"
        )


def _subject_of(run: ObservedRun) -> tuple[RunSpec, list[Identity]]:
    """Return what the repetitions of a run examine."""
    return run.spec, list(map(run.failure, run.anomalies))


def finding_of(case: FailureCase, text: str, key: str = "") -> Finding:
    finding = finding_of_run(case.run.directory, case.failure.sign, text, case.run.why)
    finding.key = key
    if case.total.rounds:
        finding.proof = case.evidence
        finding.details.append(case.evidence)
    return finding
