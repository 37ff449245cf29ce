"""The liveness rule: nodes that have been healthy for the allowance must serve the requests that need them.

A failed request of a streak (streaks.py) is *overdue* if, for the whole allowance before it was sent, the streak had
lasted and its node had belonged to a quorum (quorums.py). ``OVERDUE_MIN`` overdue requests prove an outage.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from checkers.exemptions import Exemption
from checkers.formatting import seconds
from checkers.liveness.contention import RETURNS, TAKES
from checkers.liveness.excuses import Context, Excuse, excuse_for
from checkers.liveness.quorums import CONTESTED, Health, Quorum
from checkers.liveness.service import Ending, Failure, Streak
from checkers.liveness.streaks import error_text
from checkers.liveness.timeline import Timeline
from checkers.stepwise import SECOND, names
from splitbrain_io.english import count, listing

OVERDUE_MIN = 3
SHOWN_MAX = 5
"""how many failed requests an anomaly lists"""
CONTESTABLE = frozenset(f"`{f}` requests" for f in (*TAKES, *RETURNS, "renew"))
"""the kinds of streak whose requests a working lock service or job queue may reject"""


class Outage(NamedTuple):
    """A streak whose ``overdue`` requests failed although ``quorum`` had been healthy since ``healthy``."""

    streak: Streak
    quorum: Quorum
    healthy: int
    overdue: list[Failure]

    @property
    def failed(self) -> list[Failure]:
        """The streak's failures since the quorum became healthy, at its nodes."""
        nodes = self.quorum.nodes.union(failure.node for failure in self.overdue)
        return [f for f in self.streak.failures if f.ended > self.healthy and f.node in nodes]

    @property
    def witnesses(self) -> list[int]:
        return sorted(f.op for f in self.failed if f.sent >= self.overdue[0].sent)[:SHOWN_MAX]

    def facts(self) -> dict[str, Any]:
        """Return the ``data`` of an anomaly."""
        failed = self.failed
        # Other requests may have been served while the first of these waited.
        served = self.streak.failures[0].ended if self.streak.is_narrow else self.streak.since
        return {
            "requests": self.streak.kind,
            "failed": len(failed),
            "quorum": sorted(self.quorum.voters),
            "healthy_since_ns": self.healthy,
            "since_ns": max(served, min(failure.sent for failure in failed)),
            "until_ns": max(failure.ended for failure in failed),
            "allowance_ns": self.overdue[0].sent - self.healthy,
            "error": error_text(self.overdue[-1].error),
            **({"groups": list(self.streak.needs)} if self.streak.needs else {}),
        }


