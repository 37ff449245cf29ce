"""Upgrades the records of a campaign that an earlier release stored, as they are read."""

from harness.campaigns.results.hunt_coverage import Tried
from harness.executing.entries.journal_entry import Entry
from harness.limitations import Kind, Limitation


def upgrade_entry(entry: Entry) -> Entry:
    """Name a run's worst anomaly, and keep only lasting errors among those that it logged."""
    if entry.verdict == "invalid" and entry.anomalies and not entry.sign:
        entry.sign = entry.anomalies[0]
    entry.logged_errors = [error for error in entry.logged_errors if not error.is_crash]
    return entry


def upgrade_tried(tried: Tried) -> None:
    """Turn the faults that a hunt dropped, and an unfinished first pass, into limitations."""
    if not tried.limitations:
        tried.limitations = [
            Limitation(Kind.FAULTS_MISSING, f"could not inject {family}, because {why}", names=(family,))
            for family, why in tried.dropped.items()
        ]
    if tried.first_pass:
        tried.limitations.append(Limitation(Kind.UNTRIED, tried.first_pass.summary))
        tried.first_pass = None
