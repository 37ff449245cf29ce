"""Keeps the records of *doubtful* runs: those whose failure may be due to a lack of CPU that other clusters caused.

Such a failure counts only if it recurs when the run is repeated alone, or if another run has shown it too. A
rerun that passes dismisses it, unless its outage was too long for that (``outlasts_slowdown``).
"""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from harness.executing.entries.journal_entry import Entry
from harness.executing.entries.starved_failures import outlasts_slowdown
from harness.executing.jobs import Job, JobError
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


def stays_unconfirmed(first_attempt: Entry, rerun: Entry | JobError) -> bool:
    """Return whether the record of a doubtful run stands, because its rerun can neither confirm nor dismiss it."""
    if isinstance(rerun, JobError):
        return True
    return rerun.verdict == "valid" and outlasts_slowdown(first_attempt)


def mark_unconfirmed(entry: Entry) -> None:
    """Make a doubtful run unknown, because no rerun has confirmed or dismissed its failure."""
    failure = "a failure under CPU starvation has not been confirmed by a rerun"
    if outlasts_slowdown(entry):
        failure += f", but its outage of {entry.outage_s:.0f} s is too long to put down to that"
    entry.why = f"{failure}: {entry.brief}"
    entry.verdict = "unknown"
    entry.undecided = "starved"
    entry.sign = ""
    entry.anomalies = []
    entry.identities = []
    entry.caught = False
    entry.caught_by = []


def explain_rerun(rerun: Entry, first_attempt: Entry) -> None:
    """If a rerun did not fail, add to its entry that the first attempt did."""
    if rerun.verdict == "valid":
        rerun.reason = "starved"
        rerun.why = (
            f"dismissed the failure of {first_attempt.folder} ({first_attempt.sign}), because it occurred under "
            "CPU starvation and did not recur in isolation"
        )
    elif rerun.verdict == "unknown":
        occurred = (
            f"a failure ({first_attempt.brief}) occurred in {first_attempt.folder} under CPU starvation"
        )
        rerun.undecided = "starved"
        rerun.why = f"{occurred}, and its rerun had no verdict: {rerun.why}"
