"""Diagnose an outage from the nodes' roles: either nobody led, or a stable leader decided nothing."""

from __future__ import annotations

from harness.diagnosis import prose
from harness.diagnosis.incidents import Incident
from harness.diagnosis.operations import contacted_node, responding_node
from harness.diagnosis.roles import LOOKS
from harness.diagnosis.suspicion import Evidence, Suspicion
from harness.storage import run_reader

DECISIONS = frozenset({"decide", "deliver", "commit"})
"""kinds of trace events that show progress of a replicated log"""


def from_roles(incident: Incident, run: Evidence) -> Suspicion | None:
    """Diagnose an outage of the whole cluster. Return None if the roles do not explain it."""
    if incident.type not in ("no-progress-after-heal", "quorum-unavailable"):
        return None
    return _leaderless(incident, run) or _idle_leader(incident, run)


def _leaderless(incident: Incident, run: Evidence) -> Suspicion | None:
    """Say since when there was no leader, and where the others stayed, if that lasted to the end."""
    roles = run.roles
    led = [span.stop for spans in roles.lanes.values() for span in spans if LOOKS[span.role] == "leader"]
    if not led or roles.leader(roles.end - 1) is not None:
        return None
    if incident.type == "quorum-unavailable" and max(led) >= incident.stop:
        return None
    stuck: dict[int, list[str]] = {}
    for node, spans in roles.lanes.items():
        if LOOKS[spans[-1].role] == "candidate" and spans[-1].start < incident.stop:
            stuck.setdefault(spans[-1].term, []).append(node)
    stayed = "".join(
        f"; {prose.listing(nodes)} remained {run.labels[1]}{f' in {run.term(term)}' if term else ''}"
        for term, nodes in stuck.items()
    )
    return Suspicion(
        how=f"There was no {run.leader} after {prose.seconds(max(led))} s{stayed}.",
        defect="The nodes fail to elect a leader.",
        stalled=max(led),
    )


def _idle_leader(incident: Incident, run: Evidence) -> Suspicion | None:
    """Blame a leader that received some of the failed requests, kept its role, and decided nothing meanwhile."""
    requests, data = incident.operations, incident.anomaly.data
    if not requests or run.case.trace is None or data.get("requests") == "reads":
        return None  # reads need not pass through the log
    asked, end = requests[0].invoke.time, min(incident.stop, run.roles.end - 1)
    node, term = run.roles.leader(asked) or ("", 0)
    span, healthy = run.leading(node, asked), data.get("quorum") or run.roles.lanes
    if span is None or span.stop <= end or node not in healthy:
        return None
    is_deposed = any(run.term_at(other, end) > term for other in healthy)
    if is_deposed or not any(node in (contacted_node(o), responding_node(o)) for o in requests):
        return None
    decisions = list(run_reader.trace(run.case.trace, DECISIONS, frozenset(), []))
    if not decisions and all(result.checker != "agreement" for result in run.case.results):
        return None  # the system does not trace its decisions
    last = max((e.time for e in decisions if e.node == node and span.start <= e.time <= end), default=None)
    if last is not None and last >= asked:
        return None
    return Suspicion(
        how=f"{node} was {run.leader}{f' of {run.term(term)}' if term else ''} from "
        f"{prose.seconds(span.start)} s until at least {prose.seconds(end)} s, but decided nothing "
        f"{'in that time' if last is None else f'after {prose.seconds(last)} s'}.",
        who=run.suspects([node], asked),
        defect="A leader keeps its role but makes no progress, for example because a lost message is never resent.",
        nodes=frozenset({node}),
        stalled=span.start if last is None else last,
    )
