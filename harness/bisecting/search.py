"""A binary search for a failure that only some runs show. It decides what to run next, and does no I/O.

One run with the failure proves that a commit has it. Runs without it only make that unlikely, so the search has two
standards. It moves on from a commit as soon as that *probably* lacks the failure. It names a commit only when the
runs of each parent have *ruled out* the rate of that commit. If the failure shows there after all, the search goes on
among the older commits, so a hasty step costs time but never gives a wrong result.

The rate is not known. It has a beta distribution, which starts from the recorded rate and follows the runs.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from harness.bisecting.history import History
from harness.storage.bisection import Bisection, Commit, Counts, Outcome

PROBABLY = 0.1
"""A commit probably lacks the failure if its runs would have missed it with at most this chance."""
RULED_OUT = 0.001
"""The same chance for a commit on which the result relies."""
PATIENCE = (3, 24)
"""A commit is skipped after so many runs that cannot tell, for each that can. The second applies to those that stay
in the range."""
EXPECTED_AT_BAD = 10
"""The bad commit is given up after as many runs as would have shown the failure so often, at the recorded rate."""
PARENT_RUNS = 2
"""the runs of a parent for each run of the suspect. About this ratio needs the fewest runs in all"""


class Step(NamedTuple):
    commit: str
    runs: int
    """how many runs are worth making before the next decision. More or fewer do no harm"""


class _Rate(NamedTuple):
    """A beta distribution of the share of runs that show the failure."""

    hits: float
    misses: float

    def updated(self, observed: Iterable[Counts]) -> _Rate:
        hits, misses = self
        for counts in observed:
            hits += counts.failed
            misses += counts.runs - counts.failed - counts.unknown
        return _Rate(hits, misses)

    @property
    def mean(self) -> float:
        return self.hits / (self.hits + self.misses)

    def chance_to_miss(self, runs: float) -> float:
        """Return the chance that none of so many runs shows the failure."""
        total = self.hits + self.misses
        after = math.lgamma(self.misses + runs) - math.lgamma(total + runs)
        return math.exp(after - math.lgamma(self.misses) + math.lgamma(total))


class Search:
    """Call ``next_step`` and ``add`` in turn. ``result`` says what is known at any time."""

    def __init__(self, history: History, recorded_rate: float, lowest_rate: float = 1.0) -> None:
        """The recorded rate counts for only one failure, because it was measured on other code or another machine.

        If the failure may be as rare as ``lowest_rate``, the bad commit gets more runs to show it.
        """
        self.history = history
        self.counts: dict[str, Counts] = {}
        """the commits that have been tried"""
        self._broken: set[str] = set()
        self._prior = _Rate(1, 1 / recorded_rate)
        self._runs_at_bad = max(EXPECTED_AT_BAD / min(recorded_rate, lowest_rate), PATIENCE[-1])

    def add(self, commit: str, counts: Counts) -> None:
        self.counts.setdefault(commit, Counts()).add(counts)

    def skip(self, commit: str, problem: str) -> None:
        """Note that a commit does not build."""
        self.add(commit, Counts(problem=problem))
        self._broken.add(commit)

    def next_step(self) -> Step | None:
        """Return what to run now; None if no run would tell more."""
        commit = self._next_commit()
        return None if commit is None else Step(commit, round(0.5 / self._rate().mean) or 1)

    def suspect(self) -> str | None:
        """Return the oldest commit that has shown the failure."""
        history = self.history
        if self.counts.get(history.good, Counts()).failed:
            return history.good
        failing = (commit for commit, counts in self.counts.items() if counts.failed)
        return min(failing, key=lambda commit: history.contents[commit].bit_count(), default=None)

    def commits_left(self) -> int:
        """Return how many commits probably remain to choose from."""
        suspect = self.suspect()
        if suspect is None or suspect not in self.history.parents:
            return len(self.history.parents)
        return sum(commit in self.history.parents for commit in self._range(suspect, PROBABLY))

    def result(self, subjects: Mapping[str, str]) -> Bisection:
        history, suspect = self.history, self.suspect()

        def described(commit: str) -> Commit:
            return Commit(commit, subjects.get(commit, ""), self.counts.get(commit))

        outcome: Outcome
        suspects, merge = [], None
        if suspect is None:
            outcome = "absent"
        elif suspect not in history.parents:
            outcome, suspects = "older", [suspect]
        else:
            suspects, merge = self._range(suspect, RULED_OUT)[::-1], history.merge_of(suspect)
            outcome = "found" if suspects == [suspect] else "range"
        return Bisection(
            outcome=outcome,
            good=described(history.good),
            bad=described(history.bad),
            suspects=list(map(described, suspects)),
            cleared=list(map(described, history.parents_of(suspects))),
            merge=None if merge is None else described(merge),
            is_complete=self._next_commit() is None,
        )

    def _next_commit(self) -> str | None:
        history, suspect = self.history, self.suspect()
        if suspect is None:
            is_exhausted = self.counts.get(history.bad, Counts()).runs >= self._runs_at_bad
            return None if is_exhausted or self._is_failing_to_run(history.bad) else history.bad
        if suspect not in history.parents:
            return None
        is_good_checked = self._rate().chance_to_miss(self._misses(history.good, suspect)) <= PROBABLY
        if not (is_good_checked or self._is_skipped(history.good, suspect, PATIENCE[0])):
            return history.good
        for patience in PATIENCE:
            commits = self._range(suspect, PROBABLY)
            is_hidden = any(self.counts[commit].ended_by for commit in commits if commit in self.counts)
            if is_hidden and len(commits) > 1 and self.counts[suspect].runs < patience:
                return suspect  # to see whether the same failures end its runs
            if commit := self._to_narrow(commits, patience) or self._to_confirm(commits):
                return commit
        return None

    def _is_failing_to_run(self, commit: str) -> bool:
        counts = self.counts.get(commit, Counts())
        return commit in self._broken or counts.runs == counts.unknown >= PATIENCE[-1]

    def _to_narrow(self, commits: list[str], patience: int) -> str | None:
        """Return the commit that best divides the range. One that is already built comes first."""
        history, suspect = self.history, commits[-1]
        in_range = sum(map(history.bit, commits))
        skipped = {commit for commit in commits if self._is_skipped(commit, suspect, patience)}
        choices = [commit for commit in commits if commit != suspect and commit not in skipped]

        def worth(commit: str) -> tuple[bool, float]:
            below = (history.contents[commit] & in_range).bit_count()
            # A broken commit's neighbours are often broken too. The more are known, the farther it pays to jump.
            gaps = (abs(history.position[commit] - history.position[other]) for other in skipped)
            gap = min(gaps, default=1)
            return commit in self.counts, min(below, len(commits) - below) * gap / (gap + len(skipped))

        return max(choices, key=worth, default=None)

    def _to_confirm(self, commits: list[str]) -> str | None:
        """Return a commit just before the range that has not yet ruled out the failure, or the suspect itself.

        Runs of the suspect show its rate. While that is vague, a very rare failure explains any number of passes.
        """
        suspect = commits[-1]
        rates, misses = (self._rate(), self._rate_at(suspect)), self._misses_since(suspect)
        for commit in self.history.parents_of(commits):
            rate = max(rates, key=lambda rate: rate.chance_to_miss(misses[commit]))
            witness = self._witness(commit, suspect)
            if witness is not None and rate.chance_to_miss(misses[commit]) > RULED_OUT:
                return witness if misses[commit] < PARENT_RUNS * (rate.hits + rate.misses) else suspect
        return None

    def _witness(self, commit: str, suspect: str) -> str | None:
        """Return the commit whose runs can best clear ``commit``: itself, or a descendant that is already built."""
        bit = self.history.bit(commit)
        witnesses = [
            tried
            for tried in self._tried_before(suspect)
            if self.history.contents[tried] & bit and not self._is_skipped(tried, suspect, PATIENCE[-1])
        ]
        return max(witnesses, key=lambda tried: self._misses(tried, suspect), default=None)

    def _range(self, suspect: str, chance: float) -> list[str]:
        """Return the suspect and its ancestors that runs have not cleared by this standard, oldest first.

        To name a commit, its own rate counts, because later commits may have made the failure more frequent.
        """
        history, misses = self.history, self._misses_since(suspect)
        rate, own_rate = self._rate(), self._rate_at(suspect)
        strict = history.parents[suspect] if chance == RULED_OUT else ()
        return [
            commit
            for commit, runs in misses.items()
            if rate.chance_to_miss(runs) > chance
            or (commit in strict and own_rate.chance_to_miss(runs) > chance)
        ]

    def _misses_since(self, suspect: str) -> dict[str, float]:
        """Count, for the suspect and each ancestor, the runs without the failure on code that has that commit."""
        history = self.history
        misses = dict.fromkeys(history.ancestry(suspect), 0.0)
        for tried in self._tried_before(suspect):
            runs = self._misses(tried, suspect)
            for commit in history.ancestry(tried):
                misses[commit] += runs
        return misses

    def _tried_before(self, suspect: str) -> list[str]:
        history = self.history
        tried = (commit for commit in self.counts if commit != suspect and commit in history.position)
        return [commit for commit in tried if history.contents[suspect] & history.bit(commit)]

    def _misses(self, commit: str, suspect: str) -> float:
        """Count the runs of a commit that could have shown the failure.

        A run that another failure ended counts only as far as the suspect has such runs too. Its rate was measured
        in spite of those, but any more may hide the failure.
        """
        counts, usual = self.counts.get(commit, Counts()), self.counts[suspect]
        misses = float(counts.passed)
        for failure, runs in counts.ended_by.items():
            if usual_runs := usual.ended_by.get(failure):
                expected = usual_runs * (counts.passed + 1) / usual.passed if usual.passed else math.inf
                misses += min(runs, expected)
        return misses

    def _is_skipped(self, commit: str, suspect: str, patience: int) -> bool:
        misses = self._misses(commit, suspect)
        runs = self.counts.get(commit, Counts()).runs
        return commit != suspect and (commit in self._broken or runs - misses >= patience * (misses + 1))

    def _rate(self) -> _Rate:
        """Return the rate at all commits that have shown the failure."""
        return self._prior.updated(counts for counts in self.counts.values() if counts.failed)

    def _rate_at(self, commit: str) -> _Rate:
        return self._prior.updated([self.counts[commit]])
