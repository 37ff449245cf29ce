"""The small charts of a campaign's page: how often leaders changed, and how long faults lasted."""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from checkers.result import Result
from harness.executing.entries.journal_entry import Entry

LENGTHS_MS = {
    0: "<0.1",
    100: "0.1\u20130.3",
    300: "0.3\u20131",
    1000: "1\u20133",
    3000: "3\u201310",
    10_000: "10+",
}
CHANGES = {0: "0", 1: "1", 2: "2", 3: "3\u20135", 6: "6\u201310", 11: "11+"}
"""the lowest value of each bin, and its label"""


class Histogram(NamedTuple):
    title: str
    counts: dict[str, int]


def _bin(bins: Mapping[int, str], value: int) -> int:
    lowest = list(bins)
    return lowest[max(0, bisect_right(lowest, value) - 1)]


def binned_lengths(results: Sequence[Result]) -> dict[str, list[tuple[int, int]]]:
    """Count a run's injected faults by type and length, for ``Entry.fault_lengths``."""
    rows = (row for r in results if r.checker == "availability" for row in r.coverage.get("faults", ()))
    counts: dict[str, Counter[int]] = {}
    for row in rows:
        length_ms = (row["stop_ns"] - row["start_ns"]) // 1_000_000
        counts.setdefault(row["family"], Counter())[_bin(LENGTHS_MS, length_ms)] += 1
    return {name: sorted(bins.items()) for name, bins in counts.items()}


def _histograms(bins: Mapping[int, str], samples: Iterable[tuple[str, int, int]]) -> list[Histogram]:
    """Sum up (title, value, count) into one histogram for each title."""
    found: dict[str, dict[str, int]] = {}
    for title, value, count in samples:
        counts = found.setdefault(title, dict.fromkeys(bins.values(), 0))
        counts[bins[_bin(bins, value)]] += count
    return [Histogram(title, counts) for title, counts in found.items()]


def elections(runs: Iterable[Entry]) -> list[Histogram]:
    """Count the runs of each system that has a leader by their number of leader changes."""
    samples = ((run.system, run.leader_changes, 1) for run in runs if run.leader_changes is not None)
    return _histograms(CHANGES, samples)


def fault_lengths(runs: Iterable[Entry]) -> list[Histogram]:
    """Count the faults of each type by their length."""
    by_type = (pair for run in runs for pair in run.fault_lengths.items())
    return _histograms(LENGTHS_MS, ((name, ms, count) for name, bins in by_type for ms, count in bins))
