"""Executes the rounds that attribute a failure on a real cluster, and reports what they have shown."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence

from harness.gating.acceptance import OF_THE_BASE
from harness.gating.answers import Answer, Finding, headline, symptom
from harness.gating.attribution import (
    ALONE,
    BASE,
    CHANGE,
    MIXED,
    OLD_FAILURES,
    Case,
    Experiment,
    Limits,
    Origin,
    Outcome,
    Round,
)
from harness.gating.real.changed_files import IGNORED_FILE
from harness.gating.real.rare_failures import made_frequent
from harness.gating.real.runs import Runs
from harness.gating.real.subject import Subject
from harness.limitations import LESS_LOAD, MORE_TIME, Kind, Limitation
from harness.planning.guest import with_timing
from nemeses.phrases import count, listing

NAMES_MAX = 3
REMEDY = (
    f"Give each version its own with --build, merge that edit separately, or list it in {IGNORED_FILE} if it "
    "cannot affect the system."
)
TEXTS = {
    "new": "New failure: {}.",
    "old": "The base has this failure too, so it does not stop the change: {}.",
    "starved": "A run that lacked CPU time failed, but none of its repetitions did: {}.",
    "undecided": "This failure may be new: {}.",
}
OLD_ELSEWHERE = "The base had this failure in another run, so it does not stop the change: {}."


class Attribution(Experiment):
    """The origins of the failures of a real system."""

    limits = Limits(if_known=3, if_unknown=8, if_leaning=20)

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
        self._latest: Sequence[Outcome] = ()

    def examine(
        self, run: Outcome, arms: Sequence[str] = ALONE, same: Mapping[str, Outcome] = {}
    ) -> list[Case]:
        if (
            run.spec.env == "vm"
            and self.has_base
            and not any(map(self.base_has, map(run.failure, run.anomalies)))
        ):
            self._note(f"trying {run.anomalies[0]} with other timings")
            run = made_frequent(run, self._runs)
        return super().examine(run, arms, same)

    def repeat(self, run: Outcome, arms: Sequence[str], done: int) -> Sequence[Round]:
        """Execute as many rounds at once as the machine has room for."""
        if not (self.has_base and self._runs.has_time()):
            return []
        self._note(f"repeating {run.anomalies[0]} on both versions ({count(done, 'time')} so far)")
        pairs = self._runs.pairs_that_fit(self._latest if done else [run])
        if not done:  # a few rounds decide most old failures
            pairs //= 2
        numbers = range(done, done + max(1, 2 * pairs // len(arms)))
        subject = self._subject
        specs = {BASE: subject.on_base(run.spec), CHANGE: subject.on_change(run.spec)}
        specs[MIXED] = subject.unmarked(run.spec)
        named = {f"{arm}-{number + 1}": with_timing(specs[arm], number) for number in numbers for arm in arms}
        self._latest = self._runs.execute(named, 2 * max(1, pairs), len(arms))
        ended = dict(zip(named, self._latest, strict=True))
        return [{arm: ended[f"{arm}-{number + 1}"] for arm in arms} for number in numbers]

    def origin(self, case: Case) -> Origin:
        origin = super().origin(case)
        is_unproven = origin == "old" and (self.shared or not self.has_base)
        return "undecided" if is_unproven else origin

    def is_open(self, case: Case) -> bool:
        """Return whether a case is undecided, and no line accepts it."""
        return self.origin(case) == "undecided" and not (self._may_accept(case) and self.is_accepted(case))

    def _may_accept(self, case: Case) -> bool:
        return not self.has_base or (case.total.rounds > 0 and not case.looks_new)

    def report(self, cases: Collection[Case], answer: Answer) -> None:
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
            signs = list(dict.fromkeys(case.failure.sign for case in still_open))
            subject = f"a run failed with {listing(signs)}, which could not be attributed to either version"
            if all(map(self._may_accept, still_open)):
                answer.limitations.append(Limitation(Kind.UNATTRIBUTED, subject))
            else:
                answer.limitations.append(Limitation(Kind.ATTRIBUTION_UNFINISHED, subject, MORE_TIME))

    def _finding(self, case: Case) -> Finding:
        origin = self.origin(case)
        if origin in ("new", "mixed"):
            return finding_of(case, TEXTS["new"].format(case.failure.sign))
        finding = finding_of(case, TEXTS[origin].format(case.failure.sign))
        finding.level = "warning"
        if origin == "old" and not case.total.failed[BASE]:  # the count of repetitions does not show it
            finding.text = OLD_ELSEWHERE.format(case.failure.sign)
        if origin == "undecided" and self._may_accept(case):
            finding.text = self._why_undecided(case)
            finding.key = OF_THE_BASE + case.failure.name
        return finding

    def _why_undecided(self, case: Case) -> str:
        if not self.base_has(case.failure) and self.has_base:
            return f"This failure is too rare to tell whether it is new: {case.failure}."
        if not (self.shared and self.base_has(case.failure)):
            return f"The base fails without faults, so it cannot show whether this is new: {case.failure}."
        return (
            f"Both versions have this failure, but the base did not run with its own "
            f"{listing(self.shared, NAMES_MAX)}: {case.failure}. {REMEDY}"
        )


def finding_of(case: Case, text: str, key: str = "") -> Finding:
    run = case.run
    details = headline(run.directory) or [run.why]
    evidence = [case.evidence] if case.total.rounds else []
    return Finding(
        text=text,
        key=key,
        symptom=symptom(run.directory),
        proof="".join(evidence),
        details=[*details, *evidence],
        run=str(run.directory),
    )
