"""The summary at the top of a failed run's report: the guarantee, the violation, and the fault behind it.

A fault is called the cause only if shrinking showed that the failure goes away without it. Otherwise the summary
lists the faults that were active at the time. If the run was shrunk, the whole summary describes the shrunk run.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence

import msgspec

from checkers.requests import ENTRIES
from checkers.result import Result
from harness.diagnosis import declared, prose
from harness.diagnosis.case import Case
from harness.diagnosis.faults import Fault
from harness.diagnosis.findings import Findings, is_first
from harness.diagnosis.incidents import UNDATED, Incident, count_of_type, is_assertion
from harness.diagnosis.outages import SILENCES, served_again
from harness.diagnosis.prose import sentence
from harness.diagnosis.severity import signs, worst_first
from harness.diagnosis.suspected_faults import describe_fault
from harness.diagnosis.suspicion import Suspicion

KINDS_MAX = 3
"""The maximum number of anomaly types listed in the summary."""
CAUSES_MAX = 4
"""if a failure needs more faults, those that the diagnosis cites and those nearest to the damage are named"""


class Headline(msgspec.Struct):
    """The summary of a failed run.

    ``promise`` is the violated guarantee. ``broken`` has one line per anomaly type, worst first. ``cause`` describes
    the responsible faults, ``suspicion`` is the diagnosis, and ``planted`` describes the bug enabled with ``--bug``.
    """

    promise: str
    broken: list[str]
    cause: str
    suspicion: Suspicion
    planted: str
    caveat: str
    """A warning that the faults in ``cause`` may be innocent; empty if that is settled."""
    effect: str
    """What the faults did before the failure."""
    nodes: list[str]

    @property
    def also(self) -> list[str]:
        """Return a sentence for each anomaly type other than the worst."""
        return [sentence(other, self.nodes) for other in self.broken[1:]]

    def lines(self) -> list[str]:
        """Return the lines for a terminal."""
        first, others = sentence(self.broken[0], self.nodes), self.broken[1:]
        rows = [
            ("Guarantee: ", self.promise),
            ("", first),
            ("", f"{self.cause} {self.caveat}".strip()),
            ("Effect: ", self.effect),
            ("", "" if self.suspicion.how.rstrip(".") in first else self.suspicion.how),
            ("Suspect: ", self.suspicion.who),
            ("Likely defect: ", self.suspicion.defect),
            ("Planted bug: ", self.planted),
            *(("Also: ", f"{other}.") for other in others),
        ]
        return [f"{label}{text}" for label, text in rows if text]


def headline(case: Case, found: Findings) -> Headline | None:
    """Summarize a failed run. Return None if it did not fail or has no anomalies."""
    if case.verdict != "invalid" or not found.incidents:
        return None
    return Headline(
        declared.guarantee(worst_first(case.results)[0][0], found.incidents[0].type),
        _describe_anomalies(case, found.incidents),
        _cause(case, found),
        found.suspicion,
        case.defect,
        _caveat(case, found),
        found.effect,
        case.nodes,
    )


def missed_target_warnings(faults: Sequence[Fault]) -> list[str]:
    """Warn of faults that did not hit the node they were aimed at, with one line for each reason."""
    missed: dict[str, list[Fault]] = {}
    for fault in faults:
        if isinstance(why := fault.detail.get("fallback"), str):
            missed.setdefault(why.split(":", 1)[0], []).append(fault)
    return [
        (
            f"warning: fault {group[0].number} was aimed at the leader but hit a random node instead: {why}"
            if len(group) == 1
            else f"warning: faults {prose.listing([str(f.number) for f in group], 12)} were aimed at the leader "
            f"but hit a random node instead: {why}"
        )
        for why, group in missed.items()
    ]


# --- describing the extent of an anomaly --------------------------------------------------------------------


def _describe_anomalies(case: Case, incidents: Sequence[Incident]) -> list[str]:
    found = worst_first(case.results)
    traced = bool(found[0][1].trace_indexes) and not found[0][1].op_indexes
    descriptions = []
    for sign in signs(case.results):
        result = next(r for r, a in found if f"{r.checker}:{a.type}" == sign)
        incident = next((v for v in incidents if f"{v.checker}:{v.type}" == sign), None)
        if incident is not None:
            descriptions.append(_describe_extent(case, result, incident))
    descriptions = list(dict.fromkeys(descriptions))
    if case.is_run and traced:
        descriptions[0] += "; clients saw no incorrect response"
    more = len(descriptions) - KINDS_MAX
    return descriptions[:KINDS_MAX] + ([prose.count(more, "more anomaly type")] if more > 0 else [])


def _describe_extent(case: Case, result: Result, incident: Incident) -> str:
    """Describe an anomaly type and its extent, as in ``4 of 734 acknowledged elements are lost``."""
    size = _EXTENT_FORMATTERS.get((result.checker, incident.type))
    if size is not None and (text := size(case, result, incident)):
        return text
    lead = incident.meaning or prose.quote(incident.anomaly) or incident.type
    if is_assertion(incident.anomaly):
        return lead
    n = count_of_type(result, incident.type)
    # With several anomalies of this type, use the generic description instead of the first one's details.
    if n > 1:
        lead = declared.meaning(incident.declaration, incident.anomaly) or lead
    if result.checker == "linearizability":
        keys = result.coverage.get("keys")
        if n > 1 and isinstance(keys, int):
            kinds = {a.data.get("kind") for a in result.anomalies if a.type == incident.type}
            of_keys = f"on {n:,} of {prose.count(keys, 'key')}"
            return (
                f"{of_keys}, {lead}"
                if len(kinds) == 1
                else f"responses {of_keys} are not linearizable; on the first of these keys, {lead}"
            )
    # A checker's own words name the key, unless the anomaly is about log entries.
    names_key = incident.quote and not incident.meaning and ENTRIES not in incident.anomaly.data
    if incident.key and n == 1 and not names_key:
        return f"on key {incident.key}, {lead}"
    if n < 2:
        return lead
    return f"{lead[:-1]}; {n:,} occurrences)" if lead.endswith(")") else f"{lead} ({n:,} occurrences)"


def _describe_loss(_: Case, result: Result, incident: Incident) -> str:
    """Describe how many of a set's elements were lost, or return an empty string if the checker gave no counts."""
    lost, stable = result.coverage.get("lost"), result.coverage.get("stable")
    if not isinstance(lost, int) or not isinstance(stable, int):
        return ""
    all_ = lost + stable
    is_ = "is" if lost == 1 else "are"
    # ``had`` lists the nodes that still hold a lost element. Checking the first anomaly is enough, because elements
    # that no node holds are reported first.
    partly = next((a.data.get("had") for a in result.anomalies if a.type == "lost"), None)
    elements = prose.count(
        all_, f"{'acknowledged or observed' if incident.was_read else 'acknowledged'} element"
    )
    if partly:
        return f"{lost:,} of {elements} {is_} missing on some nodes"
    return f"{lost:,} of {elements} {is_} lost"


