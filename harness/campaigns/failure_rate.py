"""Computes and formats a confidence bound on the failure rate of a campaign's runs."""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from math import ceil, floor, log10

import numpy as np

from harness.campaigns.journal_entry import Entry
from nemeses.phrases import count

SURE = 0.95
USEFUL_BOUND = 0.25


def odds(runs: Iterable[Entry]) -> str:
    """Describe the failures and rate bound of the decided runs that were expected to be valid; "" without any."""
    judged = [run for run in runs if run.expect == "valid" and run.verdict != "unknown"]
    independent = without_repeats(judged)
    text = said(sum(run.verdict == "invalid" for run in independent), len(independent))
    repeats = len(judged) - len(independent)
    return f"{text} (without {count(repeats, 'exact repeat')} of a simulated run)" if repeats else text


def without_repeats(runs: Iterable[Entry]) -> list[Entry]:
    """Leave out the simulated runs that repeat an earlier one, as a seed does that is listed twice."""
    first: dict[Hashable, Entry] = {}
    for place, run in enumerate(runs):
        outcome = run.label, run.seed, run.verdict, run.history_sha256, run.trace_sha256
        first.setdefault(outcome if run.history_sha256 else place, run)
    return list(first.values())


def said(failed: int, judged: int) -> str:
    """Format a failure count and rate bound, e.g. ``0 of 500 failed: below 0.6 % with 95 % confidence``.

    The bound is omitted if there were failures and it exceeds ``USEFUL_BOUND``.
    """
    if not judged:
        return ""
    counted, most = f"{failed:,} of {judged:,} failed", bound(failed, judged)
    if failed and most > USEFUL_BOUND:
        return counted
    return f"{counted}: the failure rate is below {_percent(most)} % with 95 % confidence"


def bound(failed: int, judged: int) -> float:
    """Return the upper bound of the failure rate with 95 % confidence (one-sided, by Clopper and Pearson)."""
    if failed >= judged:
        return 1.0
    counts = np.arange(failed + 1)
    ways = np.concatenate([[0.0], np.cumsum(np.log((judged - counts[:-1]) / (counts[:-1] + 1)))])
    low, high = failed / judged, 1.0
    for _ in range(60):
        share = (low + high) / 2
        chance = np.exp(ways + counts * np.log(share) + (judged - counts) * np.log1p(-share)).sum()
        low, high = (share, high) if chance > 1 - SURE else (low, share)
    return high


def _percent(share: float) -> str:
    """Format a fraction as a percentage, rounded up to two significant digits."""
    percent = 100 * share
    digit = 10.0 ** (floor(log10(percent)) - 1)
    return f"{ceil(percent / digit) * digit:.6g}"
