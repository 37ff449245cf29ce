"""Follows the runs of a first pass on real clusters that got no verdict. Their work has not been done."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from harness.executing.entries.journal_entry import Entry
from harness.limitations import Kind, Limitation
from harness.running.recording.fault_statistics import FAULT_EFFECT_CHECKER


def is_decided(entry: Entry) -> bool:
    """Return whether a run was checked. It was if its faults had no effect, which a hunt lists as untested."""
    return entry.verdict != "unknown" or entry.undecided == FAULT_EFFECT_CHECKER


def _tested_by(entry: Entry) -> list[str]:
    return [entry.workload, *(name.partition(":")[0] for name in entry.nemesis)]


class UndecidedRuns:
    """Gives each such run a second try, and reports the workloads and fault types that no other run has checked."""

    def __init__(self) -> None:
        self._retried: set[tuple[str, ...]] = set()
        self._given_up: list[Entry] = []

    def must_repeat(self, entry: Entry, faults: Iterable[str]) -> bool:
        """Take a run of the first pass that was planned with these faults, and return whether to try it again."""
        if is_decided(entry):
            return False
        planned = (entry.workload, *faults)
        if planned in self._retried:
            self._given_up.append(entry)
            return False
        self._retried.add(planned)
        return True

    def limitations(self, runs: Sequence[Entry]) -> Iterator[Limitation]:
        """Yield what stays unchecked after all of the hunt's ``runs``."""
        known = {name for run in runs if is_decided(run) for name in _tested_by(run)}
        for entry in self._given_up:
            if names := tuple(name for name in dict.fromkeys(_tested_by(entry)) if name not in known):
                known.update(names)
                subject = f"no run with {', '.join(names)} had a verdict: {entry.why} (see {entry.folder})"
                yield Limitation(Kind.NO_VERDICT, subject, names=names)