def _describe_outage(_case: Case, result: Result, _: Incident) -> str:
    asked = result.coverage.get("invoked_since_heal")
    if not isinstance(asked, int) or asked < 2 or result.coverage.get("answered_since_heal"):
        return ""
    return (
        f"none of the last {prose.count(asked, 'operation')} succeeded, although every fault had been healed"
    )


def _describe_unavailability(case: Case, result: Result, incident: Incident) -> str:
    """Describe the first outage of a healthy quorum: who served no requests of which kind, and for how long."""
    found = [a for a in result.anomalies if a.type == incident.type and "since_ns" in a.data]
    if not found:
        return ""
    first = found[0].data
    groups = first.get("groups")
    during = [a for a in found if a.data["since_ns"] <= first["until_ns"] and a.data.get("groups") == groups]
    nodes = sorted({a.data["node"] for a in during if "node" in a.data})
    kinds = " or ".join(sorted({a.data["requests"] for a in during}))
    kinds += f" that need {prose.listing(groups)}" if groups else ""
    again = min((time for a in during if (time := served_again(case.history, a)) is not None), default=None)
    lasted = prose.duration((case.end if again is None else again) - incident.damaged)
    healthy = first.get("healthy_since_ns", 0)
    who, quorum = prose.listing(nodes) or "the cluster", prose.listing(first["quorum"])
    lasted += " (until the end of the run)" if again is None else ""
    since = f" from {prose.seconds(healthy)} s onwards" if healthy > incident.damaged else ""
    if len(first["quorum"]) == 1:
        return f"{who} served no {kinds} for {lasted}, although {quorum} was up and free of faults{since}"
    return f"{who} served no {kinds} for {lasted}, although {quorum} were up, connected and free of faults{since}"


def _describe_dead_key(_case: Case, result: Result, incident: Incident) -> str:
    """Describe the first outage of a key, and count the other keys that had one."""
    data = incident.anomaly.data
    if "until_ns" not in data:
        return ""
    others = {a.data.get("key") for a in result.anomalies if a.type == incident.type} - {data["key"]}
    return (
        f"{data['requests']} on key {incident.key} kept failing for "
        f"{prose.duration(data['until_ns'] - incident.damaged)}, at nodes that served other keys"
    ) + (f"; {prose.count(len(others), 'more key')} failed too" if others else "")


def _describe_standstill(_case: Case, _: Result, incident: Incident) -> str:
    """Describe a failover that took too long, or never came."""
    data = incident.anomaly.data
    if "allowance_ns" not in data:
        return ""
    successor = data.get("successor")
    return (
        f"no client was served for {prose.duration(data['until_ns'] - data['since_ns'])} after the leader "
        f"failed (limit: {prose.duration(data['allowance_ns'])}), "
        f"{f'although {successor} took over' if successor else 'and no node took over'}"
    )


_EXTENT_FORMATTERS: dict[tuple[str, str], Callable[[Case, Result, Incident], str]] = {
    ("set-full", "lost"): _describe_loss,
    ("progress", "no-progress-after-heal"): _describe_outage,
    ("progress", "quorum-unavailable"): _describe_unavailability,
    ("progress", "node-unavailable"): _describe_unavailability,
    ("progress", "dead-key"): _describe_dead_key,
    ("takeover", "standstill"): _describe_standstill,
}
"""(checker, anomaly) -> a function that describes the damage with the checker's counts"""


