"""What the store's pages say about each failure: its state, its trend and its history."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Literal, NamedTuple, get_args

from harness.failures.record import Record, Sample, Seen
from harness.storage.bisection import Commit
from harness.storage.gate_origin import GATES
from harness.storage.store import when
from splitbrain_io.english import count

Standing = Literal["new", "regression", "open", "accepted", "fixed"]
STATES: tuple[Standing, ...] = get_args(Standing)
"""Failures are listed in this order."""
TONES = {
    "new": "invalid",
    "regression": "invalid",
    "open": "warning",
    "accepted": "accepted",
    "fixed": "valid",
}
MEANINGS = {
    "new": "First seen on the latest day of testing",
    "regression": "Seen again after it was fixed",
    "open": "Seen before, and neither accepted nor fixed",
    "accepted": "Counted, but does not fail CI",
    "fixed": "Verified as fixed, and not seen since",
}
COMMIT_DIGITS = 7
DAY = len("20261122")


class Event(NamedTuple):
    """A line of a failure's history: a sample, or the decision about it."""

    seen: Seen
    remark: str
    sample: Sample | None = None


class Failure(NamedTuple):
    record: Record
    state: Standing

    @property
    def tone(self) -> str:
        return TONES[self.state]

    @property
    def runs(self) -> str:
        record = self.record
        return f"{record.failed_runs:,} of {count(record.runs, 'run')}" if record.failed_runs else ""

    @property
    def last(self) -> Seen | None:
        return self.record.last or self.record.first

    @property
    def returned(self) -> Seen | None:
        """The first sighting after the fix."""
        record = self.record
        if not (record.has_returned and record.decided):
            return None
        return next((one for one in record.trend if one.is_seen and one.at > record.decided.at), record.last)

    @property
    def note(self) -> str:
        """Why it has its state, in a sentence."""
        record = self.record
        if self.state == "accepted":
            return f"Accepted: {record.because}"
        if record.decided and self.returned:
            return f"Fixed on {self._dated(record.decided)}, and back on {self._dated(self.returned)}"
        if record.decided and self.state == "fixed":
            return f"Verified as fixed on {self._dated(record.decided)}"
        return f"Not reproduced since {day(record.gone)}" if record.gone else ""

    def _dated(self, seen: Seen) -> str:
        date = day(self.record.time_of(seen))
        return f"{date} at {seen.commit[:COMMIT_DIGITS]}" if seen.commit else date

    @property
    def is_bisection_outdated(self) -> bool:
        """Whether it has returned, and was bisected at a commit that had it before its fix."""
        record = self.record
        if not (record.has_returned and record.bisection and record.decided):
            return False
        before = (seen for seen in (record.first, *record.trend) if seen and seen.at <= record.decided.at)
        return any(seen.commit == record.bisection.bad.hash for seen in before)

    @property
    def culprit(self) -> Commit | None:
        """The commit that brought it, if a bisection that still applies has found one."""
        bisection = self.record.bisection
        if bisection is None or bisection.outcome != "found" or self.is_bisection_outdated:
            return None
        return bisection.suspects[0]

    @property
    def trend(self) -> list[Sample]:
        """The samples that have a rate. A gate ends at its first failure, and a repetition is no random run."""
        return [one for one in self.record.trend if one.runs and not one.source.startswith(f"{GATES}/")]

    @property
    def history(self) -> list[Event]:
        """The samples and the decision, newest first."""
        return sorted(self._events(), key=lambda event: event.seen.at)[::-1]

    def _events(self) -> Iterator[Event]:
        record, returned = self.record, self.returned
        remarks = {record.first.at: "First seen"} if record.first else {}
        remarks |= {returned.at: "Regression"} if returned else {}
        for sample in record.trend:
            yield Event(sample, remarks.pop(sample.at, "") if sample.is_seen else "", sample)
        if record.first and record.first.at in remarks:
            yield Event(record.first, "First seen")
        if record.decided:
            yield Event(record.decided, "Accepted" if record.state == "accepted" else "Verified as fixed")


def failures_of(records: Iterable[Record]) -> list[Failure]:
    """Return the failures by their state, and then those first that were seen last."""
    by_id = sorted(records, key=lambda record: record.id)
    latest_day = max((record.trend[-1].at[:DAY] for record in by_id if record.trend), default="")
    failures = [Failure(record, _state(record, latest_day)) for record in by_id]
    failures.sort(key=lambda failure: failure.last.at if failure.last else "", reverse=True)
    return sorted(failures, key=lambda failure: STATES.index(failure.state))


def _state(record: Record, latest_day: str) -> Standing:
    if record.has_returned:
        return "regression"
    is_new = record.first is not None and record.first.at[:DAY] == latest_day
    return "new" if record.state == "open" and is_new else record.state


def by_state(failures: Sequence[Failure]) -> dict[Standing, int]:
    counts = Counter(failure.state for failure in failures)
    return {state: counts[state] for state in STATES}


def percent(sample: Sample) -> str:
    if sample.is_seen and sample.rate < 0.01:
        return "<1%"
    return f"{sample.rate:.0%}"


def shown_in(sample: Sample) -> str:
    """Say in how many runs a command has seen a failure."""
    if sample.is_seen and not sample.failed:
        return "only in a retry"
    return f"{sample.failed:,} of {count(sample.runs, 'run')}"


def day(stamp: str) -> str:
    return when(stamp).partition(",")[0]
