"""Estimates by when a stack or a priority queue must have lost each *leftover*, an element that no removal returned.

Only a removal with an unknown outcome can have taken a leftover. The estimates decide which of these removals is
tried for which leftover. The result is then checked, so a bad estimate can cost a search, but not a wrong verdict.
Times are positions of ``Timeline``.
"""

from __future__ import annotations

from bisect import bisect_right
from heapq import heappop, heappush
from typing import NamedTuple

import numpy as np

from checkers.columns import Int64

NO_DEADLINE = np.iinfo(np.int64).max


class Returned(NamedTuple):
    """The elements that a removal returned. Each is certainly present from ``put_end`` to ``take_begin``."""

    put_begin: Int64
    put_end: Int64
    take_begin: Int64
    take_end: Int64


def stack_deadlines(returned: Returned, put_begin: Int64, put_end: Int64) -> Int64:
    """Return a deadline for each leftover, given the interval of its push.

    A leftover must be gone before any element below it is popped. Its push is assumed to take effect at the instant
    that makes this deadline latest.
    """
    take_begin, take_end = returned.take_begin.tolist(), returned.take_end.tolist()
    begins, count = put_begin.tolist(), len(take_begin)
    times = np.concatenate((returned.put_end, returned.take_begin, put_end))
    order = np.argsort(times)
    deadlines = np.full(len(put_end), NO_DEADLINE)
    present: list[tuple[int, int]] = []
    # The deadline of a push just before each event. Only those are kept that no later one exceeds.
    untils: list[int] = []
    dues: list[int] = []
    for event, time in zip(order.tolist(), times[order].tolist(), strict=True):
        due = present[0][0] if present else NO_DEADLINE
        while dues and dues[-1] <= due:
            del untils[-1], dues[-1]
        untils.append(time)
        dues.append(due)
        if event < count:
            heappush(present, (take_end[event], take_begin[event]))
        elif event >= 2 * count:
            leftover = event - 2 * count
            deadlines[leftover] = dues[bisect_right(untils, begins[leftover])]
        while present and present[0][1] <= time:
            heappop(present)
    return deadlines


def priority_deadlines(returned: Returned, ranks: Int64, put_end: Int64, leftover_ranks: Int64) -> Int64:
    """Return a deadline for each leftover, given the end of its enqueue and the sort keys of all elements.

    A leftover must be gone before a larger element is dequeued after it has arrived. Each dequeue is assumed to take
    effect at the first instant at which no smaller one of the returned elements is certainly present.
    """
    take_begin, take_end = returned.take_begin.tolist(), returned.take_end.tolist()
    rank, count = np.concatenate((ranks, leftover_ranks)).tolist(), len(take_begin)
    times = np.concatenate((returned.put_end, np.maximum(returned.put_begin, returned.take_begin), put_end))
    order = np.argsort(times)
    deadlines = np.full(len(put_end), NO_DEADLINE)
    present: list[tuple[int, int]] = []
    dequeues: list[tuple[int, int]] = []
    leftovers: list[tuple[int, int]] = []
    for event, time in zip(order.tolist(), times[order].tolist(), strict=True):
        if event < count:
            heappush(present, (rank[event], take_begin[event]))
        elif event < 2 * count:
            heappush(dequeues, (rank[event - count], take_end[event - count]))
        else:
            heappush(leftovers, (rank[event - count], event - 2 * count))
        while present and present[0][1] <= time:
            heappop(present)
        while dequeues and (not present or dequeues[0][0] < present[0][0]):
            dequeued, end = heappop(dequeues)
            while leftovers and leftovers[0][0] < dequeued:
                deadlines[heappop(leftovers)[1]] = end
    return deadlines
