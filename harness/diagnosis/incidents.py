"""Locate each anomaly in its run: its witnesses, when it was caused and observed, and the nodes and faults involved.

A witness is an operation, fault or trace event that a checker cites as proof of an anomaly.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

import msgspec

from checkers.declarations import AnomalyType, Evidence, Severity
from checkers.facts import Facts
from checkers.record import TraceEvent
from checkers.result import Anomaly, Result
from harness.diagnosis import declared, prose
from harness.diagnosis.case import Case
from harness.diagnosis.damage import Act, Damage, act_of, of_witnesses
from harness.diagnosis.faults import Fault
from harness.diagnosis.operations import Operation, end_time, history_indexes
from harness.diagnosis.outages import Silence
from harness.diagnosis.severity import worst_first

ANOMALIES_MAX = 200
USUAL_TITLES: dict[Evidence | None, str] = {
    Evidence.MISSED_WRITE: "stale read",
    Evidence.LOST_WRITE: "lost write",
    Evidence.UNREPLICATED_WRITE: "lost write",
    Evidence.DIVERGENCE: "divergence",
    Evidence.RESURRECTION: "removed data present",
    Evidence.OUTAGE: "outage",
    Evidence.EXCEPTION: "crash",
}
"""the title of an anomaly that declares only its evidence"""


class Incident(msgspec.Struct):
    """An anomaly, located in its run. Times are in ns.

    | field | meaning |
    |---|---|
    | ``start``, ``stop`` | time span of the evidence |
    | ``seen`` | when the anomaly was first observed |
    | ``damage`` | when and where it was caused, as far as the record shows |
    | ``operations``, ``events``, ``cited_faults`` | its witnesses |
    | ``wrong`` | history index of the invocation that got an incorrect response, if known |
    """

    number: int
    anomaly: Anomaly
    facts: Facts
    result: Result
    """of the checker that found it"""
    type: str
    checker: str
    declaration: AnomalyType
    meaning: str
    kind: str
    """the checker's name for this kind of anomaly, if it distinguishes kinds within ``type``"""
    key: str
    start: int
    stop: int
    seen: int
    damage: Damage
    operations: list[Operation]
    events: list[TraceEvent]
    context: list[TraceEvent]
    """the events that leader_changes.py attached, which are no evidence"""
    cited_faults: list[Fault]
    wrong: int | None
    keys: frozenset[str]
    nodes: list[str]
    """All nodes of the run."""
    silence: Silence | None = None
    """The whole period of the outage, if this is the worst anomaly."""
    readers: list[Operation] = []
    """the reads outside a dependency cycle that reveal it, possibly long after the damage"""
    earlier: list[Operation] = []
    """the operations that the checker names as context, which are no evidence"""

    @property
    def is_outage(self) -> bool:
        return self.declaration.evidence is Evidence.OUTAGE

    @property
    def is_exception(self) -> bool:
        return self.declaration.evidence is Evidence.EXCEPTION

    @property
    def is_of_service(self) -> bool:
        """Return whether it is a crash or a loss of service, unlike a wrong result."""
        return self.declaration.severity in (Severity.CRASH, Severity.LIVENESS)

    @property
    def title(self) -> str:
        """Return what the field calls the anomaly, or "" if it has no name."""
        if is_assertion(self.anomaly):
            return "failed assertion"
        if invariant := self.facts.invariant:
            is_class = invariant[0].isupper()  # it checks many rules, so its name does not say which failed
            return "protocol invariant violated" if is_class else f"invariant {invariant} violated"
        title = self.declaration.kind_titles.get(self.kind) or self.declaration.title
        title = title or USUAL_TITLES.get(self.declaration.evidence, "")
        return "missing write" if title == USUAL_TITLES[Evidence.LOST_WRITE] and self._may_survive else title

    @property
    def _may_survive(self) -> bool:
        """Return whether a node has the affected write, or the reads show only that some nodes lack it."""
        lacking = self.damage.lacking.keys() & set(self.nodes)
        return any(self.damage.having) or bool(self.facts.had) or 0 < len(lacking) < len(self.nodes)

    @property
    def identity(self) -> tuple[str, ...]:
        """Return what the anomalies have in common that a summary describes together."""
        return self.checker, self.type, self.facts.invariant

    @property
    def damaged(self) -> int:
        """Return when the damage began, as far as the record shows; or else when the anomaly was observed."""
        damage = self.damage
        if damage.loss is not None:
            return end_time(damage.loss.shown)
        is_lasting = self.is_outage or self.facts.undated
        return damage.acts[0].stop if damage.writes or is_lasting else damage.seen

    @property
    def is_lasting(self) -> bool:
        """Return whether the checker says that the violation went on after the last trace event that it cites."""
        lasts = self.facts.until_ns == self.stop or self.declaration.evidence is Evidence.OMISSION
        return lasts and all(e.time < self.stop for e in self.events)

    @property
    def is_of_one_step(self) -> bool:
        """Return whether a step of a node violated safety. Other anomalies cite steps only as their background."""
        if not self.events or self.declaration.is_timing or self.is_exception:
            return False
        return self.stop == self.events[-1].time

    @property
    def ops(self) -> list[int]:
        """Return the history indexes of the operations that prove the anomaly."""
        return [
            index for operation in (*self.operations, *self.readers) for index in history_indexes(operation)
        ]

    @property
    def quote(self) -> str:
        """Return the checker's own words as a sentence, or "" if it gave none."""
        text = self.without_asked_nodes(prose.quote(self.anomaly))
        return text and prose.sentence(text, self.nodes)

    def without_asked_nodes(self, text: str) -> str:
        """Remove "at n1" and "on n1" from a checker's text if other nodes responded, which checkers do not know."""
        completions = [one.complete for one in self.operations if one.complete]
        asked = {one.node for one in completions if one.node and one.responders not in (None, (one.node,))}
        if not asked or self.events or self.is_outage:
            return text
        names = "|".join(map(re.escape, sorted(asked)))
        return re.sub(rf" (?:at|on) (?:{names})(?![\w-]|(?:,| and) \w+\d\b)", "", text)

    @property
    def when(self) -> str:
        if self.is_outage:
            return f"since {prose.seconds(self.damaged)} s"
        return prose.span(self.start, self.stop, 3)


