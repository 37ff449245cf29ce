"""What the campaign runner asks of a hunt, which generates its runs instead of planning them."""

# ruff: noqa: ARG002 (the defaults need no arguments)

from __future__ import annotations

import math
from collections.abc import Collection
from pathlib import Path
from typing import NamedTuple

from harness.campaigns.criteria.pass_criteria import Gate
from harness.campaigns.results.hunt_coverage import Tried
from harness.executing.admission import Admission
from harness.executing.entries.journal_entry import Entry
from harness.executing.jobs import Batch, Job
from harness.executing.planned_run import Planned
from harness.planning.spec import RunSpec


class Summary(NamedTuple):
    """The pass criteria, and what was tested."""

    gate: Gate
    tried: Tried | None = None


class WorkSource:
    """Supplies work once a campaign's plan is exhausted. This one has none, and sets no time limit."""

    admission: Admission | None = None
    """If this is set, it decides how many real clusters run at once, instead of the campaign."""
    real_base: RunSpec | None = None
    """If the generated runs need real clusters, they are variations of these settings."""
    simulated_jobs = 0
    """It supplies at most this many simulated jobs."""
    seeds: tuple[int, ...] = ()
    """These are the seeds of its first and its latest run."""
    overtime_s = 0.0
    """The rerun that confirms a failure may exceed ``within_s`` by this much."""
    examines_up_to_s = 0.0
    """It repeats failed runs of up to this length itself, so a starved one needs no rerun in isolation."""

    def start(self, directory: Path) -> None:
        """Note that the first run is about to begin, and that the campaign keeps its files in ``directory``."""

    def next(self, doubtful: Collection[tuple[Job, Entry]]) -> Planned | Batch | None:
        """Return the next run or batch, or None if there is none now. The ``doubtful`` runs must yet be repeated."""
        return None

    def attempt_ended(self, job: Job, result: object, *, shared: bool) -> str:
        """Take the result of any attempt at a real run. If it is a failed start that does not count, return why."""
        return ""

    def run_ended(self, job: Job, entry: Entry) -> bool:
        """Take the final result of a run, and return whether it counts. If not, the run is discarded."""
        return True

    def batch_ended(self, batch: Batch, result: object) -> None:
        """Take the result of a batch from ``next``."""

    def is_over(self) -> bool:
        """Return whether to stop the runs on real clusters that are under way."""
        return False

    def time_limit_s(self) -> int:
        """Return the seconds for which it supplies work; 0 if there is no limit."""
        return 0

    def within_s(self) -> float:
        """Return the seconds after which runs on real clusters are cut off."""
        return math.inf

    def expected_s(self, spec: RunSpec) -> float:
        """Estimate the real time that must be left for a run to begin."""
        return 0.0

    def covers(self, failure: RunSpec) -> bool:
        """Return whether its runs could have the workload, faults and checker options of a known failure."""
        return False

    def summary(self, runs: list[Entry], *, is_final: bool) -> Summary | None:
        """Sum up the journal's ``runs`` and the batches. None: the campaign's own criteria and totals apply."""
        return None
