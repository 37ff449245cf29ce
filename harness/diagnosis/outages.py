"""Find the period of an outage, in which no request of its kind succeeded."""

from __future__ import annotations

from collections.abc import Sequence
from operator import attrgetter
from typing import NamedTuple

from checkers.facts import Facts
from checkers.liveness.service import until_served
from checkers.liveness.streaks import only_reads
from harness.diagnosis import prose
from harness.diagnosis.damage import READS
from harness.diagnosis.operations import Operation, Operations, contacted_node, error_of


class Silence(NamedTuple):
    """No ``request`` (such as "write sent to n1") was served after ``last`` and before ``again``; None: ever.

    ``first`` is the first to fail in that period, and ``symptom`` the first with the last cited error.
    """

    request: str
    last: int | None
    again: int | None
    first: Operation
    symptom: Operation

    @property
    def start(self) -> int:
        return self.first.invoke.time if self.last is None else self.last


def silence(operations: Operations, facts: Facts, cited: Sequence[Operation], since: int) -> Silence | None:
    """Extend an outage from ``since`` to the nearest successes. Return None if the history cannot delimit it."""
    times = operations.history.time
    if (
        facts.healthy_since_ns is not None
    ):  # others may have been served while the first failed request waited
        since = max(since, facts.healthy_since_ns + facts.allowance_ns)
    kind, node, key = facts.requests, facts.node, facts.key
    noun = {"reads": "read", "writes": "write"}.get(kind, kind[:-1] if kind.startswith("`") else "request")
    reads = {*READS, *(o.invoke.f for o in cited if noun == "read" and o.invoke.f != "txn")}

    def is_affected(operation: Operation) -> bool:
        op = operation.invoke
        steps = filter(prose.is_step, op.value if isinstance(op.value, list) else ())
        keys = [k if isinstance(k, str) else prose.compact(k) for k in (op.key, *(step[1] for step in steps))]
        nouns = "request", f"`{op.f}` request", "read" if only_reads(op, reads) else "write"
        return noun in nouns and node in ("", contacted_node(operation)) and key in (None, *keys)

    earlier = filter(is_affected, operations.completed(times <= since, -1))
    _, last = until_served(earlier, attrgetter("complete"))
    later = filter(is_affected, operations.completed(times > (-1 if last is None else last)))
    failed, again = until_served(later, attrgetter("complete"))
    if not failed or (again is not None and again < (facts.until_ns or 0)):
        return None  # the checker means fewer requests than these
    request = noun if key is None else f"{noun} on key {prose.shorten(str(key), 80)}"
    error = error_of(cited[-1] if cited else failed[-1])
    symptom = next((operation for operation in failed if error_of(operation) == error), failed[0])
    return Silence(f"{request} to {node}" if node else request, last, again, failed[0], symptom)


def unrecovered(operations: Operations, until: int) -> Silence | None:
    """Return the earliest outage of one function, such as a driver, that lasted ``until`` a time and beyond."""
    outages = (Facts(requests=f"`{name}` requests") for name in operations.history.fs)
    found = (silence(operations, outage, (), until) for outage in outages)
    return min((one for one in found if one and one.again is None), key=lambda one: one.start, default=None)
