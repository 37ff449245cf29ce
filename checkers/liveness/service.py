"""How each request ended, and when the system served: the basis of every measurement of an outage."""

from __future__ import annotations

import re
from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from enum import Enum, auto
from itertools import accumulate, pairwise

from checkers.history import Op
from checkers.lost_disks import EXCUSES
from checkers.operations import Operation
from checkers.runs.stats import ANSWERS, error_code, refused

CONFLICTS = ANSWERS | {30}
"""error codes that count as service: those of a missing key, a failed precondition or a transaction's conflict"""
REJECTED_FIRST, REJECTED_LAST = "rejected at first", "no response in time, then rejected"
"""how the error of a timeout begins if the first or the last node that was asked rejected the request"""
TIMEOUT = re.compile(r"timed?[ _-]?out|in time|Timeout\w*:|TimeoutError|DEADLINE_EXCEEDED")
RAISED = re.compile(r"\w*[A-Z][a-z]\w+:|cannot (open|connect)")
"""how the text of an error begins if the client raised it, as in ``ReadTimeout: ...``, and no node sent it"""


class Ending(Enum):
    """The ways in which a request can end."""

    SERVED = auto()
    """it succeeded, or met a conflict"""
    REJECTED = auto()
    """a live node replied with another error"""
    TIMED_OUT = auto()
    """the harness or the client stopped waiting"""
    PASSED_ON = auto()
    """its first node rejected it, and its client then timed out at another"""
    REJECTED_LATE = auto()
    """it timed out at its first node, and another then rejected it"""
    UNCODED = auto()
    """it definitely failed, without an error code"""
    BROKEN = auto()
    """anything else, such as a lost connection"""


TIMEOUTS = (Ending.TIMED_OUT, Ending.PASSED_ON, Ending.REJECTED_LATE)
RESPONSES = (Ending.REJECTED, Ending.PASSED_ON, Ending.REJECTED_LATE)
"""the failures in which the node that was asked first or last responded"""


def is_served(op: Op) -> bool:
    """Return whether a request succeeded or met a conflict, even if its outcome is unknown after a retry."""
    return op.type == "ok" or error_code(op.error) in CONFLICTS or op.error in EXCUSES


def ending_of(op: Op) -> Ending:
    """Classify a completion. Stored and imported histories show a timeout only in the text of the error."""
    if is_served(op):
        return Ending.SERVED
    if refused(op.error):
        return Ending.REJECTED
    match op.error:
        case str(text) if text.startswith(REJECTED_FIRST):
            return Ending.PASSED_ON
        case str(text) if text.startswith(REJECTED_LAST):
            return Ending.REJECTED_LATE
        case str(text) if TIMEOUT.search(text):
            return Ending.TIMED_OUT
        case [int(), str(text)] if RAISED.match(text) and TIMEOUT.search(text):
            return Ending.TIMED_OUT
    return Ending.UNCODED if op.type == "fail" and error_code(op.error) is None else Ending.BROKEN


class Service:
    """The timeline of the ``served`` operations, in ns. The caller chooses them, such as all acknowledged writes."""

    def __init__(self, served: Iterable[Operation]) -> None:
        self.spans = sorted((one.invoke.time, one.completion.time) for one in served if one.completion)
        ends = [end for _, end in self.spans]
        self.done = sorted(ends)
        self._earliest_end = list(accumulate(reversed(ends), min))[::-1]
        """for each span, the earliest end of it and of those that began later"""

    def between(self, begin: int, end: int) -> int:
        """Return how many requests were served in [begin, end)."""
        return bisect_left(self.done, end) - bisect_left(self.done, begin)

    def first_after(self, time: int) -> int | None:
        """Return when a request was next served, whenever it was sent."""
        at = bisect_right(self.done, time)
        return self.done[at] if at < len(self.done) else None

    def resumed(self, since: int) -> int | None:
        """Return when a request that was sent from ``since`` on was first served."""
        at = bisect_left(self.spans, (since,))
        return self._earliest_end[at] if at < len(self.spans) else None

    def gaps(self, begin: int, end: int) -> list[tuple[int, int]]:
        """Split a period into the intervals in which nothing was served."""
        inside = self.done[bisect_left(self.done, begin) : bisect_right(self.done, end)]
        return list(pairwise([begin, *inside, max(end, begin)]))
