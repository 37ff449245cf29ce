"""Keeps the records of *doubtful* runs: those whose failure may be due to a lack of CPU that other clusters caused.

Such a failure counts only if it recurs when the run is repeated alone, or if another run has shown it too.
"""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from harness.campaigns.executing.jobs import Job
from harness.campaigns.results.journal_entry import Entry
from harness.shrinking.search import as_played
from nemeses.crash_points import SWEEPS

STARVED_SUFFIX = "-starved"
"""This is appended to the directory of a doubtful run, so that its rerun does not overwrite it."""


class DoubtfulRun(NamedTuple):
    """The job that would repeat a doubtful run, and the entry of the run's first attempt."""

    job: Job
    entry: Entry


def set_aside(job: Job, entry: Entry) -> Path:
    """Rename the directory of a doubtful run, update its entry, and return the new path."""
    directory = Path(job.folder + STARVED_SUFFIX)
    shutil.rmtree(directory, ignore_errors=True)
    Path(job.folder).replace(directory)
    entry.folder += STARVED_SUFFIX
    entry.replay += STARVED_SUFFIX
    return directory


def job_for_rerun(job: Job, first_attempt: Path) -> Job:
    """Return a job with the faults of the run that is stored in ``first_attempt``.

    A sweep of crash points would choose other crashes the next time, so it gets the recorded ones.
    """
    is_sweep = any(name in SWEEPS for name in job.spec.nemesis)
    if not is_sweep:
        return job
    planned = replace(job.planned, spec=as_played(job.spec, first_attempt))
    return replace(job, planned=planned)


def mark_unconfirmed(entry: Entry) -> None:
    """Make a doubtful run unknown, because it could not be repeated."""
    entry.why = f"a failure under CPU starvation has not been confirmed by a rerun: {entry.brief}"
    entry.verdict = "unknown"
    entry.undecided = "starved"
    entry.sign = ""
    entry.anomalies = []
    entry.identities = []
    entry.caught = False
    entry.caught_by = []


def explain_rerun(rerun: Entry, first_attempt: Entry) -> None:
    """If a rerun did not fail, add to its entry that the first attempt did."""
    occurred = f"a failure ({first_attempt.brief}) occurred in {first_attempt.folder} under CPU starvation"
    if rerun.verdict == "valid":
        rerun.reason = "starved"
        rerun.why = f"{occurred}, but did not recur when the run was repeated in isolation"
    elif rerun.verdict == "unknown":
        rerun.undecided = "starved"
        rerun.why = f"{occurred}, and its rerun had no verdict: {rerun.why}"