def is_assertion(anomaly: Anomaly) -> bool:
    """Return whether a user's own assertion failed (checkers/runs/assertions.py)."""
    return anomaly.facts.assertion is not None and anomaly.facts.undated is not None


def witnesses(results: Sequence[Result]) -> tuple[frozenset[int], frozenset[int]]:
    """Return the history indexes and the trace indexes that the anomalies cite as evidence."""
    anomalies = [anomaly for result in results for anomaly in result.anomalies]
    return (
        frozenset(
            index
            for anomaly in anomalies
            for index in (*anomaly.op_indexes, *_readers(anomaly.facts), *anomaly.facts.earlier)
        ),
        frozenset(index for anomaly in anomalies for index in anomaly.trace_indexes),
    )


def _readers(facts: Facts) -> list[int]:
    return sorted({part.reader for part in facts.cycle if part.reader is not None})


def blamed(case: Case) -> list[Result]:
    """Return the results of the checkers that determined the run's overall verdict."""
    return [result for result in case.results if result.verdict == case.verdict != "valid"]


def locate(
    case: Case, operations: Mapping[int, Operation], events: Mapping[int, TraceEvent], faults: Sequence[Fault]
) -> list[Incident]:
    """Locate the anomalies that determined the verdict, worst first: ``ANOMALIES_MAX``, and one of each type."""
    found = worst_first(case.results, case.verdict)
    firsts = {(result.checker, a.type): at for at, (result, a) in reversed([*enumerate(found)])}.values()
    kept = [pair for at, pair in enumerate(found) if at < ANOMALIES_MAX or at in firsts]
    return [
        _locate(number, result, anomaly, operations, events, faults, case)
        for number, (result, anomaly) in enumerate(kept, 1)
    ]


def count_of_type(result: Result, kind: str) -> int:
    """Return how many anomalies of type ``kind`` the checker found, including those it counted but did not store."""
    kept = sum(anomaly.type == kind for anomaly in result.anomalies)
    for counted in (result.coverage.get("by_type"), result.coverage.get("anomalies")):
        if isinstance(counted, dict):
            return max(kept, int(counted.get(kind, 0)))
    only = len({anomaly.type for anomaly in result.anomalies}) == 1
    return max(kept, counted) if isinstance(counted, int) and only else kept