class Rule:
    """The rule, applied to the streaks of one run. It remembers which overdue requests it has excused."""

    def __init__(self, options: Mapping[str, Any], allowance: int, health: Health, faults: Timeline) -> None:
        self.options = options
        self._allowance, self._health, self._faults = allowance, health, faults
        self._asks_all = bool(options.get("asks_all"))
        self._fails_over = not options.get("answers", True) and options.get("retries", True)
        self._groups = groups = options.get("groups") or {}
        self._internal = {node for g in groups.values() if not g.get("serves", True) for node in g["nodes"]}
        self._changes = sorted([*health.changes, *faults.changes])
        self._known: dict[tuple[int, int, tuple[str, ...]], list[Quorum]] = {}
        self._excused: dict[int, str] = {}
        """index of a request -> why it was excused"""
        self._gaps: list[tuple[int, int, str]] = []
        """(from, until, why) of the times in which the whole cluster was excused from a kind of request"""
        self.overlong: tuple[Streak, Excuse] | None = None
        """an outage of the cluster or a node whose excuse has lasted for ``CONTESTED`` allowances"""

    def quorums(self, first: int, last: int, needs: tuple[str, ...] = ()) -> list[Quorum]:
        """Return the quorums of an interval, which are the same as long as it covers the same changes."""
        covered = bisect_right(self._changes, first), bisect_left(self._changes, last), needs
        if covered not in self._known:
            self._known[covered] = self._health.quorums(self._faults, first, last, needs)
        return self._known[covered]

    def outage(self, streak: Streak, begin: int, *, idle: bool = False, total: bool = False) -> Outage | None:
        """Return the outage in a streak after the time ``begin``, if it has one.

        ``idle``: the streak lasts from the last success, not from the first failure. ``total``: nothing else was
        served either, so one overdue request at any node is proof.
        """
        failures = sorted(streak.failures, key=lambda failure: failure.op)
        if streak.is_open and not streak.is_narrow and streak.since <= self._faults.calm:  # no conflict lasts
            failures = [f._replace(excuse=None) if f.excuse is Excuse.UNCODED else f for f in failures]
        begin = max(begin, streak.since)
        unexcused = next((f.sent for f in failures if not f.excuse), failures[-1].ended)
        start, counted = (begin, begin) if idle else (max(begin, failures[0].sent), max(begin, unexcused))
        found: Outage | None = None
        previous: Failure | None = None
        for failure in failures:
            if failure.sent - self._allowance < start:
                continue
            if not self.quorums(failure.sent - self._allowance, failure.ended, streak.needs):
                found = previous = None
            if not self._owing(streak, failure, failure.sent - self._allowance):
                continue
            first = self._health.extended(failure.sent - self._allowance, failure.sent)
            owing = self._owing(streak, failure, first) if first >= counted else []
            quorum = None if failure.excuse else self._ready(owing, failure, first)
            if quorum is None and owing and not failure.excuse:
                first -= CONTESTED * self._allowance
                quorum = self._relapsed(streak, failure, first) if first >= counted else None
            context = Context(is_owed=bool(owing), is_ready=quorum is not None)
            if excuse := failure.excuse or excuse_for(context):
                if not streak.is_narrow and (failure.excuse or failure.sent - self._allowance >= counted):
                    self._note_excuse(streak, failure, excuse, (previous or failure).sent, start)
            elif quorum is not None:
                found = found or Outage(streak, quorum, first, [])
                found.overdue.append(failure)
                if total or self._is_complete(found, quorum, idle=idle):
                    return found
            previous = failure
        return None

    def _note_excuse(self, streak: Streak, failure: Failure, excuse: Excuse, since: int, start: int) -> None:
        """Remember an excused failure that covers the time ``since``, in an outage that began at ``start``."""
        self._excused[failure.op] = excuse.why
        if streak.key is not None:
            return
        if streak.node is None:
            self._gaps.append((since, failure.ended, excuse.why))
        first = failure.sent - CONTESTED * self._allowance
        if self.overlong is None and first >= start and any(self._stalled(streak, failure, first)):
            self.overlong = streak, excuse

    def is_owed(self, streak: Streak) -> bool:
        """Return whether a quorum should have served the last request of some node, given the time to recover."""
        last = {failure.node: failure for failure in streak.failures}
        return any(self._owing(streak, failure, failure.sent) for failure in last.values())

    def is_failing(self, streak: Streak, since: int) -> bool:
        """Return whether the failures from ``since`` on would prove an outage if there were no allowance."""
        unchecked: list[Excuse | None] = [None]
        if streak.key is not None:
            unchecked += [Excuse.SHED, Excuse.SPORADIC]  # they may hide a dead key
        if not self.options.get("simulated"):
            unchecked.append(Excuse.IMPATIENT)  # a client's short timeout may hide a stall
        late = (f for f in streak.failures if f.sent >= since and f.excuse in unchecked)
        owed = [f for f in late if self._owing(streak, f, f.sent)]
        quorums = self._owing(streak, owed[-1], owed[-1].sent) if owed else []
        return any(self._proves(streak, owed, quorum) for quorum in quorums)

    def _owing(self, streak: Streak, failure: Failure, first: int) -> list[Quorum]:
        """Return the quorums that should have served a request, having been healthy since ``first``."""
        is_part = streak.key is not None or streak.is_narrow
        if is_part and not failure.is_isolated(self._allowance):
            return []  # its node served no other key or operation either
        alone = streak.node is not None or is_part
        quorums = self.quorums(first, failure.ended, streak.needs)
        # Spares and removed nodes may reject requests, and so may a node whose own group is not needed.
        may_reject = streak.node is not None or not self._groups
        return [
            q
            for q in quorums
            if (q.whole or not alone)
            and (
                self._asks_all
                or failure.node in (q.members if may_reject and self._is_rejection(failure, q) else q.nodes)
            )
        ]

    def _is_rejection(self, failure: Failure, quorum: Quorum) -> bool:
        """Return whether a request's node rejected it, and its client may have reached no other healthy one."""
        if failure.ending is Ending.PASSED_ON:
            return not self._health.founders.union(self._health.lives) <= quorum.nodes
        return failure.ending is Ending.REJECTED

    def _ready(self, quorums: list[Quorum], failure: Failure, first: int) -> Quorum | None:
        """Return one of the quorums that could serve a request without its nodes that were recovering."""
        health = self._health
        for quorum in quorums:
            behind = health.positions.catching_up(quorum.nodes, first, failure.ended)
            ready = health.recovered(quorum, self._faults, first, failure.ended, behind)
            if ready and (self._asks_all or failure.node in ready.nodes):
                return ready
        return None

    def _stalled(self, streak: Streak, failure: Failure, first: int) -> Iterator[Quorum]:
        """Yield the quorums that have been healthy since ``first``, and in which no node has been catching up."""
        positions, last = self._health.positions, failure.ended
        starts = range(first, failure.sent, self._allowance // 2)
        for quorum in self._owing(streak, failure, first):
            steady = [node for node in quorum.nodes if not positions.starts_over(node, first, last)]
            if not any(positions.catching_up(steady, at, at + self._allowance) for at in starts):
                yield quorum

    def _relapsed(self, streak: Streak, failure: Failure, first: int) -> Quorum | None:
        """Return a quorum that has stalled since ``first``, for so long that readiness no longer excuses it.

        Nodes that have never been ready since they started may need one that is down, so they prove no outage.
        """
        for quorum in self._stalled(streak, failure, first):
            if any(self._health.has_relapsed(node, first, failure.ended) for node in quorum.nodes):
                return quorum
        return None

    def _is_complete(self, outage: Outage, quorum: Quorum, *, idle: bool) -> bool:
        """Return whether an outage is proved, with ``quorum`` healthy at its latest overdue request.

        Backups may reject every request, so the proof rests on the leader. One failure there shows only a moment,
        such as a change of views. So if a node may have led, each one must have failed for half an allowance.
        """
        streak, overdue = outage.streak, outage.overdue
        if not self._proves(streak, overdue, quorum) or self._may_be_brief(streak, overdue[-1]):
            return False
        if idle or not self._health.may_have_leader(quorum, outage.healthy, overdue[-1].ended):
            return True
        half = self._allowance // 2
        began: dict[str, int] = {}
        for failure in streak.failures:
            if failure.ended >= outage.healthy + half:  # before that, the leader may not have been elected
                began[failure.node] = min(failure.sent, began.get(failure.node, failure.sent))
        lasting = {failure.node for failure in overdue if failure.ended - began[failure.node] >= half}
        return self._witnesses(streak, overdue, quorum) <= lasting

    def _may_be_brief(self, streak: Streak, last: Failure) -> bool:
        """Return whether a key, node or operation that was served again may have failed only briefly at ``last``.

        It may have worked while nobody asked for it, so failures before an allowance without requests do not count.
        """
        is_part = streak.is_narrow or streak.key is not None or streak.node is not None
        if streak.is_open or not is_part:
            return False
        since = last.sent
        for failure in sorted(streak.failures, key=lambda failure: failure.ended, reverse=True):
            if failure.ended >= since - self._allowance:
                since = min(since, failure.sent)
        return last.ended - since < self._allowance // 2

    def _proves(self, streak: Streak, overdue: list[Failure], quorum: Quorum) -> bool:
        """Return whether enough requests are overdue, at enough nodes."""
        if len(overdue) < OVERDUE_MIN or overdue[-1].sent < streak.failures[0].ended:
            return False  # concurrent requests may have failed for one brief reason
        return self._witnesses(streak, overdue, quorum) <= {failure.node for failure in overdue}

    def _witnesses(self, streak: Streak, overdue: list[Failure], quorum: Quorum) -> frozenset[str]:
        """Return the nodes that must each have failed. Only requests to all nodes prove that none of them serves."""
        if streak.node is not None or streak.key is not None or self._asks_all:
            return frozenset()
        if not overdue[0].node:  # an application's drivers choose the services themselves
            return frozenset()
        if streak.is_narrow and self.options.get("leader") == "":
            return frozenset()  # no node may leave the operation to a leader
        # A client that fails over may run out of time before it gets to the one node that reaches the leader.
        if self._fails_over and quorum.whole:
            return frozenset()
        return quorum.voters - self._internal or quorum.nodes - self._internal

    def explanation(self, outage: Outage, subject: str) -> str:
        """Describe an outage, and name the declarations that would change it."""
        facts, down = outage.facts(), listing(self.down(outage))
        healthy = f"{listing(facts['quorum'])} had been {'up, connected and ' * (not down)}fault-free"
        but = f" (the trace does not show {down} running throughout)" if down else ""
        text = (
            f"{subject} from {seconds(facts['since_ns'])} to {seconds(facts['until_ns'])} "
            f"({count(facts['failed'], 'request')} failed), although "
            f"{healthy if any(facts['quorum']) else 'no temporary fault had been active'} since at least "
            f"{seconds(outage.healthy)}{but}. A request still failed that was sent "
            f"{seconds(facts['allowance_ns'])} later, at "
            f"{seconds(outage.overdue[0].sent)}{'; last error: ' if facts['error'] else ''}{facts['error']}"
        )
        return ". ".join([text, *self._hints(outage)])

    def down(self, outage: Outage) -> list[str]:
        """Return the voters that count as healthy although they had crashed or never reported a start."""
        up = self._health.lives.throughout(outage.healthy, outage.overdue[0].ended)
        return sorted(outage.quorum.voters.difference(up, [""])) if self._health.lives else []

    def absent(self, outage: Outage) -> list[str]:
        """Return the nodes of groups that were still unhealthy or cut off when an outage was proved."""
        last = outage.overdue[-1]
        around = (q for q in self.quorums(last.sent, last.ended, outage.streak.needs) if last.node in q.nodes)
        healthy = next(around, outage.quorum).nodes
        return sorted(node for group in self._groups.values() for node in set(group["nodes"]) - healthy)

    def _hints(self, outage: Outage) -> Iterator[str]:
        """Yield a sentence for each declaration on which an outage rests, and that may be wrong."""
        assumed, missing = names(self.options, "assumed"), outage.quorum.missing
        for name, group in self._groups.items():
            if lacking := sorted(missing.intersection(group["nodes"])):
                yield f"If the system need not serve without {listing(lacking)}, lower `may_fail` of the group {name}"
        absent = self.absent(outage)
        needed = {node for group in outage.quorum.groups for node in group.nodes}
        if left_out := [node for node in absent if node not in needed]:
            yield f"If these requests also need {listing(left_out)}, say so in `needs`"
        if absent:
            return
        if missing and "may_fail" in assumed:
            yield f"If the system need not serve without {listing(sorted(missing))}, declare `may_fail`"
        if outage.quorum.disturbed and "half_connected" in assumed and not self._groups:
            yield "If a half-connected or degraded node may disrupt it, declare `half_connected=False`"
        if outage.streak.kind in CONTESTABLE and outage.overdue[-1].ending is Ending.REJECTED:
            yield "If these rejections are conflicts, report them with error 22"
        if "recovery_s" in assumed:
            yield "If it needs longer to recover, declare `recovery_s`"

    def exemptions(self, requests: int, duration: int) -> list[Exemption]:
        """Return what was excused, out of the run's ``requests`` and its ``duration`` in ns."""
        lost: Counter[str] = Counter()
        covered = 0
        for first, last, why in sorted(self._gaps):
            lost[why] += max(0, last - max(first, covered))
            covered = max(covered, last)
        return [
            *(Exemption(n, requests, "request", why) for why, n in Counter(self._excused.values()).items()),
            *(
                Exemption(ns / SECOND, duration / SECOND, "second", f"requests failed, but {why}")
                for why, ns in lost.items()
            ),
        ]
