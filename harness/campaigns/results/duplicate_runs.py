"""Selects the runs that count when the failure rates of campaigns are compared."""

from __future__ import annotations

from collections.abc import Hashable, Iterable

from harness.executing.entries.journal_entry import Entry


def without_repeats(runs: Iterable[Entry]) -> list[Entry]:
    """Leave out the simulated runs that repeat an earlier one, as a seed does that is listed twice."""
    first: dict[Hashable, Entry] = {}
    for place, run in enumerate(runs):
        outcome = run.label, run.seed, run.verdict, run.history_sha256, run.trace_sha256
        first.setdefault(outcome if run.history_sha256 else place, run)
    return list(first.values())
