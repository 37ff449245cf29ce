"""The fallback diagnosis of a failure: blame the node that responded incorrectly or stopped responding."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from harness.diagnosis import prose
from harness.diagnosis.conflicting_leaders import from_leadership
from harness.diagnosis.incidents import Incident
from harness.diagnosis.lost_writes import UNCOMMITTED, UNREPLICATED, from_other_disks, from_power_loss
from harness.diagnosis.operations import contacted_node, error_of
from harness.diagnosis.outages import SILENCES
from harness.diagnosis.roles import LOOKS
from harness.diagnosis.stalls import from_roles
from harness.diagnosis.suspicion import Evidence, Suspicion
from harness.diagnosis.wrong_responses import REPEATED

LATER_NS = 120_000_000_000
"""An election may explain why a write was lost. One that came later than this after the write is not considered."""
STARTUP_NS = 100_000_000
"""A first crash within this time after a restart counts as a failure to start."""
UNANSWERED_MIN = 3
"""a node that leaves this many messages without a reply counts as silent"""


def fallback_suspicion(incident: Incident, run: Evidence, *, is_first: bool = False) -> Suspicion:
    """Blame the node that gave the wrong response, acknowledged the lost write, or stopped responding.

    ``is_first`` is true if ``incident`` is the earliest of several similar anomalies; it only affects the wording.
    """
    if incident.type in SILENCES:
        return _diagnose_outage(incident, run)
    moment = min(incident.damaged if incident.lacking else incident.seen, run.roles.end - 1)
    if not incident.answered:
        if not incident.marks:
            return Suspicion()
        if follower := _dissenting_follower(incident, run):
            return follower
        last = max(incident.marks)[1]
        guilty = sorted({node for _, node in incident.marks}) if incident.type == "disagreement" else [last]
        how = f"{incident.quote}{_term_regression(incident, run)}".lstrip()
        return Suspicion(
            how=how, who=run.suspects(guilty, moment), nodes=frozenset(guilty), earlier=incident.events
        )
    who = run.suspects(incident.answered, moment)
    rival = _newer_leader_clause(incident.answered, moment, run)
    if incident.lacking:
        return _diagnose_loss(incident, run, who, rival, is_first=is_first)
    if incident.wrong is None:
        done = (o.complete.time for o in incident.operations if o.complete and o.complete.type == "ok")
        lost = from_power_loss(min(done, default=incident.seen), incident.seen, "", run)
        found = (
            lost
            or from_leadership(incident, run)
            or Suspicion(how=f"The anomaly was observed on {who}{rival}.")
        )
        # The explanation of a cycle is too long to quote, and the report draws it.
        evidence = "" if "cycle" in incident.anomaly.data else incident.quote
        how = f"{evidence} {found.how.lstrip()}".lstrip()
        return msgspec.structs.replace(found, how=how, decisive=frozenset(incident.ops))
    nodes = frozenset(incident.answered)
    if incident.type in _MISREAD_DIAGNOSES and incident.written:
        led, taker = run.roles.leader(incident.start), prose.listing(incident.written)
        # Only a follower that forwards requests hands the blame to the leader. A deposed leader acts on its own.
        forwarded = run.case.is_led and not any(
            run.leading(node, incident.start) for node in incident.written
        )
        leader = led[0] if led is not None and forwarded else ""
        taken = f"{taker} while {leader} was {run.leader}" if leader else taker
        how, defect = _MISREAD_DIAGNOSES[incident.type]
        suspects = [leader] if leader else incident.answered if incident.type == "G1b" else incident.written
        return Suspicion(
            how=how.format(taken, who),
            who=run.suspects(suspects, incident.start),
            defect=defect,
            nodes=frozenset(suspects),
        )
    return Suspicion(
        how=f"The {'first ' if is_first else ''}incorrect response came from {who}{rival}.",
        who=who,
        nodes=nodes,
    )


_MISREAD_DIAGNOSES = {
    "duplicate-elements": ("An append sent to {0} took effect twice.", REPEATED),
    "G1a": (
        "The write failed on {0} but still took effect; {1} returned the written value.",
        "A write that was rejected or rolled back can be read (dirty read).",
    ),
    "G1b": (
        "The transaction ran on {0}; {1} returned one of the transaction's intermediate values.",
        "The intermediate state of an unfinished transaction can be read.",
    ),
}
"""anomaly type -> (explanation, likely defect). {0} is the node that took the write, {1} the one that was read."""


def _diagnose_loss(incident: Incident, run: Evidence, who: str, rival: str, *, is_first: bool) -> Suspicion:
    what = "The first lost write" if is_first else "The write"
    known = f"{what} was read on {who}" if incident.was_read else f"{what} was acknowledged by {who}"
    missing = (
        "at the end of the run, no node had that write"
        if set(incident.lacking) >= set(run.roles.lanes)
        else f"at the end of the run, {prose.listing(incident.lacking)} did not have that write"
    )
    next_leader = _next_leader_clause(incident, run)
    how = f"{known}{rival}{next_leader}; {missing}."
    if incident.was_read and next_leader:
        defect = UNCOMMITTED
    elif others := from_other_disks(incident.answered, incident.damaged, incident.seen, how, run):
        return others
    elif any(run.was_down(node, incident.damaged, incident.seen) for node in incident.answered):
        defect = "A write is acknowledged before it is synced to disk, or before enough nodes have synced it."
    elif unsynced := from_power_loss(incident.damaged, incident.seen, how, run):
        return unsynced
    elif next_leader or rival:
        defect = UNREPLICATED
    else:
        defect = "A node acknowledges writes but fails to replicate them to the other nodes."
    return Suspicion(
        how=how,
        who=who,
        defect=defect,
        nodes=frozenset(incident.answered),
    )


def _diagnose_outage(incident: Incident, run: Evidence) -> Suspicion:
    """Diagnose an outage by looking for crashed or unresponsive members, a missing leader, or rejected requests."""
    roles = run.roles
    if crashed := _diagnose_crashes(incident, run):
        return crashed
    quiet = [(count, since, node) for node, (since, count) in roles.silent.items() if count >= UNANSWERED_MIN]
    if quiet:
        count, since, node = max(quiet)
        others = "; the other nodes served no clients" if incident.type == "no-progress-after-heal" else ""
        quiet_since = f"{node} sent nothing after {prose.seconds(since)} s"
        return Suspicion(
            how=f"{quiet_since}, although it received {count:,} messages{others}.",
            who=node,
            defect="A node hangs without exiting.",
            nodes=frozenset({node}),
        )
    requests = incident.operations
    outcomes = {None if o.complete is None else o.complete.type for o in requests[1:]}
    if incident.type == "dead-key" and outcomes == {"fail"} and requests[0].stop is None:
        first, last = requests[0], requests[-1]
        return Suspicion(
            how=f"The outcome of the {first.invoke.f} at {prose.seconds(first.invoke.time)} s is unknown "
            f"({error_of(first) or 'no response'}); later requests were rejected "
            f"({error_of(last) or 'no reason given'}).",
            defect="A request took effect but its response was lost, so the key remained blocked.",
        )
    contacted = sorted({node for o in requests if (node := contacted_node(o))})
    errors = sorted({error for o in requests if (error := error_of(o))})
    error_text = f" ({prose.listing(errors, 3)})" if errors else ""
    failed = f"Requests to {prose.listing(contacted)} did not succeed{error_text}." if contacted else ""
    found = from_roles(incident, run) or Suspicion()
    return msgspec.structs.replace(found, how=f"{found.how} {failed}".strip())


def _diagnose_crashes(incident: Incident, run: Evidence) -> Suspicion | None:
    """Blame the members that exited by themselves and stayed down. Return None if there are none."""
    last = {event.node: event for event in run.events if event.kind in ("started", "panic")}
    asked = {contacted_node(operation) for operation in incident.operations}
    nodes = sorted(
        node
        for node, event in last.items()
        if event.kind == "panic" and (incident.type == "no-progress-after-heal" or node in asked)
    )
    if not nodes:
        return None
    who, first = prose.listing(nodes), last[nodes[0]]
    why = prose.shorten(str(first.data.get("why", "no reason given")), 200)
    crashes = [next(e for e in run.events if (e.kind, e.node) == ("panic", node)) for node in nodes]
    at_start = all(run.was_down(e.node, e.time - STARTUP_NS, e.time - 1) for e in crashes)
    return Suspicion(
        how=f"{who} crashed{' on restart' if at_start else ''} and stayed down ({first.node}: {why}).",
        who=who,
        defect="A node cannot restart from its own data files." if at_start else "A node crashes.",
        earlier=crashes,
        nodes=frozenset(nodes),
    )


def _dissenting_follower(incident: Incident, run: Evidence) -> Suspicion | None:
    """Blame a follower that contradicted what the leader of its own term had decided."""
    if incident.type != "disagreement" or len(incident.marks) != 2:
        return None
    (then, leader), (now, node) = incident.marks
    led = run.leading(leader, then)
    if led is None or not led.term or run.leading(node, now) or run.term_at(node, now) != led.term:
        return None
    return Suspicion(
        how=f"In {run.term(led.term)}, {node} contradicted its {run.leader}, {leader}.",
        who=node,
        defect="A follower decides an entry that its leader did not choose, such as an entry left "
        "over from an earlier leader.",
        nodes=frozenset({node}),
        step=incident.events[1],
        earlier=incident.events[:1],
        damaged=now,
    )


def _term_regression(incident: Incident, run: Evidence) -> str:
    """Return a sentence naming the nodes that restarted with a lower term, or an empty string."""
    time = max(incident.marks)[0]
    forgot, latest = [], 0
    for node, lane in run.roles.lanes.items():
        spans = [span for span in lane if span.start <= time]
        before = max((span.term for span in spans if LOOKS[span.role] == "down"), default=0)
        if spans and spans[-1].term < before:
            forgot.append(node)
            latest = max(latest, before)
    if not forgot:
        return ""
    epochs = f"{run.case.roles.epoch}s up to {latest}"
    return f" {prose.listing(forgot)} had reached {epochs}, but lost that state after restarting."


def _newer_leader_clause(answered: Sequence[str], time: int, run: Evidence) -> str:
    """Return ", while n1 was already leader of term 3" if a node in ``answered`` was in an older term, else ""."""
    known = min(
        (s.term for n in answered for s in run.roles.lanes.get(n, ()) if s.start <= time < s.stop), default=0
    )
    led = run.roles.leader(time)
    if led is None or led[0] in answered or not 0 < known < led[1]:
        return ""
    return f", while {led[0]} was already {run.leader} of {run.term(led[1])}"


def _next_leader_clause(incident: Incident, run: Evidence) -> str:
    """Return ", and n1 became leader at 3.000 s" if the leader changed after the lost write, else ""."""
    for time, node, _ in run.roles.leaders:
        if (
            incident.damaged < time < min(incident.seen, incident.damaged + LATER_NS)
            and node not in incident.answered
        ):
            return f", and {node} became {run.leader} at {prose.seconds(time)} s"
    return ""
