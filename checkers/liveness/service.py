"""How each request ended, and when the system served: the basis of every measurement of an outage."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Hashable, Iterable
from enum import Enum, auto
from functools import cached_property
from itertools import accumulate, pairwise
from typing import TYPE_CHECKING, Any, NamedTuple

import msgspec

from checkers.errors import ErrorKind, classify
from checkers.history import Op
from checkers.liveness.sporadic import Tally
from checkers.lost_disks import EXCUSES
from checkers.operations import Operation
from checkers.runs.stats import ANSWERS, CONFLICT, answers, error_code, refused

if TYPE_CHECKING:
    from checkers.liveness.excuses import Excuse

CONFLICTS = ANSWERS | {CONFLICT}
"""error codes that count as service: those of a missing key, a failed precondition or a transaction's conflict"""


class Ending(Enum):
    """The ways in which a request can end."""

    OK = auto()
    DECLINED = auto()
    """it definitely failed on a missing key or a precondition"""
    CONFLICT = auto()
    """it met any other conflict"""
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
    if op.type == "ok":
        return Ending.OK
    if is_served(op):
        return Ending.DECLINED if answers(op) else Ending.CONFLICT
    if refused(op.error):
        return Ending.REJECTED
    kind = classify(op.error)
    if ErrorKind.PASSED_ON in kind:
        return Ending.PASSED_ON
    if ErrorKind.REJECTED_LATE in kind:
        return Ending.REJECTED_LATE
    if ErrorKind.CLIENT_TIMEOUT in kind:
        return Ending.TIMED_OUT
    return Ending.UNCODED if op.type == "fail" and error_code(op.error) is None else Ending.BROKEN


Scope = tuple[str, tuple[str, ...], str | None, Hashable]
"""(kind of request, the groups that it needs, node or None, key or None)"""


class Failure(NamedTuple):
    """A request that was not served. ``others``: when its node had last served that kind of request."""

    sent: int
    ended: int
    node: str
    op: int
    error: Any
    ending: Ending
    key: Any = None
    others: int = -1
    excuse: Excuse | None = None

    def is_isolated(self, allowance: int) -> bool:
        """Return whether its node had served other keys or operations within the allowance."""
        return self.others >= max(0, self.sent - allowance)


class Streak(msgspec.Struct):
    """The failures of one ``kind`` of request after the success at ``since``: at a ``node``, on a ``key``, or all."""

    kind: str
    needs: tuple[str, ...] = ()
    node: str | None = None
    key: Hashable = None
    since: int = -1
    served_before: int = 0
    failures: list[Failure] = []
    is_open: bool = True
    """whether such requests were never served again"""
    is_narrow: bool = False
    """whether it follows one operation, a key within transactions, or one key at one node"""
    tallies: list[Tally] = []
    """for a key: the sporadic errors up to each failure"""


class Gaps:
    """The gaps in service of each scope, from completions in order. It keeps one that ends if it ``is_long``."""

    def __init__(self, is_long: Callable[[Streak], bool]) -> None:
        self._is_long = is_long
        self._open: dict[Scope, Streak] = {}
        self._long: list[Streak] = []
        self.served: dict[Scope, int] = {}
        """when a request was last served"""

    def all(self) -> list[Streak]:
        return [*self._long, *self._open.values()]

    def current(self, scope: Scope) -> Streak:
        """Return the streak to which the scope's next failure must be added."""
        if scope not in self._open:
            self._open[scope] = Streak(*scope, self.served.get(scope, -1))
        return self._open[scope]

    def serve(self, scopes: list[Scope], time: int) -> None:
        for scope in scopes:
            self.served[scope] = time
        if self._open:
            self.close(scopes)

    def close(self, scopes: Iterable[Scope]) -> None:
        for scope in scopes if self._open else ():
            if streak := self._open.pop(scope, None):
                streak.is_open = False
                if self._is_long(streak):
                    self._long.append(streak)


def until_served[T](requests: Iterable[T], completion: Callable[[T], Op]) -> tuple[list[T], int | None]:
    """Follow one gap in either direction, reading no further. Return its failures, and the time of its edge."""
    failed: list[T] = []
    for request in requests:
        if is_served(op := completion(request)):
            return failed, op.time
        failed.append(request)
    return failed, None


class Service:
    """The timeline, in ns, of those operations of a finished history that have one of the ``counted`` endings."""

    def __init__(self, operations: Iterable[Operation], *counted: Ending) -> None:
        self.spans = [
            (one.invoke.time, op.time)
            for one in operations
            if (op := one.completion) and ending_of(op) in counted
        ]
        self.spans.sort()
        self.done = sorted([end for _, end in self.spans])

    @cached_property
    def _earliest_end(self) -> list[int]:
        """For each span, the earliest end of it and of those that began later."""
        return list(accumulate((end for _, end in reversed(self.spans)), min))[::-1]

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
