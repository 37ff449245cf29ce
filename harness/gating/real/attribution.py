"""Decides whether a failure on a real cluster is new, by repeating its schedule on both versions.

The run that found the failure is not counted, because it was chosen for failing. Every failed run is repeated, even
if the base is known to have its anomaly: a new defect often shows as the same anomaly as an old one.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Literal

from harness.comparing.significance import fisher
from harness.diagnosis.identity import Identity
from harness.gating.acceptance import OF_THE_BASE
from harness.gating.answers import Answer, Finding, headline
from harness.gating.origin import is_more_frequent
from harness.gating.real.runs import Run, Runs
from harness.gating.real.subject import Subject
from nemeses.phrases import count, listing

PAIRS_MAX = 20
PAIRS_IF_UNKNOWN, PAIRS_IF_KNOWN = 8, 3
"""after how many pairs a failure that does not look more frequent is left alone"""
PAIRS_IF_CONSTANT = 2
"""how many pairs suffice if the base fails in each"""
LEANING = 0.11
"""At this level a failure looks more frequent, as do 3 runs against none. It is then neither old nor acceptable."""

Origin = Literal["new", "old", "starved", "not attributed"]


@dataclass
class Case:
    """One anomaly of a failed ``run``, and how often each version had it in the repetitions."""

    sign: str
    run: Run
    """the latest run of the change that had it"""
    is_side_effect: bool = False
    """whether it follows from a worse anomaly, and so matters only if it looks more frequent"""
    pairs: int = 0
    before: int = 0
    after: int = 0

    def __post_init__(self) -> None:
        self.failure = self.run.failure(self.sign)

    def add(self, base: Run, change: Run) -> None:
        """Count a pair, unless one of its runs has no verdict."""
        if base.unknown or change.unknown:
            return
        self.pairs += 1
        self.before += self.sign in base.anomalies
        if self.sign in change.anomalies:
            self.after += 1
            if self.failure.matches(change.failure(self.sign)):
                self.run = change

    @property
    def is_new(self) -> bool:
        return is_more_frequent(self.after, self.before, self.pairs)

    @property
    def looks_new(self) -> bool:
        if 2 * (self.after - self.before) > self.pairs:
            return True
        return fisher(self.before, self.after, (self.pairs, self.pairs)) <= LEANING

    @property
    def evidence(self) -> str:
        if not self.pairs:
            return "Its schedule could not be repeated in time."
        pairs = count(self.pairs, "repetition")
        return f"In {pairs} of its schedule, the change had it in {self.after} and the base in {self.before}."


class Attribution:
    """The origins of a gate's failures. Checked-in lines say that the base has those named in ``accepted``."""

    def __init__(
        self, subject: Subject, runs: Runs, accepted: Collection[str], note: Callable[[str], None]
    ) -> None:
        self._subject = subject
        self._runs = runs
        self._accepted = accepted
        self._note = note
        self._of_base: set[Identity] = set()
        self._base_under_faults: list[Run] = []

    def saw_on_base(self, run: Run) -> None:
        self._of_base.update(map(run.failure, run.anomalies))
        if run.spec.faults and not run.unknown:
            self._base_under_faults.append(run)

    def _is_constant(self, case: Case) -> bool:
        """Return whether the base always had this anomaly, so that the change cannot have it more often."""
        runs = self._base_under_faults
        is_in_all = len(runs) >= PAIRS_IF_CONSTANT and all(case.sign in run.anomalies for run in runs)
        return case.before == case.pairs >= (1 if is_in_all else PAIRS_IF_CONSTANT)

    def _base_has(self, case: Case) -> bool:
        """Return whether any run of the base had this failure. A crash for another reason is another failure."""
        comparable = (old for old in self._of_base if old.crash or not case.failure.crash)
        return any(map(case.failure.matches, comparable))

    def _is_accepted(self, case: Case) -> bool:
        return case.failure.name in self._accepted

    def examine(self, run: Run) -> list[Case]:
        """Repeat a run until each of its anomalies is decided, one is new, or the time is up."""
        cases = [Case(sign, run, sign in run.side_effects) for sign in run.anomalies]
        done = 0
        at_once = max(1, self._runs.pairs_that_fit([run]) // 2)  # the hunt's other runs may not have ended
        while done < PAIRS_MAX:
            still_open = list(filter(self._is_open, cases))
            if not still_open or any(case.is_new for case in cases) or not self._runs.has_time():
                break
            self._note(f"repeating {still_open[0].sign} on both versions ({count(done, 'pair')} so far)")
            ended = self._repeat(run, range(done, done + at_once))
            for base, change in zip(ended[::2], ended[1::2], strict=True):
                self.saw_on_base(base)
                for case in cases:
                    case.add(base, change)
            done += at_once
            at_once = min(self._runs.pairs_that_fit(ended), PAIRS_MAX - done)
        if new := [case for case in cases if case.is_new]:
            return new[:1]
        return [case for case in cases if case.looks_new or not case.is_side_effect]

    def _repeat(self, run: Run, pairs: range) -> list[Run]:
        """Execute these pairs at once, and return the base's run and the change's run of each."""
        sides = {"base": self._subject.on_base(run.spec), "change": self._subject.unmarked(run.spec)}
        specs = {f"{side}-{pair + 1}": spec for pair in pairs for side, spec in sides.items()}
        return self._runs.execute(specs, len(specs))

    def _is_open(self, case: Case) -> bool:
        if case.looks_new or case.is_side_effect:
            return case.looks_new
        if self._is_constant(case):
            return False
        is_explained = self._base_has(case) or self._is_accepted(case) or case.run.is_doubtful
        if not is_explained or case.after > case.before:
            return case.pairs < PAIRS_IF_UNKNOWN
        # Other failures may be waiting for what is left of the overrun.
        return case.pairs < (1 if self._runs.is_overdue() and not case.after else PAIRS_IF_KNOWN)

    def origin(self, case: Case) -> Origin:
        """Return a case's origin by all runs so far. The base may have shown its anomaly under another schedule."""
        if case.is_new:
            return "new"
        if case.looks_new or not case.pairs:
            return "not attributed"
        if self._base_has(case):
            return "old"
        return "starved" if case.run.is_doubtful and not case.after else "not attributed"

    def report(self, cases: Collection[Case], answer: Answer) -> None:
        """Add a finding for each anomaly and origin. A failure that is not attributed leaves the answer open."""
        findings: dict[str, Finding] = {}
        still_open: dict[str, None] = {}
        for case in cases:
            finding = self._finding(case)
            findings.setdefault(finding.text, finding)
            if self.origin(case) == "not attributed" and not (finding.key and self._is_accepted(case)):
                still_open[case.sign] = None
        answer.findings += findings.values()
        if any(self.origin(case) == "old" or self._is_accepted(case) for case in cases):
            answer.weak.append("the base's own failures can hide a new one")
        if still_open:
            answer.undecided = f"{listing(list(still_open))} could not be attributed to either version"

    def _finding(self, case: Case) -> Finding:
        origin = self.origin(case)
        if origin == "new":
            return finding_of(case, f"New failure: {case.sign}.")
        texts = {
            "old": f"The base has this failure too, so it does not stop the change: {case.sign}.",
            "starved": f"A run that lacked CPU time failed, but none of its repetitions did: {case.sign}.",
            "not attributed": f"This failure may be new, and needs more --minutes: {case.sign}.",
        }
        finding = finding_of(case, texts[origin])
        finding.level = "warning"
        if origin == "not attributed" and case.pairs and not case.looks_new:
            finding.text = f"This failure is too rare to tell whether it is new: {case.failure}."
            if case.before:
                finding.text = f"The base has this anomaly too, but not this crash: {case.failure}."
            finding.key = OF_THE_BASE + case.failure.name
        return finding


def finding_of(case: Case, text: str, key: str = "") -> Finding:
    diagnosis = headline(case.run.directory) if case.run.entry else [case.run.why]
    return Finding(text=text, key=key, details=[*diagnosis, case.evidence], run=str(case.run.directory))