def _locate(
    number: int,
    result: Result,
    anomaly: Anomaly,
    operations: Mapping[int, Operation],
    events: Mapping[int, TraceEvent],
    faults: Sequence[Fault],
    case: Case,
) -> Incident:
    declaration = declared.anomaly_type(result, anomaly.type)
    evidence = declaration.evidence
    facts = anomaly.facts
    # an anomaly may name both the invocation and the completion of an operation: together they are one witness
    proving = {o.invoke.index: o for i in anomaly.op_indexes if (o := operations.get(i)) is not None}
    ordered = [proving[index] for index in sorted(proving)]
    traced = [events[index] for index in sorted(set(anomaly.trace_indexes)) if index in events]
    context, traced = (traced, []) if ordered and facts.leaders else ([], traced)
    named = set(anomaly.op_indexes)
    cited_faults = [
        fault for fault in faults if fault.start is not None and not named.isdisjoint(fault.indexes)
    ]
    wrong = None if evidence is Evidence.OUTAGE or traced else _wrong_operation(facts, evidence, ordered)
    acts = _acts(facts, evidence, ordered, traced) or [
        Act(f.start or 0, f.stop or f.start or 0, "") for f in cited_faults
    ]
    observed = case.end if facts.seen_ns is None else facts.seen_ns
    acts = acts or [Act(observed, observed, "")]
    times = [time for act in acts for time in act[:2]]
    if facts.seen_ns is not None:
        times.append(facts.seen_ns)
    start, stop = min(times), max(times)
    seen = stop if wrong is None else end_time(wrong)
    if facts.seen_ns is not None:  # a cited call may end long after the assertion failed
        seen = max(facts.seen_ns, *(act.start for act in acts))
    if evidence is Evidence.OUTAGE:
        since = start if facts.since_ns is None else facts.since_ns
        damage = Damage(acts=[Act(since, since, facts.node)], seen=seen)
    elif is_assertion(anomaly) and ordered:
        calls = [act._replace(node="") for act in acts]  # the node of a call is arbitrary
        damage = Damage(acts=calls, seen=seen, writes=ordered)
    else:
        damage = of_witnesses(facts, evidence, ordered, wrong) or Damage(acts=acts, seen=seen)
    seen = max(seen, damage.seen)
    return Incident(
        number=number,
        anomaly=anomaly,
        facts=facts,
        result=result,
        type=anomaly.type,
        checker=result.checker,
        declaration=declaration,
        meaning=_meaning(declared.meaning(declaration, anomaly), facts),
        kind=facts.kind,
        key=_key(facts, evidence, ordered),
        start=start,
        stop=max(stop, case.end) if evidence is Evidence.OMISSION else stop,
        seen=seen,
        damage=damage,
        operations=ordered,
        events=traced,
        context=context,
        cited_faults=cited_faults,
        wrong=None if wrong is None else wrong.invoke.index,
        keys=_keys(facts),
        nodes=case.nodes,
        readers=[operations[index] for index in _readers(facts) if index in operations],
        earlier=[operations[index] for index in facts.earlier if index in operations],
    )


def _acts(
    facts: Facts, evidence: Evidence | None, ordered: Sequence[Operation], traced: Sequence[TraceEvent]
) -> list[Act]:
    """Return the times and places of the evidence."""
    if facts.since_ns is not None and facts.until_ns is not None and not ordered:
        # The events that a lasting violation cites may be much older than the violation.
        return [Act(facts.since_ns, facts.until_ns, facts.node)]
    # Repetitions of an exception say nothing about its cause, and the client behind a log entry may wait for long.
    events = [Act(e.time, e.time, e.node) for e in (traced[:1] if evidence is Evidence.EXCEPTION else traced)]
    return events + ([] if events and facts.entries is not None else [act_of(o) for o in ordered])


def _wrong_operation(
    facts: Facts, evidence: Evidence | None, ordered: Sequence[Operation]
) -> Operation | None:
    """Return the operation with the wrong response (in a cycle, the only one that missed a write), or None."""
    if len(ordered) == 1 or (evidence is Evidence.LAST_RESPONSE and ordered):
        return ordered[-1] if facts.assertion is None else None
    named = [facts.op]
    if evidence is Evidence.MISREAD and facts.txns:
        named += facts.txns[-1][:1]
    missed = [part.ops for part in facts.cycle if part.edge == "rw"]
    named += missed[0] if len(missed) == 1 else []
    return next((o for o in ordered if not set(history_indexes(o)).isdisjoint(named)), None)


def _keys(facts: Facts) -> frozenset[str]:
    """Return the data keys involved in the anomaly, including those in its dependency cycle, if any."""
    keys = [part.key for part in facts.cycle if part.key is not None]
    found = {prose.compact(key) if isinstance(key, msgspec.Raw) else str(key) for key in keys}
    if facts.key is not None:
        found.add(prose.compact(facts.key))
    return frozenset(found)


def _meaning(description: str, facts: Facts) -> str:
    """Put the anomaly's term, element or member into the description of its type, which may be empty."""
    if facts.term is not None:
        description = description.replace("in the same term", f"in term {facts.term}")
    if facts.node:
        description = description.replace("to one node", f"to {facts.node}")
    members = (facts.member, "a member", ""), (facts.member, "a node", "")
    for value, subject, called in ((facts.element, "an element", "element "), *members):
        if value is not None and description.startswith(f"{subject} ") and " was added" not in description:
            shown = value if isinstance(value, str) and not called else prose.compact(value)
            return f"{called}{prose.shorten(shown, 40)}{description.removeprefix(subject)}"
    return description


def _key(facts: Facts, evidence: Evidence | None, ordered: Sequence[Operation]) -> str:
    """Return the data key that the anomaly reports, falling back to the key shared by all its operations."""
    if (named := facts.key) is not None:
        return prose.shorten(named if isinstance(named, str) else prose.compact(named), 80)
    if evidence is Evidence.OUTAGE:
        return ""  # an outage cites only a few of its requests, which may share a key by chance
    keys = {prose.compact(o.invoke.key): o.invoke.key for o in ordered if o.invoke.key is not None}
    if len(keys) != 1:
        return ""
    [(text, key)] = keys.items()
    return prose.shorten(text.strip('"') if isinstance(key, str) else text, 80)
