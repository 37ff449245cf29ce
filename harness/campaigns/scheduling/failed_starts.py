"""Retries the runs whose cluster failed to start or to respond while other clusters were running.

The others may have been the cause, so the number of clusters at once is halved. Later results raise it again.
"""

from __future__ import annotations

from collections import Counter, deque

from harness.executing.admission import Admission
from harness.executing.executor import Ended
from harness.executing.jobs import JobError
from harness.executing.planned_run import CLUSTERS_MAX, Planned


class FailedStarts:
    """The runs that wait for another start. The first retry is among fewer clusters, and the second is alone."""

    def __init__(self, admission: Admission) -> None:
        self.waiting: deque[Planned] = deque()
        self._admission = admission
        self._failures_by_run: Counter[int] = Counter()
        self._has_retried_sharing = False

    @property
    def next_must_run_alone(self) -> bool:
        if not self.waiting:
            return False
        return self._failures_by_run[self.waiting[0].number] > 1

    def add(self, ended: Ended) -> str:
        """Queue a run for a retry. Return a line for the user if that has lowered the limit, and "" otherwise."""
        job, error = ended.job, ended.result
        self._failures_by_run[job.planned.number] += 1
        self.waiting.append(job.planned)
        was_lowered = self._admission.halve(ended.ticket)
        if not was_lowered:
            return ""
        limit = self._admission.at_once(job.spec)
        pace = "one at a time" if limit == 1 else f"{limit} at once"
        verb = "respond" if error.timed_out else "start"
        return f"a cluster failed to {verb} while others were running, so clusters now run {pace}: {error.message}"

    def restore_limit(self, ended: Ended) -> None:
        """Raise the number of clusters again, if a result shows that failed starts need not have lowered it."""
        job, result, shared = ended.job, ended.result, ended.shared
        is_retry = self._failures_by_run[job.planned.number] > 0
        if isinstance(result, JobError):
            if is_retry and result.may_be_crowded and not shared:
                # It fails alone too, so the other clusters were not the cause.
                self._admission.recover(ended.ticket, CLUSTERS_MAX)
        elif shared:
            self._admission.recover(ended.ticket)
        elif is_retry and not self._has_retried_sharing:
            # It started only when it was alone. That may be chance, so sharing gets one more try.
            self._has_retried_sharing = True
            self._admission.recover(ended.ticket)
