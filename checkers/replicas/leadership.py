"""Is there one leader at a time, and does a healthy leader keep its role? ("leadership")

A leader that was replaced does not know it at first. Clients must not notice that.

A leader must confirm its majority before answering, so any answer from a stale leader is a violation. The same goes
for a hasty leader, which does not yet know what was committed before its term.

Faults can excuse the other anomalies: a slow clock or CPU may delay stepping down, and delays may make followers
suspect a healthy leader. Only the time during such a fault is excused.

Events: ``role {role, term}``, ``commit {term, entry_term}``, ``members {voters}`` and node stops or restarts
(``killed``, ``power_lost``, ``panic``, ``started``). Byzantine members are not checked, because their events prove
nothing.
"""

from __future__ import annotations

from bisect import bisect
from collections.abc import Iterator, Mapping
from itertools import islice
from operator import attrgetter
from typing import Any

import msgspec

from checkers import options as shared
from checkers.declarations import NUMBER, Anomalies, AnomalyType, Option
from checkers.faults import CLOCK, EXECUTION, LIFE, STABILITY, TIMELY_MESSAGES, Fault
from checkers.formatting import seconds
from checkers.history import Op
from checkers.honest_trace import LYING
from checkers.liveness.quorums import ENDS
from checkers.record import TraceEvent
from checkers.result import Anomaly, Result
from checkers.spans import Spans
from checkers.stepwise import SECOND, Disturbances, Stepwise, integer, names, number, span, widest_span

PATIENCE_S = 2.0
CANDIDACIES_MAX = 3
"""how often a member may stand for election while the same leader goes on committing"""
CLOCKS = frozenset({CLOCK})
HEALING = SECOND
"""on a real network, a partition may already be healed this long before the history records its end"""
DETAINING = frozenset({CLOCK, LIFE, EXECUTION, STABILITY})
"""kinds of fault effects (clock skew, crash, pause) that excuse a deposed leader for stepping down late"""
UNTIMELY = frozenset({CLOCK, EXECUTION, STABILITY, TIMELY_MESSAGES})
"""kinds of fault effects (clock skew, pause, delay) that can make followers wrongly suspect their leader"""
UP_TO_DATE = (
    "A leader's responses are up to date: they reflect everything that was committed before the request."
)


class _Reign(msgspec.Struct, gc=False):
    """A node's period as leader of a term. ``committed``: when it first committed an entry of that term."""

    node: str
    term: int
    since: int
    event: int
    until: int | None = None
    committed: int | None = None
    commits: int = 0


class _Answer(msgspec.Struct, gc=False):
    """A request that a node answered."""

    asked: int
    answered: int
    ops: tuple[int, int]


class _Candidacies(msgspec.Struct):
    """The elections that one node started while the same leader stayed in office.

    ``stood``: (time, trace index, term) of each election that followed a new commit by the leader. ``commits``: the
    leader's commit count at the last of them.
    """

    node: str
    reign: _Reign
    commits: int = 0
    stood: list[tuple[int, int, int]] = []


