"""Rebuilds the failures of a campaign from before 0.10.0, which stored neither their ids nor their counts."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from harness.campaigns.failures.distinct_failures import distinct
from harness.campaigns.results.counts import run_counts
from harness.campaigns.results.hunt_coverage import ShortRuns
from harness.campaigns.results.recurrence import Recurrence, urgency
from harness.diagnosis.identity import title_of
from harness.executing.entries.journal_entry import Entry


def earlier_failures(
    entries: Sequence[Entry], short: ShortRuns | None, stored: Sequence[Recurrence]
) -> list[Recurrence]:
    """Return the failures of the runs that should pass, and those that only short runs or reruns have shown."""
    runs = [run for run in entries if run.expect == "valid"]
    total = run_counts(runs, short).runs
    short_runs = dict(short.failures) if short else {}
    states = {status.sign: status for status in stored if status.is_seen}

    def status_of(sign: str) -> Recurrence:
        unknown = Recurrence(state="new", sign=sign, system="", workload="")
        return replace(states.get(sign, unknown), description=title_of(sign), of_runs=total)

    failures = []
    for identity, own in distinct(runs):
        status = status_of(identity.sign)
        status.key, status.description, status.folder = identity.key, identity.title, own[0].folder
        status.system, status.workload = own[0].system, own[0].workload
        status.is_liveness = own[0].sign == identity.sign and own[0].is_liveness
        status.runs = run_counts(own, ShortRuns() if short else None).runs + short_runs.pop(identity.sign, 0)
        failures.append(status)
    listed = {status.sign for status in failures}
    unlisted = [sign for sign in {**short_runs, **states} if sign not in listed]
    failures += [replace(status_of(sign), runs=short_runs.get(sign, 0)) for sign in unlisted]
    return sorted(failures, key=urgency)
