"""Finds times in which a healthy quorum (quorums.py) did not serve, for the "progress" checker.

Reads and writes are followed separately, for the whole cluster and for each node. A *streak* is a series of failed
requests of one kind with no success in between. It is an outage if

- a quorum had been healthy, and nothing of that kind had succeeded, for the allowance;
- ``ASKED_MIN`` requests that were sent to its nodes after that failed, while it stayed healthy;
- not all failed requests of the streak were concurrent, and they span the allowance (in simulation a quarter of it),
  so that a short hiccup after an idle time is no outage;
- no node of the quorum was still catching up.

A node that rejects requests while others serve may be a backup, so that counts only in a system without leaders. For
the same reason, rejections by all nodes count only if each node of the quorum was asked after the allowance. They
also need a majority, because a node without data may wait for one. If no node of the quorum has shown that it has
data, an eventually consistent system may also wait for a majority of its initial members. A timeout counts only if
the client waited long enough.

A system that sheds load serves part of a burst and rejects the rest, which may by chance include every read or every
write. A rejection with its ``overload_error`` is therefore excused if a request that needs a quorum was served within
a quarter of the allowance before or after it. Nothing is excused once ``SHED_MAX`` requests were shed and as many
others were served, because that is no longer chance.

Randomized elections can fail by chance, so the allowance is tripled if several new terms begin before it expires.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import msgspec

from checkers.faults import Fault
from checkers.formatting import listing, plural, seconds
from checkers.history import Op
from checkers.liveness.pace import ASKED_MIN, SHOWN_MAX, SILENT_NS, timed_out
from checkers.liveness.quorums import KINDS, RECOVERIES, STEPS, Health, Quorum, allowance_ns
from checkers.liveness.timeline import Timeline
from checkers.record import TraceEvent
from checkers.result import Anomaly
from checkers.runs.stats import refused, shows_life
from checkers.stepwise import KEPT_MAX, names

UNAVAILABLE, UNSERVED = "quorum-unavailable", "node-unavailable"
READS, WRITES = "reads", "writes"
REQUESTS = (READS, WRITES, f"local {READS}", f"local {WRITES}")
SHED_MAX = 100
"""load shedding that hits the same kind of request, or the same key, this many times in a row is not chance"""


class _Failure(NamedTuple):
    """A failed request: when it was sent and when it ended, its node, its index in the history, and its error."""

    sent: int
    ended: int
    node: str
    op: int
    error: Any


class _Streak(msgspec.Struct):
    """The failures of one ``kind`` of request, at ``node`` or (None) anywhere, after the success at ``since``."""

    kind: str
    node: str | None
    since: int
    failures: list[_Failure] = []
    busy: list[int] = []
    """if the system sheds load: when requests were served at this place, from just before the first failure on"""


class Outages:
    """Collects streaks of failed requests, and decides which of them are outages."""

    def __init__(self, options: Mapping[str, Any]) -> None:
        self.options = options
        self._allowance = allowance_ns(options)
        simulated = bool(options.get("simulated"))
        self._span = self._allowance // RECOVERIES if simulated else self._allowance
        self._patient = min(SILENT_NS, self._span // 2) if simulated else SILENT_NS
        self._reads = frozenset(
            names(options, "read_operations") if "read_operations" in options else ("read",)
        )
        self._local = frozenset(names(options, "local_operations"))
        self._overload = self.options.get("overload_error") or None
        self._asks_one = not options.get("asks_all")
        self.fails_over = not options.get("answers", True) and options.get("retries", True)
        """whether clients resend unanswered requests"""
        self._leaderless = options.get("leader") == ""
        self._open: dict[tuple[str, str | None], _Streak] = {}
        self._closed: list[_Streak] = []
        self._served: dict[tuple[str, str | None], int] = {}
        """(kind, node or None) -> when a request was last served"""
        self._first_read: dict[str, int] = {}
        """node -> when it first served a read"""
        self._asked: set[str] = set()

    def ended(self, invoke: Op, op: Op, *, served: bool) -> None:
        """Add a completed request."""
        node = invoke.node
        if node is None:
            return
        self._asked.add(node)
        kind = READS if invoke.f in self._reads else WRITES
        if invoke.f in self._local:  # its success does not show that a quorum works
            kind = f"local {kind}"
        if served:
            if kind == READS:
                self._first_read.setdefault(op.node or node, op.time)
            for place in dict.fromkeys((None, node, op.node)):
                if self._overload and invoke.f not in self._local:
                    for failing in filter(None, (self._open.get((k, place)) for k in REQUESTS)):
                        failing.busy.append(op.time)
                self._served[kind, place] = op.time
                if self._open and (streak := self._open.pop((kind, place), None)) and self._is_long(streak):
                    self._closed.append(streak)
        elif not timed_out(op.error) or op.time - invoke.time >= self._patient:
            failure = _Failure(invoke.time, op.time, node, invoke.index, op.error)
            for place in (None, node) if self._asks_one else (None,):
                if (kind, place) not in self._open:
                    busy = sorted(
                        self._served[k, place] for k in (READS, WRITES) if (k, place) in self._served
                    )
                    self._open[kind, place] = _Streak(
                        kind, place, self._served.get((kind, place), 0), [], busy
                    )
                self._open[kind, place].failures.append(failure)

    def is_shed(self, error: Any) -> bool:
        """Return whether ``error`` is the one with which the system sheds load."""
        return self._overload is not None and self._overload in _text(error)

    def _unexcused(self, streak: _Streak) -> list[_Failure]:
        """Return the streak's failures, without those that load shedding explains."""
        near, busy = self._allowance // RECOVERIES, streak.busy
        kept = [
            f
            for f in streak.failures
            if not self.is_shed(f.error)
            or bisect_left(busy, f.ended - near) == bisect_right(busy, f.ended + near)
        ]
        return streak.failures if min(len(streak.failures) - len(kept), len(busy)) >= SHED_MAX else kept

    def _is_long(self, streak: _Streak) -> bool:
        return (
            len(streak.failures) >= ASKED_MIN and streak.failures[-1].ended > streak.since + self._allowance
        )

    def anomalies(self, faults: Sequence[Fault], trace: Iterable[TraceEvent], begin: int) -> list[Anomaly]:
        """Return the outages of a run whose main phase started at ``begin``. The trace is read only if needed."""
        streaks = [*self._closed, *filter(self._is_long, self._open.values())]
        if not streaks:
            return []
        health, timeline = self.health(trace), Timeline(faults)
        streaks.sort(key=lambda streak: (streak.failures[0].sent, streak.kind))
        for of_cluster in (True, False):
            chosen = (streak for streak in streaks if (streak.node is None) == of_cluster)
            found = [
                a for streak in chosen if (a := self._outage(streak, health, timeline, begin)) is not None
            ]
            if found:
                return found[:KEPT_MAX]
        return []

    def health(self, trace: Iterable[TraceEvent]) -> Health:
        """Read the trace."""
        health = Health(self.options, self._allowance // STEPS)
        for event in trace:
            if event.kind in KINDS:
                health.observe(event)
        return health

    def _outage(self, streak: _Streak, health: Health, faults: Timeline, begin: int) -> Anomaly | None:
        failures = sorted(self._unexcused(streak), key=lambda failure: failure.op)
        if streak.node is not None and not self._leaderless:
            # A rejection shows that the node lives.
            alive = max(
                (failure.ended for failure in streak.failures if shows_life(failure.error)), default=0
            )
            begin = max(begin, alive)
        begin = max(begin, streak.since)
        for start in self._starts(failures, begin):
            due = start + self._allowance
            first = health.extended(start, due)
            if first < begin:
                continue
            for quorum in health.quorums(faults, first, due, self._asked):
                may_wait = self._may_wait(quorum, health, first)
                counted = [f for f in failures if not refused(f.error)] if may_wait else failures
                proof = self._proof(streak, counted, quorum, first, due)
                if not proof:
                    continue
                last = max(failure.ended for failure in proof)
                if quorum in health.quorums(faults, first, last, self._asked) and not any(
                    health.positions.catches_up(node, first, last) for node in quorum.nodes
                ):
                    return self._anomaly(streak, failures, proof, quorum, first, due)
        return None

    def _may_wait(self, quorum: Quorum, health: Health, first: int) -> bool:
        """Return whether the quorum may reject requests from ``first`` on, because it waits for a node with data."""
        if not quorum.majority or quorum.founded or not self.options.get("eventual"):
            return not quorum.majority
        return not any(
            read is not None and read <= first and node in health.running(read, first)
            for node in quorum.nodes
            for read in (self._first_read.get(node), self._served.get((READS, node)))
        )

    def _starts(self, failures: Sequence[_Failure], earliest: int) -> Iterator[int]:
        """Yield the times from which a quorum would have to be healthy for some of ``failures`` to be overdue."""
        for number, failure in enumerate(failures[: max(0, len(failures) - ASKED_MIN + 1)]):
            first = failure.sent - self._allowance
            if first >= earliest:
                yield first
                if number < len(failures) - 2 * STEPS * ASKED_MIN:  # near the end, try each request
                    earliest = first + self._allowance // STEPS

    def _proof(
        self, streak: _Streak, failures: Sequence[_Failure], quorum: Quorum, first: int, due: int
    ) -> list[_Failure]:
        """Return the fewest failures sent after ``due`` that prove an outage of a quorum healthy since ``first``."""
        if streak.node is not None and not quorum.whole:
            return []
        overdue: list[_Failure] = []
        asked: set[str] = set()
        began = ended = None
        # A client that fails over may run out of time before it gets to the one node that reaches the leader.
        everywhere = streak.node is not None or (self.fails_over and quorum.whole) or not self._asks_one
        for failure in failures:
            if failure.ended <= first:
                continue
            if self._asks_one and failure.node not in quorum.voters:
                continue
            began = max(first, failure.sent) if began is None else began
            ended = failure.ended if ended is None else min(ended, failure.ended)
            if failure.sent < due:
                continue
            asked.add(failure.node)
            overdue.append(failure)
            if (
                len(overdue) >= ASKED_MIN
                and failure.sent >= ended
                and failure.ended - began >= self._span
                and (everywhere or asked >= quorum.voters)
            ):
                return overdue
        return []

    def _anomaly(
        self,
        streak: _Streak,
        failures: Sequence[_Failure],
        proof: Sequence[_Failure],
        quorum: Quorum,
        first: int,
        due: int,
    ) -> Anomaly:
        nodes = sorted(quorum.voters)
        failed = [f for f in failures if f.ended > first and (f.node in quorum.voters or not self._asks_one)]
        since, until = failed[0].sent, max(failure.ended for failure in failed)
        error = _text(proof[-1].error)
        text = (
            f"{streak.node or 'the cluster'} served no {streak.kind} from {seconds(since)} to "
            f"{seconds(until)} ({plural(len(failed), 'request')} failed), although {listing(nodes)} had been "
            f"up, connected and fault-free since at least {seconds(first)}. The grace period of "
            f"{seconds(due - first)} ended at {seconds(due)}{f'; last error: {error}' if error else ''}"
        )
        data = {
            **({} if streak.node is None else {"node": streak.node}),
            "requests": streak.kind,
            "failed": len(failed),
            "quorum": nodes,
            "healthy_since_ns": first,
            "since_ns": since,
            "until_ns": until,
            "allowance_ns": due - first,
            "error": error,
        }
        kind = UNAVAILABLE if streak.node is None else UNSERVED
        return Anomaly(kind, [failure.op for failure in proof[:SHOWN_MAX]], explanation=text, data=data)


def _text(error: Any) -> str:
    return ": ".join(map(str, error)) if isinstance(error, list | tuple) else str(error or "")
