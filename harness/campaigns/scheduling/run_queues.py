"""Puts a campaign's planned runs into queues, which decide the order of the runs and which of them are skipped."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Iterable

from harness.campaigns.criteria.expected_bugs import expected_failure_results
from harness.executing.entries.journal_entry import Entry
from harness.executing.planned_run import Planned


class RunQueue:
    """A queue of runs that are either all simulated or all on real clusters.

    If it ``expects_failure``, it has the seeds of one cell. They run one at a time, and those that are left are
    dropped once the expected failure has occurred.
    """

    def __init__(self, *, is_simulated: bool, expects_failure: bool) -> None:
        self.is_simulated = is_simulated
        self.expects_failure = expects_failure
        self.waiting: deque[Planned] = deque()
        self.in_progress = 0
        self._results: list[Entry] = []

    @property
    def is_ready(self) -> bool:
        """Whether one of its runs may start now."""
        if self.expects_failure and self.in_progress:
            return False
        return bool(self.waiting)

    def take(self) -> Planned:
        """Remove the next run from a queue that is ready, and count the run as in progress."""
        self.in_progress += 1
        return self.waiting.popleft()

    def release(self) -> None:
        """Note that one of its runs is no longer in progress."""
        self.in_progress -= 1

    def add_result(self, entry: Entry) -> None:
        """Note the result of one of its runs, which may make the remaining ones unnecessary."""
        if not self.expects_failure or entry.is_accepted:  # An accepted failure may have the same anomaly.
            return
        self._results.append(entry)
        if all(cell.caught for cell in expected_failure_results(self._results)):
            self.waiting.clear()


def split_into_queues(planned: Iterable[Planned]) -> list[RunQueue]:
    """Return a queue for each cell that is expected to fail, one for other simulated runs, and one for the rest."""
    queues: dict[tuple[bool, int | None], RunQueue] = {}
    for run in planned:
        expects_failure = run.expect == "invalid"
        failing_cell = run.cell if expects_failure else None
        key = (run.spec.simulated, failing_cell)
        if key not in queues:
            queues[key] = RunQueue(is_simulated=run.spec.simulated, expects_failure=expects_failure)
        queues[key].waiting.append(run)
    for queue in queues.values():
        if not queue.is_simulated and not queue.expects_failure:
            queue.waiting = deque(_interleave_cells(queue.waiting))
    return list(queues.values())


def _interleave_cells(runs: Iterable[Planned]) -> list[Planned]:
    """Let the cells take turns, so that a change in the machine's load affects them alike. Baselines stay first."""
    baselines = []
    turns: dict[int, list[Planned]] = {}
    runs_per_cell: Counter[int] = Counter()
    for run in runs:
        is_baseline = run.number < 0
        if is_baseline:
            baselines.append(run)
            continue
        turn = runs_per_cell[run.cell]
        turns.setdefault(turn, []).append(run)
        runs_per_cell[run.cell] += 1
    return baselines + [run for turn in turns.values() for run in turn]
