"""Finds the attributes that keep growing in one version of a protocol, and not in the other.

Totals would not do: a log that is meant to grow, or that has not reached its limit, hides a leak beside it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from itertools import pairwise
from statistics import correlation, fmean, linear_regression
from typing import NamedTuple

from harness.gating.simulated.measuring.memory import LIMITED, Holder

FASTER = 2
"""An attribute that grows in both versions counts if it grows this many times as fast in one."""
STEADY = 0.95
"""the least correlation of an attribute's size with time, for it to excuse the growth of another"""


class Sizes(NamedTuple):
    """The bytes of all nodes together, after some operations."""

    operations: int
    memory: Counter[Holder]
    snapshots: int
    disk: int


class Leaks(NamedTuple):
    """The bytes that each operation leaves in each version, in the attributes that matter."""

    old: float
    new: float
    suspects: list[Holder]
    """the fastest first"""


def leaks(old: Sequence[Sizes], new: Sequence[Sizes], limited: Collection[Holder] = ()) -> Leaks:
    """Compare two runs. The attributes in ``limited`` are known to stop growing.

    What grows only in the base is set against the suspects, because it may have been renamed or moved. A new
    attribute is compared together with the growing ones of its class, because it may be their index.
    """
    suspects = [holder for holder in _faster(new, old) if holder not in limited]
    if not suspects:
        return Leaks(0.0, 0.0, [])
    before, after = old[-1].memory, new[-1].memory
    extended = {holder.owner for holder in suspects if holder not in before}
    beside = [holder for holder in before if holder.owner in extended and _grows_steadily(old, holder)]
    compared = sorted({*suspects, *_faster(old, new), *(before.keys() - after.keys()), *beside})
    return Leaks(sum(_rate(old, one) for one in compared), sum(_rate(new, one) for one in compared), suspects)


def gaining(old: Sequence[Sizes], new: Sequence[Sizes], *, is_exact: bool) -> list[Holder]:
    """Return the attributes that have gained on the base's in a run, which may be too brief to show a trend.

    If the versions' steps differ, an attribute of the base must have grown in most rounds and never shrunk.
    """
    found = []
    for holder in new[-1].memory:
        before, after = ([one.memory[holder] for one in run] for run in (old, new))
        is_ahead = after[-1] > before[-1] and after[-1] - after[0] > FASTER * (before[-1] - before[0])
        is_rising = after == sorted(after) and len(set(after)) > len(after) / 2 and after[-1] > max(before)
        if is_ahead and holder != LIMITED and (is_rising or is_exact or not any(before)):
            found.append(holder)
    return found


def _faster(run: Sequence[Sizes], other: Sequence[Sizes]) -> list[Holder]:
    growing = (holder for holder in run[-1].memory if holder != LIMITED and _keeps_growing(run, holder))
    found = (holder for holder in growing if _rate(run, holder) > FASTER * _rate(other, holder))
    return sorted(found, key=lambda holder: -_rate(run, holder))


def _keeps_growing(run: Sequence[Sizes], holder: Holder) -> bool:
    """Return whether an attribute is larger in each quarter of the run than in the one before."""
    sizes, length = [one.memory[holder] for one in run], len(run) // 4
    quarters = [fmean(sizes[start : start + length]) for start in range(0, len(run), length)]
    return all(earlier < later for earlier, later in pairwise(quarters))


def _grows_steadily(run: Sequence[Sizes], holder: Holder) -> bool:
    operations, sizes = [one.operations for one in run], [one.memory[holder] for one in run]
    return _keeps_growing(run, holder) and correlation(operations, sizes) > STEADY


def added_growth(old: Sequence[Sizes], new: Sequence[Sizes], limited: Collection[Holder]) -> list[Holder]:
    """Return the new attributes that grow steadily, unless a growing one of the base has gone."""
    before, after = old[-1].memory, new[-1].memory
    if any(_keeps_growing(old, holder) for holder in before.keys() - after.keys()):
        return []
    return [one for one in after if one not in before and one not in limited and _grows_steadily(new, one)]


def _rate(run: Sequence[Sizes], holder: Holder) -> float:
    """Return the bytes that an attribute gains per operation, after the first quarter of the run."""
    rest = run[len(run) // 4 :]
    line = linear_regression([one.operations for one in rest], [one.memory[holder] for one in rest])
    return max(0.0, line.slope)


def has_levelled_off(run: Sequence[Sizes], holder: Holder, earlier: Sizes, later: Sizes) -> bool:
    """Return whether an attribute grew far more slowly between two later moments than it did in ``run``."""
    gained = later.memory[holder] - earlier.memory[holder]
    return gained < _rate(run, holder) * (later.operations - earlier.operations) / 4
