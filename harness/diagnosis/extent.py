"""Describe each type of anomaly in a run by a clause with its extent, such as ``4 of 734 elements are lost``."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from checkers.requests import ENTRIES
from harness.diagnosis import declared, prose
from harness.diagnosis.case import Case
from harness.diagnosis.incidents import Incident, blamed, count_of_type, is_assertion
from nemeses.phrases import were

KINDS_MAX = 3
"""The maximum number of anomaly types listed in the summary."""
WHY_MAX = 200


def describe_anomalies(case: Case, incidents: Sequence[Incident], name: str) -> list[str]:
    """Return a clause for each type of anomaly, the worst first. The summary calls the worst one ``name``."""
    firsts: dict[tuple[str, str], Incident] = {}
    for incident in incidents:
        firsts.setdefault((incident.checker, incident.type), incident)
    worst, *others = firsts.values()
    lead = _describe_extent(case, worst, is_named=bool(name))
    if case.is_run and all(a.trace_indexes and not a.op_indexes for r in blamed(case) for a in r.anomalies):
        lead += "; no wrong response to a client was found"
    # The earliest violation in the trace is often the nearest to the defect.
    earliest = sorted((one for one in others if one.events), key=lambda one: one.seen)[:1]
    rest = [_describe_extent(case, one, is_named=False) for one in (*others[:1], *earliest, *others)]
    descriptions = list(dict.fromkeys([lead, *rest]))
    more = len(descriptions) - KINDS_MAX
    return descriptions[:KINDS_MAX] + ([prose.count(more, "more anomaly type")] if more > 0 else [])


def _describe_extent(case: Case, incident: Incident, *, is_named: bool) -> str:
    describe = _EXTENT_FORMATTERS.get((incident.checker, incident.type))
    if describe is not None and (text := describe(case, incident)):
        return text
    if invariant := incident.anomaly.data.get("invariant"):
        why = "".join(prose.cut(str(event.data.get("why") or ""), WHY_MAX) for event in incident.events[:1])
        step = "".join(f" after a step of {event.node}" for event in incident.events[:1])
        failed = f"the invariant {invariant} failed{step} at {prose.seconds(incident.seen)} s"
        return why if why and is_named else ": ".join(filter(None, (failed, why)))
    lead = incident.meaning or prose.quote(incident.anomaly) or incident.type
    if is_assertion(incident.anomaly):
        return lead
    count = count_of_type(incident.result, incident.type)
    # With several anomalies of this type, use the generic description instead of the first one's details.
    if count > 1:
        lead = declared.meaning(incident.declaration, incident.anomaly) or lead
    if is_named and incident.meaning:
        gloss = incident.title.partition(" (")[0]  # "write skew (G2-item)" makes "(write skew)" redundant
        lead = lead.removesuffix(f" ({gloss})")
    return _with_count(incident, lead, count) if count > 1 else _with_key(incident, lead)


def _with_key(incident: Incident, lead: str) -> str:
    # A checker's own words name the key, unless the anomaly is about log entries.
    names_key = incident.quote and not incident.meaning and ENTRIES not in incident.anomaly.data
    return f"on key {incident.key}, {lead}" if incident.key and not names_key else lead


def _with_count(incident: Incident, lead: str, count: int) -> str:
    result = incident.result
    keys = result.coverage.get("keys")
    if result.checker == "linearizability" and isinstance(keys, int):
        of_keys = f"{count:,} of {prose.count(keys, 'key')}"
        if len({a.data.get("kind") for a in result.anomalies if a.type == incident.type}) == 1:
            return f"on {of_keys}, {lead}"
        return f"on key {incident.key}, {lead}; in all, {of_keys} are not linearizable"
    return f"{lead[:-1]}; {count:,} times)" if lead.endswith(")") else f"{lead} ({count:,} times)"


def _describe_loss(case: Case, incident: Incident) -> str:
    """Describe how many of a set's elements were lost, or return an empty string if the checker gave no counts."""
    lost, stable = incident.result.coverage.get("lost"), incident.result.coverage.get("stable")
    if not isinstance(lost, int) or not isinstance(stable, int):
        return ""
    # ``had`` lists the nodes that still hold a lost element. A node without a final read may hold it too.
    partly = [bool(a.data.get("had")) for a in incident.result.anomalies if a.type == "lost"]
    is_lost = not any(partly) and incident.damage.lacking.keys() >= set(case.nodes)
    fate = "missing on some nodes" if all(partly) else "lost" if is_lost else "missing from final reads"
    return f"{lost:,} of {prose.count(lost + stable, 'element')} {'is' if lost == 1 else 'are'} {fate}"


