"""Bounds on when each write of a linearizable register took effect and when it was overwritten."""

import numpy as np

from checkers.linearizability.objects import CRASHED, NONE
from checkers.linearizability.zones import Case


class Lifetimes:
    """The writes of one register. The initial value counts as a write before the history.

    A write's value was current at some time up to ``low``, and at some time from ``high`` on. Those are its own
    completion and invocation, or those of its readers if nothing else wrote that value. It cannot have been current
    before ``born`` or after ``dead``, because of other writes that certainly came earlier or later.
    """

    def __init__(self, case: Case) -> None:
        writes = case.put != NONE
        self._value = value = np.append(case.put[writes], case.initial)
        begin, end = np.append(case.begin[writes], -1), np.append(case.end[writes], -1)
        reads = (case.need != NONE) & (case.end != CRASHED)
        first_read, last_read = np.full(case.size, CRASHED), np.full(case.size, -1)
        np.minimum.at(first_read, case.need[reads], case.end[reads])
        np.maximum.at(last_read, case.need[reads], case.begin[reads])
        is_unique = np.bincount(value)[value] == 1
        self._low = low = np.where(is_unique, np.minimum(end, first_read[value]), end)
        self._high = high = np.where(is_unique, np.maximum(begin, last_read[value]), begin)

        by_high = np.argsort(high)
        soonest_low = np.append(np.minimum.accumulate(low[by_high][::-1])[::-1], CRASHED)
        self._dead = soonest_low[np.searchsorted(high[by_high], np.maximum(low, high), side="right")]
        by_low = np.argsort(low)
        latest_high = np.append(-1, np.maximum.accumulate(high[by_low]))
        self._born = np.maximum(begin, latest_high[np.searchsorted(low[by_low], np.minimum(low, high))])

    def values_during(self, begin: int, end: int, *, except_for: int) -> list[int]:
        """Return each value that may have been current between two positions, the nearest to them first."""
        writes = np.flatnonzero((self._born < end) & (self._dead > begin) & (self._value != except_for))
        distance = np.maximum(begin - self._high[writes], 0) + np.maximum(self._low[writes] - end, 0)
        return list(dict.fromkeys(self._value[writes[np.argsort(distance, kind="stable")]].tolist()))