# --- attributing the failure to faults ----------------------------------------------------------------------


def _cause(case: Case, found: Findings) -> str:
    if not case.is_timed:
        return ""
    incident, faults = found.incidents[0], found.faults
    when = prose.span(incident.start, incident.stop)
    if not (faults or case.is_run):
        return f"This happened at {when}."
    if not faults:
        return "This happened although no fault was injected."
    descriptions = [describe_fault(fault, found.roles) for fault in incident.suspects]
    if case.is_smallest:
        return _proven_cause(found, case.without)
    if found.blamed != incident.suspects:
        return (
            "Faults left after shrinking: "
            f"{'; '.join(describe_fault(fault, found.roles) for fault in found.blamed)}."
        )
    earlier = [fault for fault in faults if fault.active(0, incident.seen)]
    is_undated = is_assertion(incident.anomaly) and incident.anomaly.data["undated"]
    if is_undated and incident.operations and incident.suspects:
        near, call = incident.suspects[0], incident.operations[0].invoke
        side, gap = "before" if (near.start or 0) > call.time else "after", near.gap(call.time)
        order = f"{prose.duration(gap)} {side}" if gap else "when"  # the fault's own times are rounded
        return f"The call {call.f}({call.value}) began at {prose.seconds(call.time)} s, {order} {descriptions[0]}."
    if earlier and (is_undated or incident.type in UNDATED) and found.suspicion.step is None:
        families = Counter(fault.family for fault in earlier)
        counts = prose.listing([prose.count(n, f"{family} fault") for family, n in families.items()])
        latest = describe_fault(max(earlier, key=lambda fault: fault.start or 0), found.roles)
        why = "The time of the damage is unknown" if is_undated else "Only the final reads show the anomaly"
        return f"{why}, so any of the faults ({counts}) may have caused it. Most recent fault: {latest}."
    if not descriptions:
        when = (
            f"{prose.seconds(incident.damaged)} s"
            if incident.type in SILENCES or incident.damaged < incident.start
            else when
        )
        gaps = [fault.gap(incident.damaged) for fault in earlier if fault.active(0, incident.damaged)]
        ended = f"; the last one had ended {prose.duration(min(gaps))} earlier" if gaps else ""
        return f"No fault was active at the time ({when}){ended}."
    moment, last = incident.damaged, incident.suspects[0]
    # A fault that starts after ``moment`` can still prolong an outage, or destroy an earlier, unreplicated write.
    order = "before" if (last.start or 0) > moment else "after" if last.gap(moment) else "when"
    if incident.type in SILENCES:
        healed = (
            incident.type.endswith("-unavailable") and last.stop is not None and last.stop < incident.seen
        )
        outlasted = "; it continued after that fault was healed" if healed else ""
        return f"The outage began at {prose.seconds(moment)} s, {order} {descriptions[0]}{outlasted}."
    if not last.gap(moment):
        text = f"while {prose.listing(descriptions)}"
    else:
        text = f"at {prose.seconds(moment)} s, {order} {descriptions[0]}"
    return f"This {'first ' if is_first(found.incidents) else ''}happened {text}."


def _caveat(case: Case, found: Findings) -> str:
    if case.is_smallest or not (found.blamed and case.is_timed):
        return ""
    which = "this fault" if len(found.blamed) == 1 else "these faults"
    if case.is_shrunk:
        return f"Shrinking did not determine whether the failure depends on {which}."
    worst = found.incidents[0]
    slow = case.is_uncalibrated and worst.type in SILENCES and "absent" not in worst.anomaly.data
    advice = " If the system normally takes this long to recover, set --recovery-s." if slow else ""
    return f"It is not yet known whether the failure depends on {which}.{advice}"


def _proven_cause(found: Findings, without: Sequence[str]) -> str:
    """Name the faults that shrinking proved necessary. ``without`` has the verdicts of runs that lack one."""
    worst = found.incidents[0]
    faults = worst.suspects
    telling = sorted(
        faults, key=lambda fault: (fault not in found.suspicion.faults, fault.gap(worst.damaged))
    )
    descriptions = [describe_fault(fault, found.roles) for fault in faults if fault in telling[:CAUSES_MAX]]
    one = len(faults) == 1
    if without and set(without) == {"valid"}:
        rest = "the run does not fail"
    elif "invalid" in without:
        rest = (
            "this failure goes away, but the run fails in a different way"
            if one
            else "this failure goes away, but the run may fail in a different way"
        )
    else:
        rest = "this failure does not occur"
        rest += f", but the verdict {'is' if one else 'may be'} unknown" if without else ""
    if one:
        return f"This happened because {descriptions[0]}. Without this fault, {rest}."
    shown = "; ".join(descriptions)
    more = f"; and {len(faults) - CAUSES_MAX} more" if len(faults) > CAUSES_MAX else ""
    return f"{len(faults)} faults combined to cause this: {shown}{more}. Without any one of them, {rest}."
