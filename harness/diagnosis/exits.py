"""Finds the exit of a real node behind a failure, with the node's own error and the faults that came before."""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import takewhile
from typing import NamedTuple

from checkers.columns import OK
from checkers.record import TraceEvent
from checkers.runs import crash_causes
from checkers.runs.crashes import ENDING, INNER_CRASH, KINDS, Crash, Crashes
from harness.diagnosis import prose
from harness.diagnosis.case import Case
from harness.diagnosis.faults import Fault, disturbances
from harness.diagnosis.incidents import Incident
from harness.diagnosis.operations import responding_node
from harness.diagnosis.quoted_data import without_data
from harness.diagnosis.roles import ENDS
from harness.storage.redaction import Redactor
from nemeses.types import maintenance
from splitbrain_io.log_lines import template
from splitbrain_io.printable import printable

ERROR_MAX, BRIEF_ERROR_MAX = 300, 140
"""how many characters of a node's error an event quotes, and a headline above that event"""
OPERATION_MAX = 30
"""how many characters of a maintenance operation a headline quotes; it may be a whole SQL statement"""
FAULTS_MAX = 2
"""how many faults a headline names"""
TIMESTAMP = re.compile(
    r"^\[?(?:\d[\w:/.-]* |[A-Z][a-z]{2} ){0,5}?(?:[\d-]+T)?\d\d:\d\d:\d\d(?:[.,]\d+)?(?:Z|[+-][\d:]+)?\]? (?:[#*-] )?"
)
"""begins a log line, with any date and process id before the time. A summary has the run's own times"""
NOUNS = {
    "kill": "a kill{of}",
    "pause": "a pause{of}",
    "restart": "a restart{of}",
    "partition": "a partition",
    "power-loss": "a power loss{on}",
    "upgrade": "a change of version{on}",
    "membership": "a change of membership",
    "maintenance": "maintenance{operations}{on}",
}


class Exit(NamedTuple):
    """A node, or a part of it, stopped by itself. ``error`` is what it said; empty if it said nothing."""

    event: TraceEvent
    error: str
    status: str
    ended: TraceEvent | None
    """if the node failed to start: the end of its previous life"""
    faults: list[Fault] = []  # noqa: RUF012 (never changed)
    """those that were active, or else the last one before; they need not be the cause"""
    cause: str = ""
    """of a crash; empty for a plain exit, which ``error`` explains"""

    @property
    def subject(self) -> str:
        if self.event.kind == INNER_CRASH:
            return f"a thread or child process of {self.event.node} crashed"
        if self.event.kind == "killed":
            return f"{self.event.node} crashed while it was being stopped"
        return f"{self.event.node} {'crashed' if self.ended is None else 'could not start'}"

    @property
    def clause(self) -> str:
        """Return a text such as ``n0 could not start: bad checksum``."""
        if self.cause or self.error:
            return f"{self.subject}: {self.cause or self.error}"
        status = f" with status {self.status}" if self.status else ""
        return f"{self.subject}: it exited{status}, and logged no error"

    @property
    def brief_clause(self) -> str:
        """Return ``clause`` for a headline. A long error loses the data that it quotes, and then its middle."""
        if len(self.error) <= BRIEF_ERROR_MAX:
            return self.clause
        return self._replace(error=prose.without_middle(without_data(self.error), BRIEF_ERROR_MAX)).clause

    @property
    def circumstances(self) -> str:
        """A node starts when a fault ends, so a failed start comes after it."""
        during = self.event.time if self.ended is None else None
        return circumstances(self.faults, during, self.event.node)


def circumstances(faults: Sequence[Fault], time: int | None, node: str = "") -> str:
    """Name faults, as in ``after a kill of n1 and during a partition``. ``node`` needs no mention as their target."""
    named: dict[str, list[str]] = {"after": [], "during": []}
    for fault in sorted(faults, key=lambda one: one.start or 0):
        is_active = time is not None and fault.active(time, time)
        named["during" if is_active else "after"].append(_noun(fault, node))
    return " and ".join(
        f"{word} {' and '.join(dict.fromkeys(nouns))}" for word, nouns in named.items() if nouns
    )


def _noun(fault: Fault, node: str) -> str:
    targets = "" if fault.targets == [node] else prose.listing(fault.targets, 3)
    on, of = (f" on {targets}", f" of {targets}") if targets else ("", "")
    family = (
        fault.detail.get("how") if fault.family == "step" else fault.family
    )  # a crash at a point says how
    if family in NOUNS:
        return NOUNS[family].format(on=on, of=of, operations=_operations(fault))
    shape = fault.detail.get("shape")
    article = "an" if fault.family.startswith(tuple("aeiou")) else "a"
    name = "Byzantine" if fault.family == "byzantine" else fault.family
    return f"{article} {name} fault{f' ({shape})' if shape else ''}{on}"


def _operations(fault: Fault) -> str:
    """Return a text such as `` (compact and flush)`` for maintenance; "" if no operation is known."""
    names = maintenance.operation_names(fault.detail) if fault.family == maintenance.NAME else []
    brief = [prose.cut(name, OPERATION_MAX) for name in names]
    return f" ({prose.listing(brief, maintenance.NAMED_MAX)})" if names else ""