class Leadership(Stepwise):
    name = "leadership"
    counted = ("commit", "role")
    summary = "Is there one leader at a time, and does a healthy leader keep its role?"
    guarantee = "There is one leader at a time, and other nodes do not disrupt it."
    accepts = (
        shared.PATIENCE_S.using("how long a leader may take to notice that it was replaced", PATIENCE_S),
        Option("lease_s", NUMBER, "how long an isolated leader may still respond; 0 if there are no leases"),
        shared.LOCAL_OPERATIONS,
        shared.LEADER,
        shared.EPOCH,
        shared.ONE_CLOCK,
    )
    anomalies = Anomalies(
        AnomalyType(
            "stale-leader",
            "a deposed leader kept serving requests",
            guarantee=UP_TO_DATE,
            title="stale leader",
        ),
        AnomalyType(
            "hasty-leader",
            "a new leader served requests before it could know which entries were committed",
            guarantee=UP_TO_DATE,
        ),
        AnomalyType(
            "isolated-leader",
            "a leader responded to a request while it was cut off from the majority",
            guarantee=UP_TO_DATE,
            title="stale leader",
        ),
        AnomalyType(
            "isolated-candidate",
            "a node incremented its term although it could not have won a pre-vote",
            timing=True,
        ),
        AnomalyType("clinging-leader", "a leader did not step down after losing its majority", timing=True),
        AnomalyType(
            "disturbed-leader", "a node disrupted a healthy leader by starting an election", timing=True
        ),
        AnomalyType("dead-successor", "leadership was transferred to a node that was down", timing=True),
    )

    def __init__(self, options: Mapping[str, Any] | None = None) -> None:
        super().__init__(options)
        self._patience = int((number(self.options, "patience_s", 0) or PATIENCE_S) * SECOND)
        lease_s = number(self.options, "lease_s", 0)
        self._lease = int(lease_s * SECOND) if "lease_s" in self.options else None
        self._leader = str(self.options.get("leader", "leader"))
        self._epoch = str(self.options.get("epoch", "term"))
        self._local = frozenset(names(self.options, "local_operations"))
        self._one_clock = self.options.get("one_clock", True) is True
        self._nemesis = Disturbances()
        self._spans = Spans[Fault](())
        self._asked: dict[int | str, Op] = {}
        self._answers: dict[str, list[_Answer]] = {}
        self._reigns: list[_Reign] = []
        self._leading: dict[str, _Reign] = {}
        self._candidacies: list[_Candidacies] = []
        self._stood: dict[str, list[tuple[int, int, int]]] = {}
        """node -> (time, trace index, term) of each election that it started"""
        self._began: dict[str, int] = {}
        """when each node was first started"""
        self._lives: dict[str, list[tuple[int, bool]]] = {}
        """node -> the times at which it started (True) or stopped"""
        self._voters: dict[str, list[tuple[int, frozenset[str]]]] = {}
        """node -> its lists of voters, each with the time from which the node used it"""
        self._liars: set[str] = set()
        self._ops = self._events = self._end = 0

    # --- input: history and trace events ------------------------------------------------------------------

    def observe(self, op: Op) -> None:
        self._ops += 1
        self._end = max(self._end, op.time)
        if self._nemesis.observe(op) or not self._one_clock:
            return
        if op.type == "invoke":
            self._asked[op.process] = op
            return
        asked = self._asked.pop(op.process, None)
        if op.type == "ok" and op.node is not None and asked is not None and op.f not in self._local:
            answer = _Answer(asked.time, op.time, (asked.index, op.index))
            self._answers.setdefault(op.node, []).append(answer)

    def observe_trace(self, event: TraceEvent) -> None:
        self._end = max(self._end, event.time)
        if event.kind == "commit":
            self._events += 1
            self._commit(event)
        elif event.kind == "role":
            self._events += 1
            self._role(event)
        elif event.kind == "members":
            voters = frozenset(map(str, event.data.get("voters") or ()))
            self._voters.setdefault(event.node, []).append((event.time, voters))
        elif event.kind in ENDS or event.kind == "started":
            self._step_down(event)
            self._began.setdefault(event.node, event.time)
            self._lives.setdefault(event.node, []).append((event.time, event.kind == "started"))
        elif event.kind == LYING:
            self._liars.add(event.node)

    def _commit(self, event: TraceEvent) -> None:
        reign = self._leading.get(event.node)
        if reign is not None and event.data.get("entry_term") == reign.term:
            reign.commits += 1
            if reign.committed is None:
                reign.committed = event.time

    def _role(self, event: TraceEvent) -> None:
        self._step_down(event)
        term = integer(event, self._epoch)
        if event.data.get("role") == self._leader:
            reign = _Reign(event.node, term, event.time, event.index)
            self._leading[event.node] = reign
            self._reigns.append(reign)
        elif event.data.get("role") == "candidate":
            self._record_candidacy(event, term)

    def _step_down(self, event: TraceEvent) -> None:
        reign = self._leading.pop(event.node, None)
        if reign is not None:
            reign.until = event.time

    def _record_candidacy(self, event: TraceEvent, term: int) -> None:
        """Record that a member stood for election. This counts as disturbing the leader only if the leader has
        committed something since the member's last candidacy, which shows that a majority still follows the leader.
        """
        self._stood.setdefault(event.node, []).append((event.time, event.index, term))
        reign = max(self._leading.values(), key=lambda reign: reign.term, default=None)
        if reign is None or reign.term >= term:
            return
        row = next((c for c in reversed(self._candidacies) if c.node == event.node), None)
        if row is None or row.reign is not reign:
            row = _Candidacies(event.node, reign)
            self._candidacies.append(row)
        if reign.commits > row.commits:
            row.commits = reign.commits
            row.stood.append((event.time, event.index, term))

    # --- computing the result -----------------------------------------------------------------------------

    def result(self) -> Result:
        self._spans = Spans((*widest_span(fault, self._end), fault) for fault in self._nemesis.faults())
        replaced = list(self._replaced())
        found = [
            anomaly
            for reign, by in replaced
            for anomaly in (self._stale_leader(reign, by), self._clinging_leader(reign, by))
            if anomaly is not None
        ]
        found += [anomaly for reign in self._reigns if (anomaly := self._hasty_leader(reign)) is not None]
        found += [anomaly for reign in self._reigns if (anomaly := self._isolated_leader(reign)) is not None]
        found += self._isolated_candidates()
        found += self._dead_successors()
        found += [
            anomaly
            for row in self._candidacies
            if row.node not in self._liars and (anomaly := self._disturbed(row)) is not None
        ]
        coverage = {
            "ops": self._ops,
            "events": self._events,
            "leaders": len(self._reigns),
            "replaced_unawares": len(replaced),
        }
        empty = "" if self._ops or self._events else "the history and the trace are both empty"
        return self._verdict(coverage, empty, found)

    def _replaced(self) -> Iterator[tuple[_Reign, _Reign]]:
        """Yield (old leader, new leader) wherever the old one still led after the new one committed in a later
        term.

        Of several new leaders, the one that committed first is chosen.
        """
        first: _Reign | None = None
        for reign in sorted(self._reigns, key=lambda reign: reign.term, reverse=True):
            if reign.node in self._liars:
                continue
            if first is not None and _committed(first) < self._until(reign):
                yield reign, first
            if reign.committed is not None and (first is None or reign.committed < _committed(first)):
                first = reign

    def _until(self, reign: _Reign) -> int:
        return reign.until if reign.until is not None else self._end

    def _stale_leader(self, reign: _Reign, by: _Reign) -> Anomaly | None:
        """Return a ``stale-leader`` anomaly if the leader served a request sent after its successor ``by``
        committed.
        """
        since = _committed(by)
        answer = self._first_answer(reign.node, since, self._until(reign))
        if answer is None:
            return None
        text = (
            f"{reign.node}, the leader of term {reign.term}, served a request (sent at "
            f"{seconds(answer.asked)}, completed at {seconds(answer.answered)}) after {by.node} had committed "
            f"an entry in term {by.term} at {seconds(since)}. The response therefore may not reflect newer writes"
        )
        data = {"node": reign.node, "term": reign.term, "later": by.term}
        return Anomaly("stale-leader", list(answer.ops), [reign.event, by.event], text, data)

    def _hasty_leader(self, reign: _Reign) -> Anomaly | None:
        committed = self._until(reign) if reign.committed is None else reign.committed
        answer = self._first_answer(reign.node, reign.since, committed)
        if answer is None or reign.node in self._liars:
            return None
        text = (
            f"{reign.node} became leader of term {reign.term} at {seconds(reign.since)} and served a request "
            f"(sent at {seconds(answer.asked)}, completed at {seconds(answer.answered)}) before committing "
            "an entry in that term. It therefore could not know which entries earlier leaders had committed"
        )
        data = {"node": reign.node, "term": reign.term}
        return Anomaly("hasty-leader", list(answer.ops), [reign.event], text, data)

    def _isolated_leader(self, reign: _Reign) -> Anomaly | None:
        """Report the first request that the leader answered though a partition had cut it off from every majority."""
        if self._lease is None or reign.node in self._liars:
            return None
        for fault in self._nemesis.faults():
            severed = fault.severed(reign.node)
            if not severed or not fault.took_effect:
                continue
            first, last = span(fault, self._end)
            if fault.since < first:
                last -= HEALING  # outside simulation, a partition heals shortly before the heal is recorded
            # Leases assume bounded clock drift, so a lease must run out after a clock fault.
            free = self._free(
                CLOCKS if self._lease else frozenset(), first, min(last, self._until(reign)), reign.node
            )
            answers = (self._first_answer(reign.node, max(a + self._lease, reign.since), b) for a, b in free)
            answer = next(filter(None, answers), None)
            if answer is None or not self._needs(severed, reign.node, answer.asked, answer.answered):
                continue
            text = (
                f"{reign.node}, the leader of term {reign.term}, served a request (sent at "
                f"{seconds(answer.asked)}, completed at {seconds(answer.answered)}) although it had been cut "
                f"off from every majority since {seconds(first)}. It therefore could not know whether it was still "
                "the leader"
            )
            data = {"node": reign.node, "term": reign.term, "fault": fault.number}
            return Anomaly("isolated-leader", list(answer.ops), [reign.event], text, data)
        return None

    def _dead_successors(self) -> Iterator[Anomaly]:
        """Find transfers to a node that had been down for a quarter of the patience, which is one recovery time."""
        for fault in self._nemesis.faults():
            for strike in fault.evidence.get("strikes") or ():
                successor, time = strike.get("successor"), strike.get("time_ns", 0)
                since, up = max(
                    (e for e in self._lives.get(successor, ()) if e[0] <= time), default=(0, False)
                )
                long_dead = successor and not up and since <= time - self._patience // 4
                if long_dead and fault.stop is not None and self._is_timely(since, time):
                    yield Anomaly(
                        "dead-successor",
                        [fault.stop.index],
                        explanation=f"{strike.get('node')} acknowledged a leadership transfer to {successor} at "
                        f"{seconds(time)}, but {successor} had been down since {seconds(since)}",
                        data={"node": strike.get("node"), "successor": successor},
                    )

    def _isolated_candidates(self) -> Iterator[Anomaly]:
        """Yield an anomaly for each node that started two elections while partitioned from every majority.

        With pre-vote, a node starts an election only after a majority has agreed. One election is tolerated,
        because those pre-votes may have arrived just before the partition. A leadership transfer needs no pre-vote,
        so an election does not count if the node could hear a new leader of the previous term.
        """
        for fault in self._nemesis.faults():
            first, last = span(fault, self._end)
            for node, stood in self._stood.items():
                severed = fault.severed(node)
                if not severed or not fault.took_effect:
                    continue
                heard = {r.term: r.since for r in self._reigns if r.node not in (node, *severed)}
                alone = [
                    (time, event, term)
                    for time, event, term in stood
                    if first < time < last and not first < heard.get(term - 1, first) <= time
                ][:2]
                if (
                    len(alone) < 2
                    or node in self._liars
                    or not self._needs(severed, node, first, alone[-1][0])
                    or not self._uses_pre_vote(node, first)
                ):
                    continue
                text = (
                    f"{node} started elections at {seconds(alone[0][0])} and {seconds(alone[1][0])}, "
                    f"although it had been cut off from every majority since {seconds(first)}. It could not "
                    "have won a pre-vote, and its higher term would force the leader to step down"
                )
                data = {"node": node, "term": alone[1][2], "fault": fault.number}
                yield Anomaly("isolated-candidate", [], [event for _, event, _ in alone], text, data)

    def _needs(self, severed: frozenset[str], node: str, first: int, last: int) -> bool:
        """Return whether ``node`` could not form a majority without the unreachable nodes in ``severed``.

        This must hold for every list of voters that the node used from ``first`` to ``last``.
        """
        configurations = self._voters.get(node, [])
        before = [voters for time, voters in configurations if time <= first][-1:]
        used = before + [voters for time, voters in configurations if first < time <= last]
        return bool(before) and all(2 * len(voters - severed) <= len(voters) for voters in used)

    def _first_answer(self, node: str, since: int, until: int) -> _Answer | None:
        """Return the node's first answer before ``until`` to a request made after ``since``."""
        answers = self._answers.get(node, [])
        for answer in islice(answers, bisect(answers, since, key=attrgetter("answered")), None):
            if answer.answered >= until:
                return None
            if answer.asked > since:
                return answer
        return None

    def _clinging_leader(self, reign: _Reign, by: _Reign) -> Anomaly | None:
        since, until = _committed(by), self._until(reign)
        if all(
            last - first <= self._patience for first, last in self._free(DETAINING, since, until, reign.node)
        ):
            return None
        text = (
            f"{reign.node} remained leader of term {reign.term} until {seconds(until)}, although {by.node} had "
            f"committed an entry in term {by.term} at {seconds(since)}, so {reign.node} had already lost its "
            "majority"
        )
        data = {
            "node": reign.node,
            "term": reign.term,
            "later": by.term,
            "since_ns": since,
            "until_ns": until,
        }
        return Anomaly("clinging-leader", [], [reign.event, by.event], text, data)

    def _disturbed(self, row: _Candidacies) -> Anomaly | None:
        """Return a ``disturbed-leader`` anomaly if a node kept starting elections against a working leader, unless
        clock skew, a slow node or delayed messages explain them.
        """
        for at in range(len(row.stood) - CANDIDACIES_MAX):
            stood = row.stood[at : at + CANDIDACIES_MAX + 1]
            first, last, term = stood[0][0], stood[-1][0], stood[-1][2]
            if not (self._is_timely(first - self._patience, last) and self._uses_pre_vote(row.node, first)):
                continue
            text = (
                f"{row.node} started {len(stood)} elections between {seconds(first)} and {seconds(last)}, "
                f"reaching term {term}, although {row.reign.node} was the leader of term {row.reign.term} "
                "throughout and kept committing entries"
            )
            data = {"node": row.node, "leader": row.reign.node, "term": term}
            return Anomaly(
                "disturbed-leader", [], [row.reign.event, *(event for _, event, _ in stood)], text, data
            )
        return None

    def _uses_pre_vote(self, node: str, before: int) -> bool:
        """Return whether the node has had time to learn from a leader that all members support pre-votes.

        Pre-vote keeps a candidate from disrupting a healthy leader, but older node versions lack it. Until a node
        knows that all members support it, the node may legitimately start elections without a pre-vote.
        """
        spans = self._nemesis.spans(self._end)
        calm = zip(
            [0, *(last for _, last in spans)], [*(first for first, _ in spans), self._end], strict=True
        )
        times = [(max(first, self._began.get(node, 0)), min(last, before)) for first, last in calm]
        return any(
            min(last, self._until(reign)) - max(first, reign.since) > self._patience // 6
            for first, last in times
            for reign in self._reigns
        )

    def _is_timely(self, first: int, last: int) -> bool:
        return list(self._free(UNTIMELY, first, last)) == [(first, last)]

    def _free(
        self, takes: frozenset[str], first: int, last: int, node: str | None = None
    ) -> Iterator[tuple[int, int]]:
        """Yield the parts of an interval in which no fault with an effect in ``takes`` hit ``node``, or any node."""
        for fault in self._spans.during(first, last):
            if takes.isdisjoint(fault.takes) or (node is not None and node not in fault.targets):
                continue
            start, stop = widest_span(fault, self._end)
            if first < start < last:
                yield first, start
            if start < last:
                first = max(first, stop)
        if first < last:
            yield first, last


def _committed(reign: _Reign) -> int:
    assert reign.committed is not None
    return reign.committed
