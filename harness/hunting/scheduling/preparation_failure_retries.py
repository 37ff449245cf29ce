"""Follows up the failures that a hunt's preparation saw: stores each, runs it again, and says what remains open."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from checkers.faults import faults
from checkers.history import read
from checkers.liveness.service import Ending, Service
from checkers.operations import operations
from harness.campaigns.calibration.observed_failures import ObservedFailure
from harness.diagnosis.severity import worst_first
from harness.executing.entries.journal_entry import Entry
from harness.executing.entries.starved_failures import is_timing
from harness.planning.plan import looked_up
from harness.planning.spec import SECOND, RunSpec
from harness.storage.store import slug

GROUP = "preparation"
"""the group of these runs in the journal, and the directory of the evidence"""
NOT_TRIED = "the hunt ended before a run could check it"


class _Kind(NamedTuple):
    """What the anomalies of two observed failures share if they are the same failure."""

    signature: str
    invariant: str | None


class Retries:
    """A hunt's observed failures. Each is known by the directory of its evidence, relative to the hunt's."""

    def __init__(self) -> None:
        self._failures: dict[str, ObservedFailure] = {}
        self._waiting: deque[str] = deque()
        self._running: dict[int, str] = {}
        self._abandoned: set[int] = set()
        self._open: dict[str, str] = {}
        """the failures that no run has confirmed or cleared, each with the reason"""
        self._confirmed: set[_Kind] = set()

    def add(self, failures: Iterable[ObservedFailure], folder: Path) -> list[str]:
        """Store ``failures`` in the hunt's ``folder`` and queue them. Describe those that old data cannot explain."""
        lines = []
        for failure in failures:
            place = f"{GROUP}/{len(self._failures) + 1:02d}-{slug(failure.spec.workload)}"
            failure.store(folder / place)
            self._failures[place] = failure
            self._waiting.append(place)
            self._open[place] = NOT_TRIED
            if not failure.had_old_data:
                lines.append(f"{failure.why}; stored in {folder / place}, and tried again first")
        return lines

    def take(self, number: int) -> RunSpec | None:
        """Return the next run, which gets this number; None if no failure is waiting."""
        if not self._waiting:
            return None
        self._running[number] = self._waiting.popleft()
        return self._failures[self._running[number]].spec

    @property
    def is_measuring(self) -> bool:
        """Whether other runs must wait, because a run in progress may yet show a longer recovery time."""
        return any(
            self._failures[place].is_outage
            for number, place in self._running.items()
            if number not in self._abandoned
        )

    def late_recovery_s(self, entry: Entry, folder: Path) -> float | None:
        """Return the recovery time, if the run in ``folder`` repeated an outage and the cluster was only slow."""
        place = self._running.get(entry.number)
        if place is None or not self._failures[place].is_outage:
            return None
        with suppress(OSError, ValueError):  # a run that ended with an error may have no history
            return _recovery_s(self._failures[place].spec, folder)
        return None

    def abandon(self, number: int) -> None:
        """Stop waiting for a run that ended without a verdict."""
        self._abandoned.add(number)

    def settle(self, entry: Entry, *, recovered: bool) -> None:
        """Note the outcome of a run, if it is a retry."""
        if (place := self._running.pop(entry.number, None)) is None:
            return
        if entry.verdict == "invalid":
            self._confirmed |= {
                kind for kind in _kinds(self._failures[place]) if kind.signature in entry.anomalies
            }
        if (
            entry.verdict == "invalid"
            or recovered
            or (entry.verdict == "valid" and not self._failures[place].is_proof)
        ):
            del self._open[place]
        elif entry.verdict == "valid":
            self._open[place] = f"it did not recur in {entry.folder}"
        else:
            self._open[place] = f"{entry.folder} could not check it"

    def unconfirmed(self, remedy: str) -> list[str]:
        """Describe the failures that the hunt saw, but could neither confirm nor clear.

        A failure that was not tried is left out if the retries of others confirmed all its anomalies.
        """
        lines = []
        for place, reason in self._open.items():
            line = f"{self._failures[place].why} (see {place}); {reason}"
            kinds = _kinds(self._failures[place])
            if reason != NOT_TRIED:
                lines.append(line)
            elif not kinds or kinds - self._confirmed:
                lines.append(f"{line}; {remedy}")
        return lines


def _kinds(failure: ObservedFailure) -> set[_Kind]:
    found = worst_first(failure.results)
    return {_Kind(f"{result.checker}:{anomaly.type}", anomaly.facts.invariant) for result, anomaly in found}


def is_only_late(entry: Entry) -> bool:
    """Return whether deadlines that were too short may explain all that is wrong with a run."""
    return entry.verdict != "valid" and all(
        is_timing(signature, (), entry.timing) for signature in entry.anomalies if entry.sign
    )


def _recovery_s(spec: RunSpec, folder: Path) -> float | None:
    """Return the seconds from the last fault's end until the cluster served again; None if it never did.

    Reads count only if the first of them was served when no more writes were sent.
    """
    history = list(read(folder / "history.jsonl"))
    ends = [fault.stop.time for fault in faults(history) if fault.stop is not None]
    if not ends:
        return None
    healed = max(ends)
    reads = looked_up(spec).workload.reads
    found = operations(history)
    writes = [one for one in found if one.f not in reads]
    first = Service(writes, Ending.OK).resumed(healed)
    if first is None:
        first = Service(found, Ending.OK).resumed(healed)
        if first is None or any(write.invoke.time > first for write in writes):
            return None
    return round((first - healed) / SECOND, 3)