def quoted(text: str, case: Case) -> str:
    """Make a node's words fit for a summary that others read. Of a JSON line, keep only the description."""
    redactor = Redactor([case.directory] if case.directory else [], public=case.nodes)
    words = " ".join(redactor.text(crash_causes.description(text)).split())
    # A line begins with its origin, and ends with the innermost error.
    return prose.without_middle(printable(TIMESTAMP.sub("", words)), ERROR_MAX)


def exit_at(case: Case, event: TraceEvent, events: Sequence[TraceEvent]) -> Exit:
    """Read a ``panic`` event. ``events`` have the starts and ends of the nodes."""
    why = str(event.data.get("why") or "")
    ending = ENDING.match(why)
    earlier = [one for one in _life(events, event.node) if one.index < event.index]
    ended = earlier[-1] if earlier and earlier[-1].kind in ENDS else None
    if ended is not None and _has_served(case, event.node, ended.time, event.time):
        ended = None  # some nodes do not report their starts
    error = quoted(why[ending.end() :] if ending else why, case)
    exited = Exit(event, error, (ending and ending["status"]) or "", ended)
    return _with_cause(exited, _crash_at(event, events), case) if ending else exited


def _crash_at(event: TraceEvent, events: Sequence[TraceEvent]) -> Crash:
    crashes = Crashes({})
    for earlier in events:
        if earlier.node == event.node and earlier.kind in KINDS and 0 <= earlier.index <= event.index:
            crashes.observe(earlier)
    return crashes.ending_in(event)


def _with_cause(exited: Exit, crash: Crash, case: Case) -> Exit:
    """The last line of a log need not have anything to do with a signal, so it is dropped."""
    cause = crash.cause(case.nodes)
    if crash_causes.is_exit(cause):
        return exited
    error = "" if crash_causes.is_signal(cause) else quoted(crash.line, case) or exited.error
    return exited._replace(cause=quoted(cause, case), error=error)


def _life(events: Sequence[TraceEvent], node: str) -> list[TraceEvent]:
    return [one for one in events if one.node == node and one.kind in ("started", *ENDS) and one.index >= 0]


def _has_served(case: Case, node: str, since: int, until: int) -> bool:
    history = case.history
    served = case.operations.completed((history.type == OK) & (history.time > since) & (history.time < until))
    return any(responding_node(one) == node and one.invoke.time > since for one in served)


def exit_behind(
    case: Case, incidents: Sequence[Incident], events: Sequence[TraceEvent], faults: Sequence[Fault]
) -> Exit | None:
    """Return the first exit that a checker cites, or after which a node stayed down; None if service was not lost."""
    lost = [one for one in incidents if one.is_of_service]
    if not (case.is_real and lost):
        return None
    if (inner := _crash_without_exit(case, lost[0], events)) is not None:
        return inner._replace(faults=_faults_before(case, inner, faults))
    cited = {event.index for one in lost for event in one.events}
    suspects = {one.facts.node for one in lost}
    found = []
    for node in dict.fromkeys(event.node for event in events if event.kind == "panic"):
        life = _life(events, node)
        blamed = [one for one in life if one.kind == "panic" and one.index in cited]
        is_suspect = node in suspects or "" in suspects
        stayed_down = life[-1:] if life[-1].kind == "panic" and is_suspect else []
        for last in (blamed or stayed_down)[-1:]:
            first = _first_alike(case, life[: life.index(last) + 1])
            if blamed or first.time <= max(one.seen for one in lost):
                found.append(first)
    if not found:
        return None
    # The node that the worst of these anomalies is about comes first.
    first = min(found, key=lambda event: (event.node != lost[0].facts.node, event.time))
    exited = exit_at(case, first, events)
    return exited._replace(faults=_faults_before(case, exited, faults))


def _crash_without_exit(case: Case, incident: Incident, events: Sequence[TraceEvent]) -> Exit | None:
    """Return the crash of a thread, of a child, or of a node that was being stopped, if the incident is one."""
    if not (incident.facts.exit and incident.events and incident.events[-1].kind in (INNER_CRASH, "killed")):
        return None
    event = incident.events[-1]
    return _with_cause(
        Exit(event, quoted(incident.facts.line, case), "", None), _crash_at(event, events), case
    )


def _first_alike(case: Case, life: Sequence[TraceEvent]) -> TraceEvent:
    """Return the first of the exits with the same words at the end of ``life``, between which nothing was served."""
    last = life[-1]

    def is_alike(event: TraceEvent) -> bool:
        words = [template(str(one.data.get("why")).encode(errors="replace")) for one in (event, last)]
        return words[0] == words[1] and not _has_served(case, last.node, event.time, last.time)

    return [*takewhile(is_alike, (one for one in reversed(life) if one.kind == "panic"))][-1]


def _faults_before(case: Case, exited: Exit, faults: Sequence[Fault]) -> list[Fault]:
    event = exited.event
    implicated = None if case.experiments is None else case.experiments.remaining
    before = [one for one in disturbances(faults) if one.active(0, event.time)]
    before = [one for one in before if implicated is None or one.type in implicated]
    active = [one for one in before if one.active((exited.ended or event).time, event.time)]
    own = [one for one in active if event.node in one.targets]
    latest = sorted(before, key=lambda one: one.gap(event.time))[:1]
    return (own or active)[-FAULTS_MAX:] or latest