def _describe_outage(_: Case, incident: Incident) -> str:
    asked = incident.result.coverage.get("invoked_since_heal")
    if not isinstance(asked, int) or asked < 2 or incident.result.coverage.get("answered_since_heal"):
        return ""
    return f"none of the last {asked:,} operations succeeded, although every fault had been healed"


def _describe_unavailability(_: Case, incident: Incident) -> str:
    """Describe the first outage of a healthy quorum: who served no requests of which kind, and when."""
    data, result = incident.anomaly.data, incident.result
    if "since_ns" not in data:
        return ""
    need = f" that need {prose.listing(data['groups'])}" if data.get("groups") else ""
    state = "was up and" if len(data["quorum"]) == 1 else "were up, connected and"
    state = were(data["quorum"]) if "down" in data else state
    healthy = data.get("healthy_since_ns", data["since_ns"])
    others = {a.data.get("node") for a in result.anomalies if a.type == incident.type} - {data.get("node")}
    too = f"; {prose.listing(sorted(map(str, others)))} had an outage too" if others else ""
    return (
        f"{data.get('node', 'the cluster')} served no {data['requests']}{need} in "
        f"{prose.span(data['since_ns'], data['until_ns'], 3)}, although {prose.listing(data['quorum'])} {state} "
        f"free of faults in {prose.span(healthy, healthy + data.get('allowance_ns', 0), 3)}{too}"
    )


def _describe_dead_key(_: Case, incident: Incident) -> str:
    """Describe the first outage of a key, and count the other keys that had one."""
    data, result = incident.anomaly.data, incident.result
    if "until_ns" not in data:
        return ""
    others = {a.data.get("key") for a in result.anomalies if a.type == incident.type} - {data["key"]}
    too = f"; at least {prose.count(len(others), 'more key')} failed too" if others else ""
    return (
        f"{data['requests']} on key {incident.key} kept failing for "
        f"{prose.duration(data['until_ns'] - data['since_ns'])}, at nodes that served other keys{too}"
    )


def _describe_standstill(_: Case, incident: Incident) -> str:
    """Describe a failover that took too long, or never came."""
    data = incident.anomaly.data
    if "allowance_ns" not in data:
        return ""
    successor, lasted = data.get("successor"), prose.duration(data["until_ns"] - data["since_ns"])
    return (
        f"no {data.get('requests', 'requests')} were served for {lasted} after the leader "
        f"failed (limit: {prose.duration(data['allowance_ns'])}), "
        f"{f'although {successor} took over' if successor else 'and no node reported taking over'}"
    )


_EXTENT_FORMATTERS: dict[tuple[str, str], Callable[[Case, Incident], str]] = {
    ("set-full", "lost"): _describe_loss,
    ("progress", "no-progress-after-heal"): _describe_outage,
    ("progress", "quorum-unavailable"): _describe_unavailability,
    ("progress", "node-unavailable"): _describe_unavailability,
    ("progress", "dead-key"): _describe_dead_key,
    ("takeover", "standstill"): _describe_standstill,
}
"""(checker, anomaly) -> a function that describes the damage with the checker's counts"""
