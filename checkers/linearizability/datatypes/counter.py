"""An exact O(n log n) linearizability check for counters whose increments all have the same size.

Each read reveals how many increments preceded it. That gives the n-th increment a time window: after the start of
every read that saw fewer than n, and before the end of every read that saw at least n.

The windows are filled in order. Among the unused increments that start before a window closes, the one that ends
first is chosen. Window bounds never decrease, so this greedy choice finds an assignment if one exists (Glover 1967,
convex bipartite matching). Choosing by end time also preserves real-time order. Increments with an unknown outcome
are optional, and are chosen last.

Counters with mixed increment sizes are left to the general search, because they pose a subset sum problem.
"""

from __future__ import annotations

import numpy as np
from numpy.typing import NDArray

from checkers.columns import FLOAT, INT, NIL, OTHER, Int64
from checkers.kernels import deadlines, view
from checkers.linearizability.budget import Budget
from checkers.linearizability.datatypes.timeline import Timeline, reject
from checkers.linearizability.engines import DECLINED, VALID, Decisions, Engine, undecided
from checkers.linearizability.objects import Objects
from checkers.models import Model


def decide(objects: Objects, model: Model, _budget: Budget) -> Decisions:
    decisions = undecided(objects.keys)
    timeline = Timeline(objects)
    sizes, plain = _sizes(objects)
    steps = np.flatnonzero(~objects.named("read"))
    reads = np.flatnonzero(objects.named("read") & ~timeline.crashed)
    key = timeline.key
    odd = np.zeros(objects.keys, bool)
    values = objects.history.value
    odd[key[~plain]] = True
    answers = values.kind[objects.end[reads]]
    odd[key[reads[(answers == FLOAT) | (answers == OTHER)]]] = True
    # An increment of 0 cannot affect any read, so it is exempt from the check that all increments are equal.
    step = np.zeros(objects.keys, np.int64)
    moving = steps[sizes[steps] != 0]
    step[key[moving]] = sizes[moving]
    odd[key[moving[sizes[moving] != step[key[moving]]]]] = True
    for number in np.flatnonzero(odd).tolist():
        decisions.status[number] = DECLINED
        decisions.why[number] = "the increments are not all the same integer"
    fine = ~odd
    decisions.status[fine] = VALID
    moving, reads = moving[fine[key[moving]]], reads[fine[key[reads]]]
    at = objects.end[reads]
    is_absent = values.kind[at] == NIL
    returned, size = np.where(is_absent, 0, values.word[at]) - model.initial, step[key[reads]]
    counts = np.where(size != 0, returned // np.where(size != 0, size, 1), 0)
    total = np.bincount(key[moving], minlength=objects.keys)
    wrong = (
        ((values.kind[at] != INT) & ~is_absent)
        | (counts * size != returned)
        | (counts < 0)
        | (counts > total[key[reads]])
    )
    reject(decisions, timeline, timeline.end[reads[wrong]])
    reads, counts = reads[~wrong], counts[~wrong]
    start = np.concatenate(([0], np.cumsum(total)))
    least, most = _windows(
        timeline, key[moving], reads, start[key[reads]] + counts, counts, total[key[reads]]
    )
    late = np.arange(objects.keys) * timeline.span + timeline.late
    bad = np.full(objects.keys, -1)
    deadlines.numbered(
        view(start),
        view(timeline.begin[moving]),
        view(timeline.end[moving]),
        view(least),
        view(most),
        view(late),
        view(np.zeros(len(moving), np.int64)),
        view(bad),
    )
    reject(decisions, timeline, _ends(timeline, bad[bad >= 0]))
    return decisions


def _windows(
    timeline: Timeline, key: Int64, reads: Int64, place: Int64, counts: Int64, total: Int64
) -> tuple[Int64, Int64]:
    """Return two arrays: the earliest and the latest time at which a counter's n-th increment can have taken effect.

    Read ``reads[i]`` saw ``counts[i]`` of its counter's ``total[i]`` increments. ``place[i]`` is the index, in the
    returned arrays, of the first increment that it missed.
    """
    origin = key * timeline.span
    least, most = origin - 1, origin + timeline.late + 1
    some = counts > 0
    np.minimum.at(most, place[some] - 1, timeline.end[reads[some]])
    more = counts < total
    np.maximum.at(least, place[more], timeline.begin[reads[more]])
    return np.maximum.accumulate(least), np.minimum.accumulate(most[::-1])[::-1].copy()


def _ends(timeline: Timeline, at: Int64) -> Int64:
    """Return, for each timeline position in ``at``, the position of the last completion on the same key."""
    ends = timeline.end[~timeline.crashed]
    last = np.searchsorted(np.sort(ends), (timeline.keys_of(at) + 1) * timeline.span) - 1
    return np.sort(ends)[last]


def _sizes(objects: Objects) -> tuple[Int64, NDArray[np.bool_]]:
    """Return each operation's change to the counter, and a mask of the supported ones (reads and integer changes)."""
    values = objects.history.value
    kind, word = values.kind[objects.begin], values.word[objects.begin]
    size = np.where(kind == INT, word, 1)
    size = np.where(objects.named("dec"), -size, size)
    reads = objects.named("read")
    known = reads.copy()
    for f in ("add", "inc", "dec"):
        known |= objects.named(f) & ((kind == INT) | (kind == NIL))
    return np.where(reads, 0, size), known


ENGINE = Engine("counter", decide)
