"""Counts the runs and the failures of a campaign or a hunt, for every page, summary and comparison."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

from harness.campaigns.results.hunt_coverage import SHORT, ShortRuns
from harness.diagnosis.identity import Identity, title_of
from harness.executing.entries.journal_entry import Entry
from harness.executing.entries.verdict_counts import RunTally


def run_counts(runs: Iterable[Entry], short: ShortRuns | None = None) -> RunTally:
    """Count runs together with a hunt's ``short`` ones. The entry of a short run only repeats it."""
    tally = RunTally() if short is None else short.tally
    for run in runs:
        if short is None or run.group != SHORT:
            tally.add(run.standing)
    return tally


def has_keys(runs: Iterable[Entry]) -> bool:
    """Return whether these runs say which failures they had. Earlier releases stored only their anomalies."""
    return all(failure.description for run in runs for failure in run.failures)


def runs_by_anomaly(runs: Iterable[Entry], *, by_key: bool) -> dict[str, list[Entry]]:
    """Return the invalid runs that have each anomaly, whether or not it is their worst.

    ``by_key`` tells invariants, crashes and outages apart as ``Identity.key`` does.
    """
    found: dict[str, list[Entry]] = {}
    for run in runs:
        if run.verdict == "invalid":
            for name in dict.fromkeys(_keys(run.failures) if by_key else run.anomalies):
                found.setdefault(name, []).append(run)
    return found


def _keys(failures: Sequence[Identity]) -> Iterable[str]:
    """Wrong results count by each of their anomalies, as an accepted failure's do."""
    for failure in failures:
        yield from (failure.key,) if failure.has_cause or failure.cause else failure.anomalies


def anomaly_titles(by_anomaly: Mapping[str, Sequence[Entry]]) -> dict[str, str]:
    """Describe each result of ``runs_by_anomaly`` in words. Anomalies that share a title get their types too."""
    titles = {}
    for name, runs in by_anomaly.items():
        own = (failure.title for run in runs for failure in run.failures if failure.key == name)
        titles[name] = next(own, None) or title_of(name, name)
    uses = Counter(titles.values())
    return {
        name: f"{title} ({name.rpartition(':')[2].replace('-', ' ')})" if uses[title] > 1 else title
        for name, title in titles.items()
    }
