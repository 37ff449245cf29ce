"""Finds out under which fault types a third-party system does not start, so that a hunt can go on without them."""

from __future__ import annotations

from collections.abc import Iterable

from harness.campaigns.failures.reruns import families
from harness.executing.jobs import JobError
from harness.executing.planned_run import Planned
from harness.planning.spec import RunSpec


class RiskyFaults:
    """The fault families under which the system may not start. Each is tried by one run at a time, on its own."""

    def __init__(self, unproven: Iterable[str]) -> None:
        self.unproven = set(unproven)
        """the families under which the system has not started yet"""
        self.dropped: dict[str, str] = {}
        """family -> why it is no longer injected"""
        self.slow: set[str] = set()
        """the families under which one start has failed, perhaps only because it was slow"""
        self._on_trial: dict[int, set[str]] = {}
        """number of a run in progress -> its unproven family"""
        self._dropped_beside_others: set[str] = set()

    def barred(self) -> set[str]:
        """Return the families that no new run may have."""
        return set(self.dropped).union(*self._on_trial.values())

    def allow(self, spec: RunSpec) -> bool:
        """Return whether a run with the faults of ``spec`` may begin."""
        wanted = families(spec)
        return wanted.isdisjoint(self.barred()) and len(wanted & self.unproven) <= 1

    def begin(self, run: Planned) -> None:
        if unproven := families(run.spec) & self.unproven:
            self._on_trial[run.number] = unproven

    def started(self, run: Planned) -> None:
        """Note that the cluster of ``run`` has started."""
        self.unproven -= self._on_trial.pop(run.number, set())

    def drop(self, run: Planned, failure: JobError, *, shared: bool) -> str | None:
        """Return the family that was on trial in a run whose cluster did not start; None if there was none.

        The family is dropped at its second failure. ``shared`` says whether other clusters were running.
        """
        for family in self._on_trial.pop(run.number, ()):
            if family not in self.slow:
                self.slow.add(family)
                return family
            self.dropped[family] = f"the system does not start with these faults enabled: {failure.message}"
            if shared:
                self._dropped_beside_others.add(family)
            return family
        while shared and self._dropped_beside_others:  # it was the other clusters after all
            del self.dropped[self._dropped_beside_others.pop()]
        return None
